# SPDX-License-Identifier: MIT
"""Servers that are removed and added again while their daemons run, elsewhere too."""
import os
import shutil
import subprocess

from lib.load import Load
from lib.topology import add, facts, log, remove
from lib.wait import wait_until


def leads(c, name):
    return next(d for d in c.ashlar("device", "list")["devices"] if d["sds"] == name)["primaries"] > 0


def test_to_another_domain_and_back(make_cluster):
    """Meanwhile the pools of the first one were gone for it."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--mdm", "1", "--sds", "3")
    at = facts(c, "sds1")
    c.volume("v", "64MiB")
    assert c.run("--volume", "v", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1", program="ashlar-load").returncode == 0
    remove(c, "sds1")
    c.ashlar("protection-domain", "create", "--name", "pd2")
    registered = log(c, "sds1").count("event=registered")
    add(c, "sds1", at, "pd2", None)
    wait_until("it to register", 30, lambda: log(c, "sds1").count("event=registered") > registered)
    c.ashlar("sds", "remove", "--sds", "sds1", "--force")
    add(c, "sds1", at, "pd1", "pool1", "--fault-set", "fs1")
    wait_until("it to lead groups", 30, lambda: leads(c, "sds1"))


def test_connected_often_before(make_cluster):
    """It had seen several connections of each client and peer; to them it is a new one, which has seen none."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--mdm", "1", "--sds", "3")
    at = facts(c, "sds1")
    c.volume("v", "64MiB")
    load = Load(c, "v", 1)
    for _ in range(3):
        subprocess.run(["ss", "-K", "-t", "dport", "=", ":" + at[0].rsplit(":", 1)[1]], capture_output=True, check=True)
        load.progress("clients and peers to have connected again")
    c.wait_in_sync()
    remove(c, "sds1")
    add(c, "sds1", at, "pd1", "pool1", "--fault-set", "fs1")
    wait_until("it to lead groups", 30, lambda: leads(c, "sds1"))
    load.progress("clients to have found it")
    _, said = load.stop()
    assert load.proc.returncode == 0 and "a newer connection" not in said, said


def test_hears_late_that_it_moved(make_cluster, tmp_path):
    """Its next map is of another protection domain, most of which is older than the map that it has."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--mdm", "1", "--sds", "4")
    at = {name: facts(c, name) for name in ("sds1", "sds4")}
    c.ashlar("protection-domain", "create", "--name", "pd2")
    c.ashlar("pool", "create", "--protection-domain", "pd2", "--name", "pool2", "--spare", "10%")
    remove(c, "sds4")
    add(c, "sds4", at["sds4"], "pd2", "pool2")
    c.wait_in_sync()
    c.control("pause", "sds1")
    c.control("kill", "mdm1")  # with it goes what is on its way to the server
    c.control("start", "mdm1")
    wait_until("the server to be removed", 60, lambda: c.run("sds", "remove", "--sds", "sds1", "--force").returncode == 0)
    add(c, "sds1", at["sds1"], "pd2", None)
    c.control("resume", "sds1")
    c.ashlar("device", "add", "--sds", "sds1", "--pool", "pool2", "--path", at["sds1"][1])
    wait_until("it to lead groups", 30, lambda: leads(c, "sds1"))
    c.ashlar("volume", "create", "--pool", "pool2", "--name", "v", "--size", "64MiB")
    c.ashlar("volume", "map", "--volume", "v", "--sdc", "sdc1")
    acks = str(tmp_path / "acks")
    assert c.run("--volume", "v", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1", "--ack-log", acks, program="ashlar-load").returncode == 0
    c.control("kill", "sds1")
    p = c.run("--volume", "v", "--check", acks, program="ashlar-load")
    assert p.returncode == 0, p.stdout + p.stderr[-1000:]


def test_system_made_again(make_cluster):
    """The MDMs begin from nothing while the data servers run on: those say so, and the new system lives."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--mdm", "1", "--sds", "2")
    at, mdm = facts(c, "sds1"), c.ashlar("mdm", "list")["mdms"][0]
    c.volume("v", "16MiB")
    c.control("kill", "mdm1")
    shutil.rmtree(os.path.join(c.dir, "mdm1", "state"))
    c.control("start", "mdm1")
    c.ashlar("system", "create", "--name", "new", "--mdm", f"mdm1={mdm['client_address']}/{mdm['raft_address']}")
    c.ashlar("protection-domain", "create", "--name", "pd1")
    c.ashlar("sds", "add", "--name", "sds1", "--protection-domain", "pd1", "--address", at[0])
    wait_until("the server to be told", 30, lambda: "restart it" in log(c, "sds1"))
    assert c.leader() == "mdm1"


def test_a_rack_becomes_a_domain_of_its_own(make_cluster):
    """Under load: one rack is away for a maintenance, another one is emptied. Its servers make a new protection domain with a
    pool and a volume, and all of that goes again."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--sds", "6", "--fault-sets", "3")
    c.ashlar("pool", "set-rebalance-policy", "--pool", "pool1", "--policy", "unlimited")
    c.volume("v", "64MiB")
    sets = {name: [s["name"] for s in c.ashlar("sds", "list")["sds"] if s["fault_set"] == name] for name in ("fs1", "fs3")}
    at = {name: facts(c, name) for name in sets["fs3"]}
    load = Load(c, "v", 1)

    def listed(noun, key=None):
        return c.ashlar(noun, "list", "--names")[key or noun.replace("-", "_") + "s"]
    c.ashlar("fault-set", "enter-maintenance", "--fault-set", "fs1")
    wait_until("it to be ready", 60, lambda: not [w for w in c.ashlar("rebuild", "list")["work"] if w["kind"] == "maintenance"])
    c.control("stop", *sets["fs1"])
    load.progress("I/O to go on without the rack")
    assert c.status()["degraded_pgs"] == 0
    c.control("start", *sets["fs1"])
    c.ashlar("fault-set", "exit-maintenance", "--fault-set", "fs1")
    wait_until("it to be back", 120, lambda: all(s["maintenance"] == "none" for s in c.ashlar("sds", "list")["sds"]))
    c.ashlar("fault-set", "clear", "--fault-set", "fs3")
    wait_until("the other rack to be empty", 120, lambda: not set(at) & set(listed("sds", "sds")))
    c.ashlar("protection-domain", "create", "--name", "pd2")
    c.ashlar("pool", "create", "--protection-domain", "pd2", "--name", "pool2", "--pg-count", "16")
    for name, where in at.items():
        add(c, name, where, "pd2", "pool2")
    wait_until("the new pool to be placed", 60, lambda: not [r for r in c.status()["reasons"] if "not placed" in r])
    c.ashlar("volume", "create", "--pool", "pool2", "--name", "w", "--size", "16MiB")
    c.ashlar("volume", "map", "--volume", "w", "--sdc", "sdc1")
    p = c.run("--volume", "w", "--rw", "randrw", "--bs", "4k", "--verify", "--runtime", "1", program="ashlar-load")
    assert p.returncode == 0, p.stdout + p.stderr
    load.progress("I/O in the old domain to go on")
    c.ashlar("volume", "delete", "--volume", "w", "--force")
    for name in at:
        c.ashlar("sds", "remove", "--sds", name, "--force")
    c.ashlar("pool", "delete", "--pool", "pool2")
    c.ashlar("protection-domain", "delete", "--name", "pd2")
    assert listed("protection-domain") == ["pd1"]
    load.end()
    c.wait_in_sync()
