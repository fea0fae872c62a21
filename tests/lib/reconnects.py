# SPDX-License-Identifier: MIT
"""Connects and disconnects through libashlar many times, in a subprocess whose heap is counted."""
import ctypes as c
import json
import os
import pathlib
import subprocess
import sys

from lib.changed_blocks import Options
from lib.env import BIN, ROOT, preload
from lib.heap import counting_environment, heap_of
from lib.wait import wait_until


def has_saved_mdms(state_dir: str) -> bool:
    """The first connection that lasts saves them in a third thread, whose stack and TLS table glibc then caches."""
    return os.path.exists(os.path.join(state_dir, "mdms")) and len(os.listdir("/proc/self/task")) <= 2


def growth(state_dir: str, volume_name: str, count: int) -> list[int]:
    lib = c.CDLL(os.path.join(os.path.dirname(BIN), "sdc", "lib", "libashlar.so"))
    cluster, volume, why = c.c_void_p(), c.c_void_p(), c.create_string_buffer(512)
    options, heaps = Options(state_dir=state_dir.encode()), []
    for _ in range(2):  # the first round initializes the libraries
        for _ in range(count):
            assert not lib.ash_connect(c.byref(options), c.byref(cluster), why), why.value
            assert not lib.ash_open(cluster, volume_name.encode(), 0, 30000, c.byref(volume), why), why.value
            assert not lib.ash_pwrite(volume, bytes(4096), c.c_size_t(4096), c.c_uint64(0), 0)
            wait_until("the saved addresses", 30, lambda: has_saved_mdms(state_dir))
            lib.ash_close(volume)
            lib.ash_disconnect(cluster)
        heaps.append(heap_of(os.environ["ASHLAR_HEAP_DIR"], os.getpid()))
    return [after - before for before, after in zip(*heaps)]


def heap_growth(cluster, volume: str, count: int) -> list[int]:
    """The bytes and blocks that so many connections leave behind. The volume is mapped to sdc1."""
    env = cluster.env | counting_environment(pathlib.Path(cluster.logs, "heap")) | {"LSAN_OPTIONS": "detect_leaks=0"}
    env["LD_PRELOAD"] = preload(env["LD_PRELOAD"])
    output = subprocess.check_output([sys.executable, "-m", __name__, cluster.logs, volume, str(count)], timeout=300,
                                     cwd=os.path.join(ROOT, "tests"), env=env)
    return json.loads(output)


if __name__ == "__main__":
    print(json.dumps(growth(sys.argv[1], sys.argv[2], int(sys.argv[3]))))
