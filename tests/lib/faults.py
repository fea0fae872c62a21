# SPDX-License-Identifier: MIT
"""Faults that a cluster has to survive, each as something that begins and ends."""
from lib.wait import goes_on, wait_until


class Fault:
    """One way to break a cluster."""
    lasts = 2.0  # seconds of load between begin() and end()
    degrades = True  # placement groups lose a copy, and that is noticed

    def __init__(self, cluster, rng):
        self.cluster, self.rng = cluster, rng

    def begin(self):
        raise NotImplementedError

    def end(self):
        raise NotImplementedError

    def check_during(self):
        """Looks at the broken cluster."""

    def a_server(self):
        return self.rng.choice([n for n, v in self.cluster.data()["nodes"].items() if v["kind"] == "sds"])

    def leader(self):
        return self.cluster.leader()


class Killed(Fault):
    """A data server is killed."""

    def begin(self):
        self.name = self.a_server()
        self.cluster.control("kill", self.name)

    def end(self):
        self.cluster.control("start", self.name)


class Stopped(Fault):
    """A data server is stopped (SIGSTOP) for ten seconds."""
    lasts = 10.0

    def begin(self):
        self.name = self.a_server()
        self.cluster.control("pause", self.name)

    def end(self):
        self.cluster.control("resume", self.name)


class FaultSetKilled(Killed):
    """All servers of a fault set are killed at one moment."""

    def begin(self):
        self.name = self.cluster.data()["nodes"][self.a_server()]["fault_set"]
        self.cluster.control("kill", self.name)


class LeaderKilled(Fault):
    """The leading MDM is killed."""
    degrades = False

    def begin(self):
        self.name = self.leader()
        self.cluster.control("kill", self.name)

    def check_during(self):
        wait_until("another MDM to lead", 20, lambda: self.leader() not in (None, self.name))

    def end(self):
        self.cluster.control("start", self.name)


class TieBreakerKilled(LeaderKilled):
    """The tie-breaker is killed: the MDMs go on leading and taking changes."""

    def begin(self):
        self.name = "tb1"
        self.cluster.control("kill", self.name)

    def check_during(self):
        self.cluster.ashlar("fault-set", "create", "--protection-domain", "pd1", "--name", "extra")
        self.cluster.ashlar("fault-set", "delete", "--name", "extra")


class MajorityKilled(Fault):
    """Two of the three MDM nodes are killed: I/O goes on, and a change is refused with the reason."""
    degrades = False

    def begin(self):
        lead = self.leader()
        self.names = [lead, self.rng.choice([n for n in ("mdm1", "mdm2", "tb1") if n != lead])]
        self.cluster.control("kill", *self.names)

    def check_during(self):
        # Whoever has just lost its majority may still take it: the first then ends unknown.
        p = self.cluster.run("fault-set", "create", "--protection-domain", "pd1", "--name", "none", "--timeout", "3")
        assert p.returncode == 3, p.stderr
        nodes = self.cluster.data()["nodes"]
        assert all(f"{v['ip']}:{v['port']}" in p.stderr for v in nodes.values() if v["kind"] == "mdm"), p.stderr

    def end(self):
        self.cluster.control("start", *self.names)


class Isolated(Fault):
    """Base: packets between a data server and some of the others are dropped."""
    who, direction = None, "both"

    def begin(self):
        self.name = self.a_server()
        only = ["--only-from", self.who] if self.who else []
        self.cluster.control("isolate", self.name, *only, "--direction", self.direction)

    def end(self):
        self.cluster.control("rejoin", self.name)


class CutOff(Isolated):
    """A data server is cut off from everybody."""


class CutFromMdm(Isolated):
    """A data server is cut off from the MDMs only."""
    who = "mdm"


class CutFromPeers(Isolated):
    """A data server is cut off from the other data servers only."""
    who = "peers"
    lasts = 5.0


class CutFromClients(Isolated):
    """A data server is cut off from the clients only."""
    who = "clients"
    lasts = 8.0
    degrades = False


class CutFromData(Isolated):
    """The data network of a data server fails; the MDMs reach it by another one."""
    who = "data"
    lasts = 8.0


class Deaf(Isolated):
    """A data server can send and hears nothing."""
    direction = "in"


class Mute(Isolated):
    """A data server hears everything and nothing that it sends arrives."""
    direction = "out"


class DiskFault(Fault):
    """Base: something happens to the disk of sds1, in a cluster started with --breakable sds1."""
    action = None
    degrades = False

    def state(self):
        return next(d["state"] for d in self.cluster.ashlar("device", "list")["devices"] if d["sds"] == "sds1")

    def begin(self):
        self.cluster.control("disk", self.action, "sds1")

    def end(self):
        self.cluster.control("disk", "well", "sds1")


class DiskFailing(DiskFault):
    """Each I/O on a disk ends with an error: its copies are made anew elsewhere at once."""
    action = "fail"

    def check_during(self):
        wait_until("the disk to be failed", 60, lambda: self.state() == "failed")
        self.cluster.wait_in_sync(60)

    def end(self):
        super().end()
        wait_until("the disk to be taken back", 90, lambda: self.state() == "up")


class DiskPulled(DiskFailing):
    """A disk vanishes, and comes back later."""
    action = "pull"

    def end(self):
        self.cluster.control("disk", "plug", "sds1")
        wait_until("the disk to be taken back", 90, lambda: self.state() == "up")


class DiskStuck(DiskFailing):
    """No I/O on a disk ends any more; its server lives. After a while the disk is given up, and its copies are made anew; it is
    taken back when it answers again."""
    action = "stick"

    def check_during(self):
        super().check_during()
        servers = {s["name"]: s["state"] for s in self.cluster.ashlar("sds", "list")["sds"]}
        assert servers["sds1"] == "up", f"a disk that hangs took its server with it: {servers}"


class DiskSlow(DiskFault):
    """A disk gets much slower than the others."""
    action = "slow"
    lasts = 6.0


KINDS = {"killed": Killed, "stopped": Stopped, "cut-off": CutOff, "cut-from-mdm": CutFromMdm, "cut-from-peers": CutFromPeers,
         "cut-from-clients": CutFromClients, "cut-from-data": CutFromData, "deaf": Deaf, "mute": Mute, "fault-set-killed": FaultSetKilled,
         "leader-killed": LeaderKilled, "tb-killed": TieBreakerKilled, "majority-killed": MajorityKilled}
DISK_KINDS = {"disk-failing": DiskFailing, "disk-pulled": DiskPulled, "disk-stuck": DiskStuck, "disk-slow": DiskSlow}


def strike(fault, load):
    """The fault begins, lasts, and ends under the load; everything is in sync afterwards."""
    fault.begin()
    try:
        if fault.degrades:
            wait_until(f"{type(fault).__name__} to be noticed", 20, lambda: fault.cluster.status()["degraded_pgs"] > 0)
        fault.check_during()
        goes_on(load.proc, fault.lasts)
        load.progress(f"I/O to go on during {type(fault).__name__}")
    finally:
        fault.end()
    wait_until("the MDMs to lead", 30, fault.cluster.leader)
    fault.cluster.wait_in_sync(90)
    load.progress("I/O to go on afterwards")
