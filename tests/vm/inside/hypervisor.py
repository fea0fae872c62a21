# SPDX-License-Identifier: MIT
"""In the guest: many volumes of a real cluster share the module's workers and connections."""
import concurrent.futures
import glob
import mmap
import os
import random
import sys

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import run, wait_until  # noqa: E402

VOLUMES = 200
WORKERS = 2
SERVERS = 2
BLOCK, CHUNK = 4096, 1 << 20


def verify(dev, chunks=2):
    """Writes, flushes and reads back one block in each chunk."""
    fd = os.open(dev, os.O_RDWR | os.O_DIRECT)
    written, found = mmap.mmap(-1, BLOCK), mmap.mmap(-1, BLOCK)
    for chunk in range(chunks):
        written[:] = random.randbytes(BLOCK)
        os.pwritev(fd, [written], chunk * CHUNK)
        os.preadv(fd, [found], chunk * CHUNK)
        assert found[:] == written[:], dev
    os.fsync(fd)
    os.close(fd)


def kernel_threads():
    """All but the kernel's own pool, which grows and shrinks."""
    names = run("ps", "--ppid", "2", "-o", "comm=").split()
    return sorted(name for name in names if not name.startswith("kworker/"))


def paths():
    header, *rows = run(f"{client.BIN}/ashlar-sdc", "paths").splitlines()
    return [dict(zip(header.lower().split(), row.split(maxsplit=8))) for row in rows]


def kernel_connections():
    """Established TCP sockets that belong to no process."""
    return sum("users:" not in line for line in run("ss", "-Htnp", "state", "established").splitlines())


class Hypervisor(client.Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = client.Cluster("--mdm", "1", "--sds", str(SERVERS))
        run("modprobe", "libcrc32c")
        run("insmod", client.MODULE, f"workers={WORKERS}")
        cls.agent = client.Agent()

    def test_many_volumes(self):
        threads = kernel_threads()
        self.assertEqual(sum(name.startswith("ashlar") for name in threads), WORKERS)

        def add(number):
            client.create(f"v{number}", "2MiB")
            client.ashlar("volume", "map", "--volume", f"v{number}", "--sdc", "sdc1")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(add, range(VOLUMES)))
        wait_until("all devices", 60, lambda: len(glob.glob("/dev/ashlar[0-9]*")) == VOLUMES)
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            list(pool.map(verify, glob.glob("/dev/ashlar[0-9]*")))
        self.assertEqual(kernel_threads(), threads)
        wait_until("path probes to end", 10, lambda: kernel_connections() == WORKERS * SERVERS)
        self.assertEqual(sum(path["active"] == "yes" for path in paths()), WORKERS * SERVERS)
        self.assertGreaterEqual(sum(int(path["sent_bytes"]) for path in paths()), VOLUMES * 2 * BLOCK)
        self.assertEqual(len(os.listdir("/sys/block/ashlar0/mq")), min(os.cpu_count(), 4))


if __name__ == "__main__":
    client.main()
