# SPDX-License-Identifier: MIT
"""Released clients use a volume while it is sealed and unsealed. Their writes to sealed chunks are small overlays."""
import shutil
import tempfile
from collections.abc import Callable

import pytest
from mixed import NEW, TOP, MixedCluster, run
from sealed_volume import cycle, upgraded

from lib.sealing import mixed

pytestmark = [pytest.mark.full, pytest.mark.parametrize("version", ["0.3.0", "0.4.0", "0.5.0", "0.6.0"])]


def test_released_library(cluster_of: Callable[[str], MixedCluster], version: str) -> None:
    c, data = cluster_of(version), bytearray(mixed(16))
    c.up(mdms=1, sdss=3)
    c.volume("v")
    disk = c.connect("v")
    disk.pwrite(bytes(data), 0)
    if version == "0.3.0":
        assert c.attempt("pool", "set", "pool1", "--compression", "zstd", build=NEW).returncode
    upgraded(c)
    for turn, _ in enumerate(cycle(c, "v")):
        assert disk.pread(len(data), 0) == data
        at = 1536 + (turn << 20)
        data[at:at + 5120] = b"%d" % turn * 5120
        disk.pwrite(bytes(data[at:at + 5120]), at)
    assert disk.pread(len(data), 0) == data


def test_released_module(cluster_of: Callable[[str], MixedCluster], version: str) -> None:
    release = cluster_of(version).release
    module = run("/usr/bin/python3", "-c", "from lib.vm import kmod; print(kmod.module())", cwd=release / "tests",
                 timeout=1800).strip()
    with tempfile.TemporaryDirectory(dir=TOP / "build") as copy:  # the guest may not see the cache directory
        for part in ("deploy", "build/bin"):
            shutil.copytree(release / part, f"{copy}/{part}")
        print(run(TOP / "tests/vm/run", "--timeout", 900, "--", "/usr/bin/python3", "-B",
                  TOP / "tests/compat/sealed_volume.py", copy, shutil.copy(module, copy), timeout=1000))
