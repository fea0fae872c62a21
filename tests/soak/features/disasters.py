# SPDX-License-Identifier: MIT
"""Restarts the whole cluster, and restores its MDMs from a backup, while clients run and writes are in flight."""
import json
import shutil

import disk
from engine import action
from features.daemons import wait_mdms_returned, wait_sds_returned
from features.health import back_up
from features.targets import all_up
from lib.agents import Server


def every_daemon_runs(soak):
    return not {"sds", "mdm", "sdt"} & soak.faults.keys()


def submit_writes(soak):
    disks = disk.writable_disks(soak)
    for target in disks:
        target.submit_random()
        target.handle.poll(0)
    return disks


def wait_recovered(soak, disks):
    wait_mdms_returned(soak)
    soak.wait_in_sync()
    wait_sds_returned(soak)
    soak.wait("every target node to be up", lambda: all_up(soak))
    for target in disks:
        target.drain()
        target.verify()


def activate_without(soak, name):
    """The wait may end by itself first, and the command is then refused."""
    wait_mdms_returned(soak)
    soak.log(f"  activating the pools before {name} starts")
    for pool in soak.ashlar("pool", "list")["pools"]:
        done = soak.attempt("pool", "activate", pool["name"], "--protection-domain", pool["protection_domain"])
        soak.log(f"  {pool['name']}: {done.returncode} {done.stderr.strip()}")
    soak.start(name)


def lose_server_before_comparison(soak):
    def pools():
        return soak.ashlar("pool", "list")["pools"]
    wait_mdms_returned(soak)
    soak.wait("every returned replica to count", lambda: not soak.reasons("SDS_UNRESPONSIVE") and all(
        not p["failed_pgs"] and p["comparing_pgs"] == p["degraded_pgs"] for p in pools()))
    name = soak.rng.choice([sds["name"] for sds in soak.ashlar("sds", "list")["sds"]])
    soak.log(f"  killing {name} before the comparison")
    soak.cluster.control("kill", name)
    soak.cluster.wait_down(name)
    assert not any(p["failed_pgs"] for p in pools())
    soak.start(name)


@action(0.3, when=every_daemon_runs, fault=True)
def restart_cluster(soak):
    """All daemons crash at once, or stop in any order after `system shutdown`."""
    names = list(soak.cluster.data()["nodes"])
    soak.rng.shuffle(names)
    disks = submit_writes(soak)
    if soak.rng.random() < 0.5:
        soak.log("  SIGKILL to every daemon")
        soak.cluster.control("kill", "all", "--host")
    else:
        soak.ashlar("system", "shutdown")
        soak.cluster.control("stop", *names)
    soak.rng.shuffle(names)
    soak.log(f"  starting {names}")
    late = soak.rng.choice([name for name in names if name.startswith("sds")]) if soak.rng.random() < 0.3 else None
    soak.start(*(name for name in names if name != late))
    if late:
        activate_without(soak, late)
    if soak.rng.random() < 0.5:
        lose_server_before_comparison(soak)
    wait_recovered(soak, disks)


@action(0.5)
def back_up_mdms(soak):
    back_up(soak)


def address(node):
    return f"{node['ip']}:{node['port']}"


def add_members(soak, nodes):
    for name in ("mdm2", "tb1"):
        token = soak.dir / "cluster" / name / "state" / "join-token"
        token.touch(0o600)
        token.write_text(soak.ashlar("token", "create", "--kind", "mdm", "--name", name)["token"])
    soak.start("mdm2", "tb1")
    mdm, tie_breaker = (f"{name}={address(nodes[name])}/{nodes[name]['ip']}:{nodes[name]['raft_port']}"
                        for name in ("mdm2", "tb1"))
    switch = ("mdm", "switch", "--to", "3", "--add-mdm", mdm, "--add-tb", tie_breaker)
    soak.wait("the new MDMs", lambda: not soak.attempt(*switch, "--dry-run").returncode)
    soak.ashlar(*switch)


def wait_rotated(soak):
    soak.wait_equal("the rotation", lambda: soak.query("security", "status")["pending"] or None, None, "hang")


def restore_from(soak, *backup):
    """Destroys the MDMs, and restores one. Returns the disks that have writes in flight."""
    nodes, names = soak.cluster.data()["nodes"], soak.daemons("mdm")
    soak.cluster.control("kill", *names)
    disks = submit_writes(soak)
    for name in names:
        shutil.rmtree(soak.dir / "cluster" / name / "state")
        (soak.dir / "cluster" / name / "state").mkdir()
    state = soak.dir / "cluster" / "mdm1" / "state"
    done = soak.cluster.run("--state-dir", state, "--import-backup", *backup, program="ashlar-mdm")
    soak.expect(done.returncode == 0, "refusal", done.stderr)
    soak.start("mdm1")
    restore, as_root = ("mdm", "restore", "--address", address(nodes["mdm1"])), {
        "ASHLAR_CREDENTIALS": str(state / "credentials")}
    soak.wait_equal("the blockers of the restore", lambda: json.loads(
        soak.attempt(*restore, env=as_root).stdout or "{}").get("blockers"), [], "hang")
    soak.ashlar(*restore, "--apply", env=as_root)
    return disks


def complete_restore(soak, disks):
    wait_rotated(soak)
    add_members(soak, soak.cluster.data()["nodes"])
    wait_recovered(soak, disks)


def can_restore(soak):
    return every_daemon_runs(soak) and "clock" not in soak.faults


@action(0.3, when=can_restore, fault=True)
def restore_mdms(soak):
    """Follows the manual, with the last backup that has the current CA, peers and publications."""
    wait_rotated(soak)
    if not soak.state.get("backup is usable") or soak.reasons("BACKUP_OUTDATED"):
        back_up(soak)
    complete_restore(soak, restore_from(soak, soak.state["backup"]))


@action(0.2, when=can_restore, fault=True)
def restore_automatic_backup(soak):
    """The stand-in for an agent renews no credentials, so it leaves after the restore."""
    wait_rotated(soak)
    name = f"keeper{soak.steps}"
    key, file = soak.dir / f"{name}.key", soak.dir / f"{name}.mdm"
    keeper = Server(soak.cluster, name, adopted=True)
    keeper.accept()
    key_id = soak.ashlar("mdm", "recovery-key", key, "--replace", "--timeout", "1")["recovery_key_id"]
    file.write_bytes(keeper.fetch_backup({}, key_id)[1])
    disks = restore_from(soak, file, "--recovery-key", key)
    soak.ashlar("server", "forget", name)
    soak.state["backup is usable"] = False
    complete_restore(soak, disks)
