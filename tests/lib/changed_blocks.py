# SPDX-License-Identifier: MIT
"""Calls libashlar's ash_changed_blocks() as a backup program would, in a subprocess for the sanitizers."""
import ctypes as c
import json
import os
import subprocess
import sys

from lib.env import BIN, ROOT, preload

KINDS = ("unchanged", "data", "zero")
READ_ONLY = 1


class Options(c.Structure):
    _fields_ = [*((name, c.c_char_p) for name in ("mdms", "guid", "sdc_name", "state_dir")), ("rest", c.c_uint32 * 8)]


class Change(c.Structure):
    _fields_ = [("bytes", c.c_uint64), ("kind", c.c_int)]


def call(mdms, guid, size, *names):
    lib = c.CDLL(os.path.join(os.path.dirname(BIN), "sdc", "lib", "libashlar.so"))
    cluster, volumes, why = c.c_void_p(), [c.c_void_p() for _ in names], c.create_string_buffer(512)
    changes, count = c.POINTER(Change)(), c.c_size_t()
    assert not lib.ash_connect(c.byref(Options(mdms.encode(), guid.encode())), c.byref(cluster), why), why.value
    for name, volume in zip(names, volumes):
        assert not lib.ash_open(cluster, name.encode(), READ_ONLY, 30000, c.byref(volume), why), why.value
    assert not lib.ash_changed_blocks(*volumes, c.c_uint64(0), c.c_uint64(int(size)), c.byref(changes), c.byref(count))
    for volume in volumes:
        lib.ash_close(volume)
    lib.ash_disconnect(cluster)
    return [(KINDS[change.kind], change.bytes) for change in changes[:count.value]]


def changed_blocks(cluster, name, base):
    """[kind, bytes] for the whole volume."""
    for each in (name, base):
        cluster.ashlar("volume", "map", each, "sdc1", "--read-only")
    arguments = (cluster.env["ASHLAR_MDM"], cluster.ashlar("sdc", "show", "sdc1")["guid"],
                 str(cluster.ashlar("volume", "show", name)["size_bytes"]), name, base)
    output = subprocess.check_output([sys.executable, "-m", __name__, *arguments],
                                     cwd=os.path.join(ROOT, "tests"), timeout=120,
                                     env=cluster.env | {"LD_PRELOAD": preload(), "LSAN_OPTIONS": "detect_leaks=0"})
    for each in (name, base):
        cluster.ashlar("volume", "unmap", each, "sdc1")
    return json.loads(output)


if __name__ == "__main__":
    print(json.dumps(call(*sys.argv[1:])))
