# SPDX-License-Identifier: MIT
"""A second pool for a dev cluster, and migrations to it."""
import pathlib
import threading

from lib.snapshots import MIB, attached
from lib.wait import wait_until

POOLS = ("pool1", "pool2")


def set_pace(c, *policy):
    for pool in POOLS:
        c.ashlar("pool", "set-rebalance-policy", pool, "--policy", *policy)


def speed_up(c):
    set_pace(c, "unlimited")


def add_pool(c, *options, device_mib=512):
    """Creates pool2 with one device on each SDS."""
    c.ashlar("pool", "create", "pool2", *options)
    for sds in c.ashlar("sds", "list", "--names")["sds"]:
        path = pathlib.Path(c.dir, f"pool2-{sds}.disk")
        with open(path, "wb") as f:
            f.truncate(device_mib << 20)
        c.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", path)
    speed_up(c)


def migrations(c):
    return c.ashlar("volume", "list-migrations")["migrations"]


def migrate(c, volume, pool):
    c.ashlar("volume", "migrate", volume, "--pool", pool, "--wait", "--timeout", "80", timeout=100)


def start_slowly(c, volume, pool):
    set_pace(c, "favor-app", "--bandwidth", "2MiB")
    c.ashlar("volume", "migrate", volume, "--pool", pool)
    wait_until("some progress", 40, lambda: migrations(c)[0]["percent"] > 5)


def start_and_pause(c, volume, pool, percent):
    """Pauses the migration after `percent`. A reader keeps its pace limited, so that it cannot complete first."""
    def read(disk):
        while not paused.wait(0.02):
            for chunk in range(32):
                disk.pread(4096, chunk * MIB)

    paused = threading.Event()
    set_pace(c, "favor-app", "--bandwidth", "10MiB")
    with attached(c, volume, "--read-only") as disk:
        reader = threading.Thread(target=read, args=(disk,))
        reader.start()
        try:
            c.ashlar("volume", "migrate", volume, "--pool", pool)
            wait_until(f"{percent}% of the data to move", 90, lambda: migrations(c)[0]["percent"] > percent, pause=0.1)
            c.ashlar("volume", "migrate", volume, "--pause")
        finally:
            paused.set()
            reader.join()


def wait_moved(c, volume, pool, source):
    wait_until(f"{volume} to be in {pool}", 60, lambda: c.ashlar("volume", "show", volume)["pool"] == pool)
    wait_until(f"{source} to be empty", 60, lambda: c.ashlar("pool", "show", source)["used_bytes"] == 0)


def grow(c, pool, pgs):
    c.ashlar("pool", "set", pool, "--pgs", pgs)
    wait_until("the split", 20, lambda: c.ashlar("pool", "show", pool)["pgs"] == pgs)
