# SPDX-License-Identifier: MIT
"""A pool that seals takes the data that its figures announce."""
import re

import pytest

from lib.sealing import MIB, create, sealed, shown, start, wait_unsealed
from lib.snapshots import assert_contents
from lib.wait import wait_until

pytestmark = pytest.mark.ci

SMALL = ("--pgs", 64, "--device-size", "256MiB")


def test_the_free_space_can_be_written_during_an_unsealing(make_cluster):
    c = start(make_cluster, *SMALL, "--spare", 34, code=("--compression", "zstd"), sds=3, replicas=2)
    data = sealed(c, "v", b"v" * (198 * MIB))
    with c.turnstile("seal") as turnstile:
        c.ashlar("pool", "set", "pool1", "--compression", "off")
        turnstile.admit(16)
        pool = c.fresh("pool", "show", "pool1")
        assert abs(pool["usable_bytes"] - pool["free_bytes"] - len(data)) <= 4 * MIB
        more = create(c, "w", b"w" * (28 * MIB))
        assert shown(c)["sealing"] != "off"
    wait_unsealed(c)
    assert_contents(c, {"v": data, "w": more})


def test_a_code_is_announced_with_the_spare_that_it_needs(make_cluster):
    c = make_cluster("--mdm", 1, "--sds", 3, *SMALL, "--spare", "auto")
    create(c, "v", b"v" * MIB)
    wait_until("the advised spare", 30, lambda: shown(c)["spare_percent"] == 34)
    mirrored = shown(c)["usable_bytes"]
    estimate = c.ashlar("pool", "estimate", "pool1", "--erasure-code", "2+1")
    assert estimate["predicted_fits_bytes"] < estimate["current_fits_bytes"] == shown(c)["fits_bytes"] == mirrored
    assert estimate["predicted_spare_percent"] == 50

    note = c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1")["note"]
    announced = float(re.search(r"([\d.]+) MiB of incompressible data fit with 50% spare", note)[1]) * MIB
    wait_until("the larger spare", 30, lambda: shown(c)["spare_percent"] == 50)
    for fits in (announced, estimate["predicted_fits_bytes"], shown(c)["fits_bytes"]):
        assert abs(fits - shown(c)["usable_bytes"] * 4 / 3) < 2 * MIB
