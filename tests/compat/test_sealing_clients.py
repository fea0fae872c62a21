# SPDX-License-Identifier: MIT
"""The clients of 0.3.0 use a volume while it is sealed and unsealed."""
from collections.abc import Callable, Iterator

import pytest
from mixed import NEW, MixedCluster, wait_until

from lib.sealing import mixed

pytestmark = pytest.mark.full


def upgraded(c: MixedCluster) -> None:
    for name in c.nodes:
        c.restart(name, NEW)
    c.upgrade()


def cycle(c: MixedCluster, name: str) -> Iterator[str]:
    """Yields while the volume is being sealed, is sealed, lacks a server, is being unsealed and is unsealed."""
    def status() -> dict:
        return c.ashlar("volume", "show", name, build=NEW)
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--compression", "zstd", "--seal-after", "1s", build=NEW)
    yield "sealing"
    wait_until("the volume to be sealed", 120, lambda: (s := status()).get("sealed_bytes") and not s["hot_bytes"])
    yield "sealed"
    c.control("kill", "sds1")
    yield "degraded"
    c.start("sds1")
    c.ashlar("pool", "set", "pool1", "--erasure-code", "off", "--compression", "off", "--force", build=NEW)
    yield "unsealing"
    wait_until("the volume to be unsealed", 120, lambda: not status().get("sealed_bytes"))
    yield "unsealed"


def test_released_library(cluster_of: Callable[[str], MixedCluster]) -> None:
    c, data = cluster_of("0.3.0"), bytearray(mixed(16))
    c.up(mdms=1, sdss=3)
    c.volume("v")
    disk = c.connect("v")
    disk.pwrite(bytes(data), 0)
    assert c.attempt("pool", "set", "pool1", "--compression", "zstd", build=NEW).returncode
    upgraded(c)
    for turn, _ in enumerate(cycle(c, "v")):
        assert disk.pread(len(data), 0) == data
        at = 1536 + (turn << 20)
        data[at:at + 5120] = b"%d" % turn * 5120
        disk.pwrite(bytes(data[at:at + 5120]), at)
    assert disk.pread(len(data), 0) == data
