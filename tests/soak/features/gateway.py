# SPDX-License-Identifier: MIT
"""Administers volumes through the ScaleIO API and the console's routes, whose views must equal the model."""
import re
import time

import requests

from engine import Refused, Violation, action, check, setup
from features.volumes import growable, unmapped
from lib.clock import FakeClock
from lib.gateway import Api, ApiError
from model import MIB, Volume

NAME_IN_USE = 99
CAPACITY_PARTS = ("capacityInUse", "unusedCapacity", "unreachableUnusedCapacity", "spareCapacity")


@setup
def join_clock_faults(soak):
    clock = soak.state["clocks"]["gateway"] = FakeClock(soak.dir / "clock-gateway")
    soak.launch_context["gateway"] = clock.active
    restart(soak)


@action(0.3, fault=True)
def restart(soak):
    """Sessions are the cluster's, so they outlast the gateway."""
    soak.cluster.control("kill", "gateway")
    soak.start("gateway")


def send(soak, path, body):
    """Like ScaleIO's clients, logs in again once after 401."""
    for first in (True, False):
        if "api" not in soak.state:
            soak.state["api"] = Api(soak.cluster)
        try:
            return soak.state["api"].call("GET" if body is None else "POST", path, json=body,
                                          headers={"X-Ashlar-Request": "1", "Connection": "close"})
        except ApiError as error:
            if error.status != 401 or not first:
                raise
            del soak.state["api"]
    return None


def call(soak, path, body=None, full=None):
    """Repeats the request while an MDM fault leaves its outcome unknown. `full` is the refusal of a full pool."""
    soak.log(f"  {path} {body or ''}")
    deadline, repeated = time.monotonic() + soak.hang_s, False
    while time.monotonic() < deadline:
        try:
            return send(soak, path, body)
        except requests.RequestException as error:
            raise Violation("hang", f"{path}: {error}") from None
        except ApiError as error:
            if repeated and error.code == NAME_IN_USE:
                return {}
            if full and "full" in soak.faults and re.search(full, error.message):
                raise Refused(error.message) from None
            soak.expect(error.status == 503 and "mdm" in soak.faults, "refusal", f"{path}: {error}")
            repeated = True
    raise Violation("hang", path)


def id_of(soak, kind, name):
    return call(soak, f"/api/types/{kind}/instances/action/queryIdByKey", {"name": name})


def addressable(volumes):
    """The API's names are shorter than the CLI's."""
    return [v for v in volumes if len(v.name) <= 31]


@action(0.7, when=lambda soak: soak.model.has_room() and len(soak.model.select(kind="volume")) < 5)
def create(soak):
    volume = Volume(soak.model.new_name("api"), bytes(2 * MIB))
    call(soak, "/api/types/Volume/instances", {
        "name": volume.name, "storagePoolId": id_of(soak, "StoragePool", "pool1"), "exactSizeInKb": 2048,
        "volumeType": "ThinProvisioned"})
    soak.model.volumes.append(volume)


@action(0.7, when=lambda soak: addressable(soak.model.volumes) and soak.model.has_room())
def snapshot(soak):
    source, name = soak.rng.choice(addressable(soak.model.volumes)), soak.model.new_name("apisnap")
    call(soak, "/api/instances/System/action/snapshotVolumes",
         {"snapshotDefs": [{"volumeId": id_of(soak, "Volume", source.name), "snapshotName": name}]}, full="% full")
    soak.model.volumes.append(source.derive(name, "snapshot"))


@action(0.5, when=lambda soak: addressable(unmapped(soak)))
def rename(soak):
    volume, name = soak.rng.choice(addressable(unmapped(soak))), soak.model.new_name("apiname")
    call(soak, f"/api/instances/Volume::{id_of(soak, 'Volume', volume.name)}/action/setVolumeName", {"newName": name})
    volume.name = name


def resizable(soak):
    return [v for v in addressable(growable(soak)) if not v.disk]


@action(0.5, when=resizable)
def resize_in_console(soak):
    volume = soak.rng.choice(resizable(soak))
    resize = {"volume": int(id_of(soak, "Volume", volume.name), 16), "size": len(volume.data) + MIB}
    call(soak, "/ashlar/mdm", {"admin": {"command": {"volume_set": resize}}})
    volume.data += bytes(MIB)


@action(1)
@check
def views_agree(soak):
    def public(sizes):
        return {name: size for name, size in sizes if not soak.model.is_private(name)}
    expected = {v.name: len(v.data) for v in soak.model.volumes}
    listed = public((v["name"], v["sizeInKb"] * 1024) for v in call(soak, "/api/types/Volume/instances"))
    soak.expect(listed == expected, "state", f"the API's volumes differ: {listed.items() ^ expected.items()}")
    soak.wait_equal("the console's volumes", lambda: public(
        (v["name"], v["size"]) for v in call(soak, "/ashlar/state", {})["map"]["volumes"]), expected, "state")
    stats = call(soak, f"/api/instances/StoragePool::{id_of(soak, 'StoragePool', 'pool1')}/relationships/Statistics")
    parts = [stats[f"{part}InKb"] for part in CAPACITY_PARTS]
    soak.expect(None in parts or sum(parts) == stats["maxCapacityInKb"], "space", f"capacities do not add up: {stats}")
