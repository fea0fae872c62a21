# SPDX-License-Identifier: MIT
"""Estimates, compression levels and the parts of the used space, before and after the upgrade from 0.4.0."""
from collections.abc import Callable

import pytest
from mixed import NEW, MixedCluster

from lib.wait import wait_until

pytestmark = pytest.mark.full

ESTIMATE = ("pool", "estimate", "pool1", "--compression", "zstd")
LEVEL = ("pool", "set", "pool1", "--compression-level", "5")


def test_they_wait_for_the_upgrade(cluster_of: Callable[[str], MixedCluster]) -> None:
    def refusal(*command: str) -> str:
        done = c.attempt(*command, build=NEW)
        assert done.returncode == 1, done
        return str(done.stderr)

    def snapshot_bytes() -> int | None:
        return dict(c.ashlar("pool", "show", "pool1", build=NEW))["snapshot_bytes"]
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=2)
    c.volume("v")
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    assert "ashlar system upgrade" in refusal(*ESTIMATE) and "update" in refusal(*LEVEL)
    assert snapshot_bytes() is None

    c.restart("mdm1", NEW)
    assert "ashlar system upgrade" in refusal(*ESTIMATE) and "ashlar system upgrade" in refusal(*LEVEL)
    assert snapshot_bytes() is None
    for name in ("sds1", "sds2"):
        c.restart(name, NEW)
    wait_until("the census", 30, lambda: snapshot_bytes() == 0)

    c.upgrade()
    c.ashlar(*LEVEL, build=NEW)
    assert c.ashlar(*ESTIMATE, build=NEW)["compression_level"] == 5
    assert c.ashlar("pool", "show", "pool1")["name"] == "pool1"
