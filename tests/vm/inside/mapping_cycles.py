# SPDX-License-Identifier: MIT
"""In a guest booted with slab_nomerge: mapping and unmapping volumes leaves nothing in the kernel's memory."""
import fcntl
import glob
import sys
import unittest

sys.dont_write_bytecode = True

import ctl  # noqa: E402
import wire  # noqa: E402
from lib.wait import wait_in_guest as wait_until  # noqa: E402
from server import CHUNK  # noqa: E402

CYCLES = 200
CACHES = ("kernfs_node_cache", "kmalloc-512", "kmalloc-1k")  # sysfs directories, and hardware queues


def objects(cache):
    """Shrinking first returns the free objects that CPUs hold, which would count as used."""
    with open(f"/sys/kernel/slab/{cache}/shrink", "w", encoding="ascii") as f:
        f.write("1")
    return int(wire.first_line(f"/sys/kernel/slab/{cache}/objects").split()[0])


class Cycles(wire.Module):
    def cycle(self, count):
        for _ in range(count):
            fcntl.ioctl(self.ctl, ctl.MAP, bytearray(ctl.volume(size=8 * CHUNK, flags=2)))
            ctl.tell(self.ctl, ctl.UNMAP, ctl.UNMAP_F, 1, 1, 0)

    def test_nothing_stays_of_unmapped_volumes(self):
        self.map()
        self.assertGreaterEqual(len(glob.glob("/sys/block/ashlar0/mq/*")), 2)
        ctl.tell(self.ctl, ctl.UNMAP, ctl.UNMAP_F, 1, 1, 0)
        self.cycle(10)
        before = {cache: objects(cache) for cache in CACHES}
        self.cycle(CYCLES)

        def is_freed():
            """The kernel frees queues after a grace period. A leak is at least one object per cycle."""
            growth = {cache: objects(cache) - before[cache] for cache in CACHES}
            print(growth)
            return max(growth.values()) < CYCLES / 2
        wait_until("the queues to be freed", 10, is_freed)


if __name__ == "__main__":
    unittest.main()
