# SPDX-License-Identifier: MIT
"""Two live connections of one client take a volume from each other, although the MDM refuses their first tries."""
import ctypes as c
import errno
import os
import pathlib
import subprocess
import sys

from lib.changed_blocks import Options
from lib.env import ROOT, preload

TURNS = 4


def take_turns(library, mdms, guid):
    lib, why = c.CDLL(library), c.create_string_buffer(512)

    def open_volume(connection, name):
        volume = c.c_void_p()
        assert not lib.ash_open(connection, name.encode(), 0, 30000, c.byref(volume), why), why.value
        return volume

    def write(volume):
        return lib.ash_pwrite(volume, bytes(4096), c.c_size_t(4096), c.c_uint64(0), 0)

    connections = [c.c_void_p(), c.c_void_p()]
    for connection in connections:
        assert not lib.ash_connect(c.byref(Options(mdms.encode(), guid.encode())), c.byref(connection), why), why.value
    own = [open_volume(connection, f"own{i}") for i, connection in enumerate(connections)]
    former = open_volume(connections[0], "contested")
    for turn in range(1, TURNS + 1):
        current = open_volume(connections[turn % 2], "contested")
        assert [write(volume) for volume in (current, former, *own)] == [0, -errno.ESHUTDOWN, 0, 0]
        lib.ash_close(former)
        former = current


def test_an_overtaken_connection_takes_the_volume_and_keeps_its_others(cluster):
    for name in ("own0", "own1", "contested"):
        cluster.volume(name, "16MiB")
    arguments = (os.path.join(os.path.dirname(cluster.bin), "sdc", "lib", "libashlar.so"), cluster.env["ASHLAR_MDM"],
                 cluster.ashlar("sdc", "show", "sdc1")["guid"])
    env = {"PYTHONPATH": os.path.join(ROOT, "tests"), "LD_PRELOAD": preload(), "LSAN_OPTIONS": "detect_leaks=0"}
    p = subprocess.run([sys.executable, __file__, *arguments], env=cluster.env | env, capture_output=True, text=True,
                       timeout=120, check=False)
    assert p.returncode == 0, p.stderr
    logs = "".join(pathlib.Path(cluster.data()["nodes"][name]["log"]).read_text() for name in ("mdm1", "mdm2"))
    assert "event=open_overtaken volume=contested" in logs
    assert "event=open_overtaken volume=own" not in logs


if __name__ == "__main__":
    take_turns(*sys.argv[1:])
