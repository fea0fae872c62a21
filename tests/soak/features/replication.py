# SPDX-License-Identifier: MIT
"""Replicates a volume to a second cluster throughout, and compares every recovery point with the source's history.

While the fault "away" is active, the group is failed over: the peer is its source, and the main cluster its target.
"""
import subprocess
import time

from disk import SECTOR, Disk
from engine import action, check, cleanup, watch
from lib.cluster import DevCluster
from lib.replication import write
from lib.snapshots import contents
from model import MIB, Volume

GROUP = "soak"
PEER_SHAPE = ("--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "256MiB", "--sdr", "1")
# Scheduled points come every half RPO, and must be compared before they expire.
RPO_S, KEEP, COMPARE_EVERY_S = 40, 6, 10
SIZE = 6 * MIB  # a chunk on most pairs of the peer's SDSs


def peer(soak):
    if "peer" not in soak.state:
        cluster = soak.state["peer"] = DevCluster(soak.dir / "peer" / "cluster", *PEER_SHAPE)
        soak.clusters.append(cluster)
        cluster.ashlar("pool", "set", "pool1", "--rebuild-grace", "3600", "--slow-times", "0")
        cluster.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "unlimited")
        soak.ashlar("peer", "add", "dr", stdin=cluster.ashlar("peer", "token", "--name", "main")["token"])
        soak.state["backup is usable"] = False
    return soak.state["peer"]


def at_peer(soak, *args):
    soak.log(f"  peer: ashlar {' '.join(map(str, args))}")
    try:
        return peer(soak).ashlar(*args, timeout=soak.hang_s)
    except subprocess.TimeoutExpired:
        return soak.expect(False, "hang", f"at the peer: ashlar {args}")


def is_between(image, old, new):
    """A point that was taken during a write may have any of its sectors."""
    return image in (old, new) or all(image[at:at + SECTOR] in (old[at:at + SECTOR], new[at:at + SECTOR])
                                      for at in range(0, len(image), SECTOR))


class Session:
    """`history` has the source's contents after each write, from those of the last compared point on."""

    def __init__(self, soak):
        self.soak, self.volume = soak, Volume(soak.model.new_name("replicated"), bytes(SIZE))
        self.history, self.away = [self.volume.data], False
        self.compared, self.compared_at = 0, time.monotonic()
        self.images = {}  # of the compared points, by number
        self.may_be_damaged = 0  # an accepted loss may have changed the points up to this number

    def at_source(self, *args):
        return at_peer(self.soak, *args) if self.away else self.soak.ashlar(*args)

    def at_target(self, *args):
        return self.soak.ashlar(*args) if self.away else at_peer(self.soak, *args)

    def points(self):
        show = ("replication", "show", GROUP)
        return (self.soak.query(*show) if self.away else peer(self.soak).ashlar(*show))["points"]

    def change(self):
        rng, pieces = self.soak.rng, []
        for _ in range(rng.randint(1, 12)):
            length = rng.choice((SECTOR, 4096, 4096, 65536, 65536, MIB))
            offset = rng.randrange(0, len(self.volume.data) - length + 1, SECTOR)
            is_trim = rng.random() < 0.2
            if self.away:
                data = bytes(length) if is_trim else rng.randbytes(length)
                pieces.append((offset, length if is_trim else data))
                self.volume.data = self.volume.data[:offset] + data + self.volume.data[offset + length:]
            else:
                self.volume.disk.submit("trim" if is_trim else "write", offset, length)
                self.volume.disk.drain()
            self.history.append(self.volume.data)
        if pieces:
            write(peer(self.soak), self.volume.name, *pieces)

    def read_snapshot(self, name):
        if not self.away:
            return contents(peer(self.soak), name)
        disk = Disk(self.soak, Volume(name, self.volume.data), read_only=True)
        image = disk.read(0, len(self.volume.data))
        disk.detach()
        return image

    def is_excused(self, point):
        return point["condition"] == "damaged" and point["number"] <= self.may_be_damaged

    def compare_points(self):
        """Each new point is a state that the source had, and none is older than the one before."""
        self.compared_at = time.monotonic()
        for point in self.points():
            if point["number"] <= self.compared:
                continue
            self.compared = point["number"]
            if self.is_excused(point):
                continue
            self.soak.log(f"  comparing recovery point {point['number']}")
            image = self.images[point["number"]] = self.read_snapshot(point["snapshots"][0])
            steps = zip(self.history, [*self.history[1:], self.history[-1]])
            index = next((i for i, step in enumerate(steps) if is_between(image, *step)), None)
            self.soak.expect(index is not None, "data", f"recovery point {point['number']} differs from the source")
            del self.history[:index]

    def reread_point(self):
        """A point never changes, unless the target reports it as damaged. The oldest two may expire meanwhile."""
        points = self.points()[2 - KEEP:]
        self.images = {p["number"]: self.images[p["number"]] for p in points if p["number"] in self.images}
        if points := [p for p in points if p["number"] in self.images and not self.is_excused(p)]:
            point = self.soak.rng.choice(points)
            self.soak.expect(self.read_snapshot(point["snapshots"][0]) == self.images[point["number"]], "data",
                             f"recovery point {point['number']} has changed")

    def sync(self, *options):
        """The point that this requests has every completed write."""
        number = self.at_source("replication", "sync", GROUP, *options)["id"]
        self.soak.wait("a recovery point", lambda: any(point["number"] >= number for point in self.points()))
        self.compare_points()
        newest = self.points()[-1]
        self.soak.expect(self.read_snapshot(newest["snapshots"][0]) == self.volume.data, "data",
                         f"recovery point {newest['number']} differs from the source")

    def fail_over(self):
        self.soak.end("full", "mdm", "sds", "peer")
        self.compare_points()
        if not self.away:
            self.volume.disk.detach()
        self.at_source("replication", "failover", GROUP)
        self.compare_points()
        self.away = not self.away
        self.history = [self.volume.data]
        if self.away:
            self.soak.expect(contents(peer(self.soak), self.volume.name) == self.volume.data, "data",
                             f"{self.volume.name} differs after the failover")
        else:
            Disk(self.soak, self.volume).verify()


