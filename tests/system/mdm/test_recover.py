# SPDX-License-Identifier: MIT
"""Most MDMs are lost for good: the one that is left goes on alone, and what comes back from before changes nothing."""
import os
import shutil
import subprocess
import time

import pytest

from lib.env import BIN
from lib.load import Load
from lib.mdms import MdmCluster
from lib.wait import wait_until


def domains(c, **how):
    return [d["name"] for d in c.ashlar("protection-domain", "list", **how)["protection_domains"]]


def dies_half_way(c, one):
    """It is what it was then. While it waits for clients there is time enough to kill it."""
    began = one.log().count("event=recovery_begins")
    with subprocess.Popen([f"{BIN}/ashlar", "mdm", "recover", "--address", one.address, "--timeout", "10"],
                          stderr=subprocess.DEVNULL) as asked:
        wait_until("it to begin again", 20, lambda: one.log().count("event=recovery_begins") > began)
        one.kill()
        one.start()
        assert asked.wait(60) == 3
    assert c.run("protection-domain", "create", "--name", "pd2", "--timeout", "2").returncode == 3


@pytest.mark.parametrize("count,left", [(3, "mdm3"), (5, "mdm2")])
def test_one_goes_on_and_the_others_count_no_more(tmp_path, count, left):
    """Of three the tie-breaker is left: it has all that the others had, and serves from now on. Of five two are left."""
    c = MdmCluster(tmp_path, count)
    try:
        c.start()
        c.create()
        wait_until("all to take part", 20, lambda: all(m["reachable"] for m in c.ashlar("mdm", "list")["mdms"]))
        one = next(m for m in c.mdms if m.name == left)
        lost = [m for m in c.mdms if m is not one][:count // 2 + 1]
        # All who are still there then have to agree to a change, so that the one that will be left has it.
        for m in lost[:-1]:
            m.kill()
        c.ashlar("protection-domain", "create", "--name", "pd1")
        if count == 3:
            c.ashlar("sdc", "add", "--name", "sdc1", "--guid", "5b0e7b3e-9f3c-4c59-9d6e-0d1f6a4b8c21")
        p = c.run("mdm", "recover", "--address", one.address)
        assert p.returncode == 1 and "have a leader" in p.stderr, p.stderr
        lost[-1].kill()
        wait_until("the survivor to miss the others", 20,
                   lambda: "have a leader" not in c.run("mdm", "recover", "--address", one.address, "--lost-sds", "nobody").stderr)
        if count == 3:
            dies_half_way(c, one)
        c.ashlar("mdm", "recover", "--address", one.address)
        assert domains(c, mdms=one.address) == ["pd1"]
        c.ashlar("protection-domain", "create", "--name", "pd3", mdms=one.address)
        # All that were lost come back as they were: together they are a majority of what there was once.
        for m in lost:
            m.start()
        old = ",".join(m.address for m in lost)
        wait_until("them to hear that they are outdated", 30, lambda: "outdated" in c.run(
            "protection-domain", "create", "--name", "x", "--timeout", "2", mdms=old).stderr)
        assert domains(c) == ["pd1", "pd3"]
        # Started again, also with the flags of before.
        one.kill()
        one.start()
        assert domains(c, mdms=one.address) == ["pd1", "pd3"]
        # They can be taken in again, as new ones that know nothing.
        new = [m for m in c.mdms if m is not one][:2]
        argv = ["mdm", "switch", "--to", "3"]
        for m in new:
            argv += ["--add-tb" if m.tie_breaker else "--add-mdm", m.member]
        c.ashlar(*argv, mdms=one.address, timeout=120)
        one.kill()
        assert domains(c, mdms=",".join(m.address for m in new)) == ["pd1", "pd3"]
    finally:
        c.end()


def recover(c, address, *options):
    """As soon as the one that is left has noticed that nobody leads."""
    argv = ["mdm", "recover", "--address", address, *options]
    return wait_until("the survivor to miss the others", 20, lambda: (
        p if "have a leader" not in (p := c.run(*argv)).stderr else None))


class Lost:
    """MDMs of a dev cluster whose servers burn down; @kept: their state, which should be ashes."""

    def __init__(self, c, *names):
        self.c, self.names = c, names
        self.nodes = c.data()["nodes"]
        self.all = c.env["ASHLAR_MDM"]
        c.control("kill", *names)
        for n in names:
            os.rename(self.state(n), self.state(n) + ".kept")

    def state(self, name):
        return os.path.join(self.nodes[name]["dir"], "state")

    def address(self, name):
        return f"{self.nodes[name]['ip']}:{self.nodes[name]['port']}"

    def member(self, name):
        return f"{name}={self.address(name)}/{self.nodes[name]['ip']}:{self.nodes[name]['raft_port']}"

    def come_back(self, *names):
        """With the state that they had."""
        for n in names:
            shutil.rmtree(self.state(n), ignore_errors=True)
            os.rename(self.state(n) + ".kept", self.state(n))
        self.c.control("start", *names)


def who_fell_behind_is_refused(c):
    """The tie-breaker misses a change that data servers act on, and is the only one left. Afterwards mdm2 is down."""
    tb = c.data()["nodes"]["tb1"]
    c.control("stop", "tb1")
    c.volume("late", "64MiB")
    c.control("kill", "mdm1", "mdm2")
    c.control("start", "tb1")
    p = recover(c, f"{tb['ip']}:{tb['port']}")
    assert p.returncode == 1 and "has seen map version" in p.stderr, p.stderr
    # With one of the others only, each change needs the tie-breaker: it has caught up when one is made.
    c.control("start", "mdm1")
    wait_until("a leader", 30, c.leader)
    c.ashlar("volume", "unmap", "--volume", "late", "--sdc", "sdc1")


def test_two_of_three_are_lost_under_load(make_cluster):
    c = make_cluster("--device-size", "1GiB", "--pgs", "64")
    c.volume("v", "128MiB")
    load = Load(c, "v", seed=3, qd="4")
    who_fell_behind_is_refused(c)
    lost = Lost(c, "mdm1", "mdm2")
    load.progress("I/O to go on without a majority")
    began = time.monotonic()
    p = recover(c, lost.address("tb1"))
    assert p.returncode == 0 and "4 SDSs reported" in p.stdout, p.stderr
    c.env["ASHLAR_MDM"] = lost.address("tb1")
    assert c.status()["leader"] == lost.address("tb1")
    c.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "1")
    print(f"changes work again after {time.monotonic() - began:.1f} s")
    load.progress("I/O to go on")
    # What was impossible before: a server is lost as well, and its copies are made anew.
    c.control("kill", "sds2")
    c.wait_down("sds2")
    c.wait_in_sync()
    # Both lost ones come back as they were. Together they are the majority of what there was.
    lost.come_back("mdm1", "mdm2")
    load.progress("I/O to go on beside the old MDMs")
    c.control("stop", "tb1")
    wait_until("the servers to see through the old ones", 30, lambda: "outdated" in c.run(
        "fault-set", "create", "--name", "x", "--protection-domain", "none", "--timeout", "2",
        "--mdm", f"{lost.address('mdm1')},{lost.address('mdm2')}").stderr)
    c.control("start", "tb1", "sds2")
    c.wait_in_sync()
    # They are taken in again, with nothing of what they were.
    c.ashlar("mdm", "switch", "--to", "3", "--add-mdm", lost.member("mdm1"), "--add-mdm", lost.member("mdm2"), "--timeout", "60", timeout=90)
    c.env["ASHLAR_MDM"] = lost.all
    c.control("kill", "tb1")
    wait_until("another one to lead", 30, lambda: c.leader() in ("mdm1", "mdm2"))
    c.volume("after", "64MiB")
    load.end()
