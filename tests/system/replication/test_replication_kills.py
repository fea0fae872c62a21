# SPDX-License-Identifier: MIT
"""Every recovery point is a consistent prefix, whatever is killed.

ASHLAR_REPLICATION_KILLS, _RPO and _POINTS size the test.
"""
import os
import random
import threading
import time

import pytest

from lib.replication import Chain, group, pair, peak_memory_mib, route, sync, wait_group
from lib.snapshots import connect, contents

KILLS, RPO_S, POINTS = (int(os.environ.get(f"ASHLAR_REPLICATION_{name}", default))
                        for name, default in (("KILLS", 50), ("RPO", 20), ("POINTS", 30)))
VOLUMES = ("a", "b", "c")
OPTIONS = ("--sds", "3", "--pgs", "64", "--sdr", "2", "--device-size", "8GiB")


class Writer(threading.Thread):
    def __init__(self, c):
        super().__init__(daemon=True)
        self.disks = [connect(c.nbd(name).uri) for name in VOLUMES]
        self.chain, self.count, self.stopping = Chain(len(VOLUMES)), 0, False

    def run(self):
        while not self.stopping:
            volume, offset = self.chain.place(self.count + 1)
            self.disks[volume].pwrite(self.chain.block(self.count + 1), offset)
            self.count += 1
            time.sleep(0.001)


def strike(rng, sites, links):
    """Kills something, and brings it back a moment later."""
    c, kind = rng.choice(sites), rng.choice(("sdr", "sdr", "sds", "mdm", "link"))
    if kind == "link":
        for link in links:
            link.cut()
        time.sleep(rng.uniform(0.1, 4))
        for link in links:
            link.restore()
        return
    active = [d["name"] for d in c.ashlar("replication", "daemons")["daemons"] if d["state"] == "active"]
    name = {"sdr": (active or ["sdr1"])[0], "sds": f"sds{rng.randint(1, 3)}", "mdm": c.leader() or "mdm1"}[kind]
    c.control("kill", name)
    time.sleep(rng.choice((0.1, 1, 2, 6)))
    c.control("start", name)
    c.wait_in_sync()


@pytest.mark.full
def test_every_point_is_a_consistent_prefix(make_cluster):
    seed = int(os.environ.get("ASHLAR_SEED", random.randrange(1 << 30)))
    print("seed", seed)
    rng, sites = random.Random(seed), (make_cluster(*OPTIONS), make_cluster(*OPTIONS))
    main, dr = sites
    dr.logs = dr.dir  # the NBD sockets are there, and both clusters have the same volume names
    pair(main, dr)
    # Slow links, so that many kills hit a transfer.
    links = route(main, "dr", dr, bytes_per_s=100_000) + route(dr, "main", main)
    for name in VOLUMES:
        main.volume(name, "4MiB")
    writer = Writer(main)
    writer.start()
    main.ashlar("replication", "create", "g", "--peer", "dr", "--rpo", RPO_S, "--keep", 100,
                *[word for name in VOLUMES for word in ("--volume", name)])
    sync(main)
    checked = {}

    def check_new_points():
        for point in group(dr)["points"]:
            if point["number"] not in checked:
                checked[point["number"]] = writer.chain.prefix([contents(dr, name) for name in point["snapshots"]])

    for _ in range(KILLS):
        time.sleep(rng.uniform(0, RPO_S / 4))
        strike(rng, sites, links)
        check_new_points()
    during = len(checked)
    began = time.monotonic()
    for c in sites:
        wait_group(c, seconds=RPO_S + 20, state="replicating", rpo_violated=False)
    recovered_s = time.monotonic() - began
    while len(checked) < POINTS:
        sync(main)
        check_new_points()
    assert writer.is_alive()
    writer.stopping = True
    writer.join()
    sync(main)
    assert writer.chain.prefix([contents(dr, name) for name in VOLUMES]) == writer.count
    assert list(checked.values()) == sorted(checked.values()) and len(set(checked.values())) > len(checked) / 2
    print(f"{KILLS} kills, {writer.count} writes, {len(checked)} points checked ({during} during the kills), "
          f"within the RPO after {recovered_s:.1f} s, peak memory {max(map(peak_memory_mib, sites)):.0f} MiB")
