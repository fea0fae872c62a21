# SPDX-License-Identifier: MIT
"""Shards travel between the reactors of real SDSs, on authenticated connections."""
import pathlib

import pytest

from lib import sealing
from lib.sealing import MakeCluster, mixed, noise, sealed, start


@pytest.mark.ci
def test_every_reactor_of_a_secure_cluster_serves_shards(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--secure", "--devices", 2, "--reactors", 2, sds=3, replicas=2,
              code=("--erasure-code", "2+1", "--compression", "zstd"))
    assert sorted(d["reactor"] for d in c.ashlar("device", "list")["devices"]) == [0, 0, 0, 1, 1, 1]
    data = sealed(c, "v", mixed(16) + noise(8))
    nodes = c.data()["nodes"]
    with sealing.reader(c, "v") as read:
        assert read() == data
        c.control("stop", "sds1")
        assert read() == data
        c.control("start", "sds1")
        c.wait_in_sync()
        c.control("pause", "sds2")
        assert read() == data
        c.control("resume", "sds2")
    for name in "sds1", "sds2", "sds3":
        c.control("stop", name)
        assert pathlib.Path(nodes[name]["log"]).read_text(encoding="utf-8").rstrip().endswith("event=ended")
