# SPDX-License-Identifier: MIT
"""In the guest: a block device stays in use while its pool grows and its volume migrates."""
import concurrent.futures
import mmap
import os
import sys
import threading

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import ashlar  # noqa: E402

CHUNKS = 16
BLOCK = 4096


def write_and_verify(dev, stop):
    """Each round checks the previous round's block in every chunk, and replaces it. Returns the rounds."""
    fd, block, rounds = os.open(dev, os.O_RDWR | os.O_DIRECT), mmap.mmap(-1, BLOCK), 0
    while not stop.is_set():
        for chunk in range(CHUNKS):
            os.preadv(fd, [block], chunk << 20)
            assert block[:] == bytes([rounds % 256]) * BLOCK, f"chunk {chunk} in round {rounds}"
            block[:] = bytes([(rounds + 1) % 256]) * BLOCK
            os.pwritev(fd, [block], chunk << 20)
        os.fsync(fd)
        rounds += 1
        stop.wait(0.1)
    os.close(fd)
    return rounds


class Migration(client.Case):
    cluster_options = ("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "512MiB")

    def test_growth_and_migration_under_load(self):
        ashlar("pool", "create", "pool2", "--pgs", "32")
        for sds in ("sds1", "sds2"):
            with open(f"/tmp/{sds}.disk", "wb") as f:
                f.truncate(512 << 20)
            ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", f"/tmp/{sds}.disk")
        for pool in ("pool1", "pool2"):
            ashlar("pool", "set-rebalance-policy", pool, "--policy", "unlimited")
        client.create("v", f"{CHUNKS}MiB")
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            load = threads.submit(write_and_verify, client.attach("v"), stop)
            try:
                ashlar("snapshot", "create", "s", "--volume", "v")
                ashlar("volume", "migrate", "v", "--pool", "pool2", "--wait", "--timeout", "120")
                ashlar("pool", "set", "pool2", "--pgs", "64")
                ashlar("volume", "migrate", "v", "--pool", "pool1", "--wait", "--timeout", "120")
                stop.wait(2)
            finally:
                stop.set()
            self.assertGreater(load.result(), 2)
        self.assertEqual(client.ashlar_json("pool", "show", "pool2")["pgs"], 64)
        client.detach("v")


if __name__ == "__main__":
    client.main()
