# SPDX-License-Identifier: MIT
"""Runs a list of I/Os through libashlar, in a subprocess for the sanitizers."""
import ctypes as c
import json
import os
import subprocess
import sys
import time

from lib.changed_blocks import READ_ONLY, Options
from lib.env import ROOT, preload


def perform(lib, volume, verb, offset, size, *more):
    """Returns the distinct bytes of a read, and otherwise the CPU time in ms."""
    begin, at = time.process_time(), c.c_uint64(offset)
    if verb == "read":
        data = c.create_string_buffer(size)
        assert not lib.ash_pread(volume, data, c.c_size_t(size), at)
        return sorted(set(data.raw))
    if verb == "write":
        assert not lib.ash_pwrite(volume, bytes(more) * size, c.c_size_t(size), at, 0)
    elif verb == "discard":
        assert not lib.ash_discard(volume, at, c.c_uint64(size))
    else:
        assert not lib.ash_write_zeroes(volume, at, c.c_uint64(size), 0)
    return (time.process_time() - begin) * 1000


def call(library, mdms, guid, name, ios):
    lib, cluster, volume, why = c.CDLL(library), c.c_void_p(), c.c_void_p(), c.create_string_buffer(512)
    flags = READ_ONLY if all(io[0] == "read" for io in ios) else 0
    assert not lib.ash_connect(c.byref(Options(mdms.encode(), guid.encode())), c.byref(cluster), why), why.value
    assert not lib.ash_open(cluster, name.encode(), flags, 30000, c.byref(volume), why), why.value
    results = [perform(lib, volume, *io) for io in ios]
    lib.ash_close(volume)
    lib.ash_disconnect(cluster)
    return results


def run_ios(cluster, name, *ios):
    """Each is (read, discard or zero, offset, bytes) or (write, offset, bytes, value). The volume is mapped to sdc1."""
    arguments = (os.path.join(os.path.dirname(cluster.bin), "sdc", "lib", "libashlar.so"), cluster.env["ASHLAR_MDM"],
                 cluster.ashlar("sdc", "show", "sdc1")["guid"], name, ios)
    p = subprocess.run([sys.executable, "-m", __name__, json.dumps(arguments)], cwd=os.path.join(ROOT, "tests"),
                       env=cluster.env | {"LD_PRELOAD": preload(), "LSAN_OPTIONS": "detect_leaks=0"},
                       capture_output=True, text=True, timeout=120, check=False)
    assert p.returncode == 0, p.stderr
    return json.loads(p.stdout)


if __name__ == "__main__":
    print(json.dumps(call(*json.loads(sys.argv[1]))))
