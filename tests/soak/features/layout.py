# SPDX-License-Identifier: MIT
"""Grows the PG count, and migrates volumes to a second pool that exists during the fault "drain"."""
from engine import action
from features import replication, targets, vhost
from features.data import BACKGROUND
from features.volumes import purge_volume

PGS_MAX = 256
DEVICE_BYTES = 256 << 20


def migrations(soak):
    return soak.query("volume", "list-migrations")["migrations"]


def pool_of(soak, name):
    return soak.query("volume", "show", name)["pool"]


def order(soak, name, *args):
    """The migration may end, or the order may already have taken effect, at any moment."""
    soak.log(f"  ashlar volume migrate {name} {' '.join(args)}")
    done = soak.attempt("volume", "migrate", name, *args)
    overtaken = done.returncode == 1 and any(text in done.stderr for text in ("migrating", "is already in"))
    if not overtaken and not (done.returncode == 3 and "mdm" in soak.faults):
        soak.result(done)


def movable(soak):
    private = [name for name in (BACKGROUND, targets.NAME, vhost.NAME) if name in soak.model.private]
    if replication.is_running(soak):
        private.append(replication.session(soak).volume.name)
    return [v.name for v in soak.model.volumes] + private


def remove_pool(soak):
    soak.end("sds", "mdm")
    while soak.model.retained:  # they cannot be named in a migration
        purge_volume(soak, soak.model.retained[0])
    for migration in migrations(soak):
        if migration["volume"] in movable(soak):
            order(soak, migration["volume"], "--cancel" if migration["target_pool"] == "pool2" else "--resume")
    soak.wait("the migrations to end", lambda: not migrations(soak))
    for name in movable(soak):
        if pool_of(soak, name) == "pool2":
            order(soak, name, "--pool", "pool1")
    soak.wait("the volumes to return", lambda: not migrations(soak))
    soak.wait_equal("bytes in use in pool2", lambda: soak.query("pool", "show", "pool2")["used_bytes"], 0, "space")
    for device in soak.query("device", "list", "--pool", "pool2")["devices"]:
        soak.ashlar("device", "remove", device["name"], "--wait")
    soak.ashlar("pool", "remove", "pool2")
    del soak.state["pool2"]


@action(0.6, when=lambda soak: movable(soak) and not {"drain", "full", "sds", "mdm"} & soak.faults.keys(), fault=True)
def add_pool(soak):
    soak.wait_in_sync()
    soak.ashlar("pool", "create", "pool2", "--pgs", soak.rng.choice((32, 128)), "--replicas", soak.rng.choice((2, 3)))
    soak.ashlar("pool", "set", "pool2", "--undelete-retention", "7d", "--rebuild-grace", "5", "--slow-times", "0")
    for work in ("rebuild", "rebalance"):
        soak.ashlar("pool", f"set-{work}-policy", "pool2", "--policy", "unlimited")
    for sds in soak.daemons("sds"):
        path = soak.dir / f"pool2-{sds}.disk"
        path.unlink(missing_ok=True)
        with open(path, "wb") as f:
            f.truncate(DEVICE_BYTES)
        soak.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", path, "--media", "ssd")
    soak.state["pool2"] = True
    soak.begin("drain", lambda: remove_pool(soak), steps=(15, 40))
    soak.ashlar("volume", "migrate", soak.rng.choice(movable(soak)), "--pool", "pool2")


@action(8, when=lambda soak: "pool2" in soak.state and movable(soak))
def migrate(soak):
    name = soak.rng.choice(movable(soak))
    order(soak, name, "--pool", "pool1" if pool_of(soak, name) == "pool2" else "pool2")


@action(4, when=lambda soak: "pool2" in soak.state)
def steer(soak):
    if names := [m["volume"] for m in migrations(soak) if m["volume"] in movable(soak)]:
        order(soak, soak.rng.choice(names), soak.rng.choice(("--pause", "--resume", "--cancel")))


@action(0.3)
def grow(soak):
    pool = soak.rng.choice(soak.query("pool", "list")["pools"])
    if pool["pgs"] < PGS_MAX:
        soak.ashlar("pool", "set", pool["name"], "--pgs", 2 * pool["pgs"])