def session(soak):
    return soak.state["replication"]


def is_running(soak):
    return "replication" in soak.state


def has_room(soak):
    return is_running(soak) and "full" not in soak.faults


@action(50, when=lambda soak: not is_running(soak) and not soak.faults, fault=True)
def start(soak):
    soak.model.private |= {"replicated*", "_sdr-*", "_replication-*"}
    soak.wait("an active daemon", lambda: soak.query("replication", "daemons")["daemons"])
    peer(soak)
    new = soak.state["replication"] = Session(soak)
    soak.ashlar("volume", "create", new.volume.name, "--size", len(new.volume.data))
    soak.ashlar("replication", "create", GROUP, "--peer", "dr", "--volume", new.volume.name, "--rpo", f"{RPO_S}s",
                "--keep", KEEP)
    Disk(soak, new.volume)
    soak.wait("the first recovery point", lambda: soak.query("replication", "show", GROUP)["point"])


@action(6, when=is_running, meets=("peer",))
def change(soak):
    session(soak).change()


@action(4, when=has_room, meets=("peer",))
def sync(soak):
    if soak.rng.random() < 0.7:  # otherwise most of these points are empty
        session(soak).change()
    session(soak).sync()


@action(2, when=is_running)
def reread_point(soak):
    session(soak).reread_point()


@watch
def compare_scheduled_points(soak):
    if is_running(soak) and time.monotonic() > session(soak).compared_at + COMPARE_EVERY_S:
        session(soak).compare_points()


@check
def target_follows(soak):
    if is_running(soak):
        session(soak).sync()


@action(0.5, when=lambda soak: is_running(soak) and "away" not in soak.faults, fault=True)
def fail_over(soak):
    session(soak).fail_over()
    soak.begin("away", session(soak).fail_over, steps=(20, 60))


@action(0.5, when=has_room)
def relabel(soak):
    name, value = session(soak).volume.name, str(soak.rng.randrange(1 << 32))
    session(soak).at_source("volume", "label", name, "--set", f"soak={value}")
    target = soak.query if session(soak).away else peer(soak).ashlar
    soak.wait("the label at the target", lambda: any(
        v["name"] == name for v in target("volume", "list", "--label", f"soak={value}")["volumes"]))


@action(0.2, when=is_running, fault=True)
def discard_points(soak):
    session(soak).at_source("replication", "pause", GROUP, "--discard")
    session(soak).at_source("replication", "resume", GROUP)


@action(0.5, when=is_running, fault=True)
def restart_daemon(soak):
    cluster = soak.rng.choice(soak.clusters)
    cluster.control("kill", "sdr1")
    cluster.control("start", "sdr1")


@cleanup
def delete_group(soak):
    if old := soak.state.pop("replication", None):
        old.volume.disk.detach()
        for run in (soak.ashlar, lambda *args: at_peer(soak, *args)):
            run("replication", "delete", GROUP)
            run("volume", "delete", old.volume.name, "--mode", "whole-vtree", "--purge")
        soak.wait_equal("bytes in use at the peer", lambda: peer(soak).ashlar("pool", "show", "pool1")["used_bytes"],
                        0, "space")
