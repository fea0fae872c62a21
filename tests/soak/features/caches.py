# SPDX-License-Identifier: MIT
"""Adds, switches, damages and removes SSD and RAM caches, which stay in place during the other actions and faults."""
import os
import re
import shlex

from engine import Violation, action, check, cleanup, setup

SSD_BYTES = 20 << 20
FIRST_TABLE = (1 << 20) + 4096


def listed(soak):
    return {row["sds"]: row for row in soak.query("cache", "list")["caches"] if row["kind"] == "ssd"}


@setup
def start(soak):
    soak.state["caches"] = []


def add(soak, sds, mode):
    path = soak.dir / f"ssd{len(soak.state['caches'])}"
    soak.state["caches"].append(path)
    with open(path, "wb") as f:
        f.truncate(SSD_BYTES)
    for device in soak.query("device", "list", "--sds", sds, "--pool", "pool1")["devices"]:
        soak.ashlar("device", "set", device["name"], "--media", "hdd", refusals={"drain": "there is no"})
    soak.ashlar("cache", "add", "--sds", sds, "--path", path, "--mode", mode, "--no-wait",
                refusals={"drain": "no hard disk"})


@action(1.5)
def change_ssd_cache(soak):
    sds, mode = soak.rng.choice(soak.daemons("sds")), soak.rng.choice(("read", "write-back", "write-back"))
    row = listed(soak).get(sds)
    if not row:
        add(soak, sds, mode)
    elif row["mode"] != "off" and soak.rng.random() < 0.6:
        soak.ashlar("cache", "set", "--sds", sds, "--path", row["path"], "--mode", mode)
    elif row["mode"] != "off":
        soak.ashlar("cache", "remove", "--sds", sds, "--path", row["path"],
                    took_effect=lambda: listed(soak).get(sds, {"mode": "off"})["mode"] == "off")


@action(0.3, when=lambda soak: not soak.faults, fault=True)
def damage_table(soak):
    """The other replicas are current, so the advised salvage must lose nothing."""
    sds = soak.rng.choice(soak.daemons("sds"))
    caches_settle(soak)
    if row := listed(soak).get(sds):
        soak.ashlar("cache", "remove", "--sds", sds, "--id", row["id"], "--wait")
    add(soak, sds, "write-back")
    soak.wait("the new cache", lambda: listed(soak)[sds]["state"] == "active")
    soak.step(faults=False)
    soak.wait_in_sync()
    caches_settle(soak)
    row = listed(soak).get(sds)
    if not row or row["mode"] != "write-back":
        return
    soak.cluster.control("kill", sds)
    soak.cluster.wait_down(sds)
    with open(row["path"], "r+b") as f:
        f.seek(FIRST_TABLE)
        f.write(b"damaged!" * 512)
    soak.start(sds)
    advice = soak.wait("the advice", lambda: re.search(r"`ashlar ([^`]*--abandon [^`]*)`", str(soak.reasons("CACHE"))))
    soak.expect("--accept-data-loss" not in advice[1], "state", f"needless loss is advised: {advice[1]}")
    soak.ashlar(*shlex.split(advice[1]), "--wait")
    soak.wait_in_sync()


@action(0.6, when=lambda soak: not soak.faults, fault=True)
def restart_warm(soak):
    """A read cache may be missing in between, which makes its lines stale."""
    caches_settle(soak)
    soak.wait_in_sync()
    rows = [row for row in listed(soak).values() if row["state"] == "active"]
    if not rows:
        return
    row = soak.rng.choice(rows)
    sds, path = row["sds"], row["path"]

    def stop():
        soak.cluster.control("stop", sds)
        soak.cluster.wait_down(sds)
    stop()
    if row["mode"] == "read" and soak.rng.random() < 0.5:
        os.rename(path, f"{path}.aside")
        soak.start(sds)
        soak.wait_in_sync()
        stop()
        os.rename(f"{path}.aside", path)
        soak.start(sds)
        soak.wait("the cache to return", lambda: listed(soak)[sds]["state"] == "active")
        soak.expect(not listed(soak)[sds]["kept_bytes"], "state", f"{sds} has kept lines from before it ran uncached")
    else:
        soak.start(sds)
    soak.wait_in_sync()


@action(0.3)
def size_ram_cache(soak):
    soak.ashlar("cache", "set", "--sds", soak.rng.choice(soak.daemons("sds")), "--ram", soak.rng.choice(("0", "16MiB")))


@check
def caches_settle(soak):
    def settled():
        rows = listed(soak).values()
        if failed := [row for row in rows if row["state"] == "failed"]:
            raise Violation("state", f"a cache has failed: {failed}")
        return all(row["state"] in ("active", "unused") for row in rows)
    soak.wait("every cache to be active or removed", settled)


@cleanup
def remove_caches(soak):
    for sds, row in listed(soak).items():
        soak.ashlar("cache", "remove", "--sds", sds, "--path", row["path"], "--wait")
    for path in soak.state["caches"]:
        if path.exists():
            os.unlink(path)
