# SPDX-License-Identifier: MIT
"""Caches through the native API."""
import os

import pytest

from lib.cluster import DevCluster
from lib.native_api import Native, problem
from lib.native_storage import MIB, TINY, disk, path_of, succeeds, wait_until_is
from lib.wait import wait_until

pytestmark = pytest.mark.ci
FIRST_TABLE = MIB + 4096


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("api") / "cluster", *TINY, "--sds", "2", "--devices", "2", "--gateway")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


def add(api, path, **more):
    device = api.named("/devices", "sds1-d1")
    return api.post("/caches", sds_id=device["sds_id"], path=path, mode="write-back", device_ids=[device["id"]], **more)


def test_the_life_of_a_cache(cluster, api):
    cache = add(api, disk(cluster, "ssd", 64 * MIB), shares=2)
    path, other = f"/caches/{cache['id']}", api.named("/devices", "sds1-d2")["id"]
    succeeds(api, cache)
    succeeds(api, api.post(f"{path}/actions/attach", device_ids=[other]))
    succeeds(api, api.patch(path, mode="read"))
    wait_until("its counters", 30, lambda: api.get(f"/devices/{other}")["cache_statistics"])
    assert api.get(path)["statistics"]["capacity_bytes"]
    shown, = api.all("/caches", sds_id=cache["sds_id"])
    assert (shown["mode"], shown["state"], len(shown["device_ids"])) == ("read", "active", 2)
    assert shown["size_bytes"] == cluster.ashlar("cache", "list")["caches"][0]["size_bytes"]
    assert problem(api.patch, path, mode=None) == ("invalid", "mode")
    assert problem(api.post, f"{path}/actions/abandon", device_ids=[other]) == ("wrong_state", None)
    succeeds(api, api.post(f"{path}/actions/detach", device_ids=[other]))
    assert api.get(f"/devices/{other}")["cache_id"] is None
    succeeds(api, api.delete(path))
    assert not api.all("/caches")


def test_a_cache_that_cannot_be_formatted(cluster, api):
    device = api.named("/devices", "sds1-d1")
    for mode in "read", "write-back":
        assert "No such file" in api.why_not_added("/caches", sds_id=device["sds_id"], path=f"{cluster.dir}/missing",
                                                   mode=mode, device_ids=[device["id"]])
        assert not api.all("/caches")
        wait_until_is(api, "/status", health="ok")


def test_the_ram_cache(api):
    path = path_of(api, "/sdss", "sds2")
    assert problem(api.patch, path, ram_cache_bytes=MIB) == ("invalid", "ram_cache_bytes")
    assert api.patch(path, ram_cache_bytes=32 * MIB)["ram_cache_bytes"] == 32 * MIB
    wait_until_is(api, path, ram_cache_state="active")
    assert api.get(path)["ram_cache_statistics"]["capacity_bytes"]
    assert api.patch(path, ram_cache_bytes=0)["ram_cache_state"] is None


@pytest.mark.full
def test_an_ssd_that_is_damaged_moved_and_lost(cluster, api):
    def restart_after(mishap):
        cluster.control("kill", "sds1")
        wait_until_is(api, device, state="down")
        mishap()
        cluster.control("start", "sds1")
        wait_until_is(api, device, state="failed", cache_state="failed")

    def damage():
        with open(ssd, "r+b") as file:
            os.pwrite(file.fileno(), b"damaged!" * 512, FIRST_TABLE)

    ssd, device = disk(cluster, "ssd2", 64 * MIB), path_of(api, "/devices", "sds1-d1")
    cache = add(api, ssd)
    path = f"/caches/{cache['id']}"
    succeeds(api, cache)
    assert problem(api.post, f"{path}/actions/remove-lost") == ("wrong_state", None)
    restart_after(damage)
    succeeds(api, api.post(f"{path}/actions/abandon", device_ids=cache["device_ids"]))
    restart_after(lambda: os.rename(ssd, ssd + ".away"))
    succeeds(api, api.patch(path, path=ssd + ".away"))
    restart_after(lambda: os.rename(ssd + ".away", ssd + ".third"))
    cluster.ashlar("cache", "set", "--sds", "sds1", "--id", cache["id"], "--new-path", ssd + ".third", "--wait")
    restart_after(lambda: os.unlink(ssd + ".third"))
    assert problem(api.delete, path) == ("in_use", None)
    outcome = api.post(f"{path}/actions/remove-lost")
    succeeds(api, outcome)
    removed, = outcome["removed_devices"]
    succeeds(api, api.post("/devices", **removed))
    assert api.named("/devices", "sds1-d1")["state"] == "up"
