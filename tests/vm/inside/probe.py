# SPDX-License-Identifier: MIT
"""probe.py FILE: rewrites and checks one block with direct I/O until /run/stop exists.

Each round appends its duration in seconds to /run/probe. A failed or wrong I/O ends the program.
"""
import mmap
import os
import sys
import time

fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT | os.O_DIRECT)
written, found = mmap.mmap(-1, 4096), mmap.mmap(-1, 4096)
with open("/run/probe", "a", buffering=1, encoding="ascii") as log:
    while not os.path.exists("/run/stop"):
        written[:] = os.urandom(4096)
        began = time.monotonic()
        assert os.pwritev(fd, [written], 0) == os.preadv(fd, [found], 0) == 4096 and written[:] == found[:]
        print(f"{time.monotonic() - began:.2f}", file=log)
        time.sleep(0.05)
