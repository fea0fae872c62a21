# SPDX-License-Identifier: MIT
"""A second pool for a dev cluster, and migrations to it."""
import concurrent.futures
import contextlib
import pathlib
import threading

from lib.snapshots import MIB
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


def start_partly(c, volume, pool, percent=5):
    """Returns the turnstile that has stopped the migration after `percent`."""
    turnstile = c.turnstile("migration")
    steps = max(4, (c.allocated(volume) or 0) // (4 * MIB))  # a 64th of what two replicas need
    c.ashlar("volume", "migrate", volume, "--pool", pool)
    turnstile.admit_until(f"{percent}% of the data to move", lambda: migrations(c)[0]["percent"] > percent, steps)
    return turnstile


def start_and_pause(c, volume, pool, percent):
    with start_partly(c, volume, pool, percent):
        c.ashlar("volume", "migrate", volume, "--pause")


@contextlib.contextmanager
def reading(disk):
    """Keeps a policy's limit in force: `favor-app` and `dynamic` have no limit on idle devices."""
    def read_once():
        for offset in range(0, min(disk.get_size(), 32 * MIB), MIB):
            disk.pread(4096, offset)

    def read():
        while not done.wait(0.02):
            read_once()

    read_once()  # before the caller starts the work
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reader = pool.submit(read)
        try:
            yield
        finally:
            done.set()
            reader.result()


def wait_moved(c, volume, pool, source):
    wait_until(f"{volume} to be in {pool}", 60, lambda: c.ashlar("volume", "show", volume)["pool"] == pool)
    wait_until(f"{source} to be empty", 60, lambda: c.ashlar("pool", "show", source)["used_bytes"] == 0)


def grow(c, pool, pgs):
    c.ashlar("pool", "set", pool, "--pgs", pgs)
    wait_until("the split", 20, lambda: c.ashlar("pool", "show", pool)["pgs"] == pgs)
