# SPDX-License-Identifier: MIT
"""A second pool for a dev cluster, and migrations to it."""
import concurrent.futures
import contextlib
import pathlib
import threading

from lib.snapshots import MIB, attached
from lib.wait import wait_until

POOLS = ("pool1", "pool2")


def set_pace(c, *policy):
    for pool in POOLS:
        c.ashlar("pool", "set-rebalance-policy", pool, "--policy", *policy)


def slow_down(c, bandwidth="2MiB"):
    """Limits each device from its next application I/O on, even if the client then stalls."""
    set_pace(c, "dynamic", "--quiet-ms", "3600000", "--bandwidth", bandwidth)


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
    """Needs I/O on the volume, or `reading`. Only I/O after an earlier `slow_down` guarantees a slow start."""
    slow_down(c)
    c.ashlar("volume", "migrate", volume, "--pool", pool)
    wait_until("some progress", 40, lambda: migrations(c)[0]["percent"] > 5)


@contextlib.contextmanager
def reading(disk):
    """Keeps a migration's pace limited: `favor-app` and `dynamic` have no limit on idle devices."""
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


def start_and_pause(c, volume, pool, percent):
    """Pauses the migration of an idle volume after `percent`."""
    slow_down(c, "5MiB")
    with attached(c, volume, "--read-only") as disk, reading(disk):
        c.ashlar("volume", "migrate", volume, "--pool", pool)
        wait_until(f"{percent}% of the data to move", 90, lambda: migrations(c)[0]["percent"] > percent, pause=0.1)
        c.ashlar("volume", "migrate", volume, "--pause")


def wait_moved(c, volume, pool, source):
    wait_until(f"{volume} to be in {pool}", 60, lambda: c.ashlar("volume", "show", volume)["pool"] == pool)
    wait_until(f"{source} to be empty", 60, lambda: c.ashlar("pool", "show", source)["used_bytes"] == 0)


def grow(c, pool, pgs):
    c.ashlar("pool", "set", pool, "--pgs", pgs)
    wait_until("the split", 20, lambda: c.ashlar("pool", "show", pool)["pgs"] == pgs)
