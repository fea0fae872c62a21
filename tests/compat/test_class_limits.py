# SPDX-License-Identifier: MIT
"""Service classes beside the programs of 0.5.0."""
import time
from collections.abc import Callable

import pytest
from mixed import NEW, MixedCluster
from sealed_volume import upgraded

from lib.wait import wait_until

pytestmark = pytest.mark.full


def test_a_released_client_obeys_the_limits_of_a_class(cluster_of: Callable[[str], MixedCluster]) -> None:
    create = "class create slow --iops-limit 20 --burst-iops 5000 --min-iops 10".split()
    budget = "pool set pool1 --guarantee-iops 10".split()
    c = cluster_of("0.5.0")
    c.up(mdms=1, sdss=2)
    c.volume("v")
    for line in create, budget, "volume set v --class none".split():
        assert c.attempt(*line, build=NEW).returncode == 1
    upgraded(c)
    for line in create, budget, "volume set v --class slow".split():
        c.ashlar(*line, build=NEW)
    assert c.ashlar("mapping", "show", "v", "sdc1")["iops_limit"] == 20
    with c.opened("v") as disk:
        began = time.monotonic()
        for _ in range(63):
            disk.pread(4096, 0)
        assert time.monotonic() - began >= 2.9  # three pass at once; a slow machine only adds to this
        wait_until("the warning", 60, lambda: disk.pread(4096, 0)
                   and c.ashlar("volume", "show", "v", build=NEW)["guarantee"] == "unsupported")
