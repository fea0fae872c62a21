# SPDX-License-Identifier: MIT
"""The controller plugin on a healthy cluster."""
import contextlib
import http.client
import json
import subprocess
import types
import uuid

import pytest

from lib import nvme_tcp
from lib.csi.driver import (MIB, SECRETS, Client, Controller, capability, load, refused, scratch, tree, volume_id,
                            write_credentials)
from lib.csi.relay import Relay
from lib.env import BIN
from lib.ports import free_ports
from lib.wait import wait_until

RWX = capability(mode="MULTI_NODE_MULTI_WRITER")


@pytest.fixture(scope="module", name="nodes")
def fixture_nodes(csi):
    return [csi.add_node(name) for name in "abc"]


def test_calls_are_idempotent_and_leave_nothing(csi, nodes):
    before, node = csi.api.get_system()["volume_count"], nodes[0]
    metadata = {"csi.storage.k8s.io/pvc/name": "data", "csi.storage.k8s.io/pvc/namespace": "shop"}
    volume = csi.create(name="twice", **metadata)
    assert csi.create(name="twice", **metadata) == volume
    assert csi.api.get_volume(volume_id(volume))["labels"]["csi/owner"] == "shop/data"
    csi.api.update_volume(volume_id(volume), name="renamed")
    assert csi.create(name="twice") == volume
    refused("ALREADY_EXISTS", "16777216 bytes", csi.create, 32 * MIB, name="twice")
    refused("ALREADY_EXISTS", "other parameters", csi.create, name="twice", transport="nvme-tcp")
    assert csi.attach(volume, node.id) == csi.attach(volume, node.id)
    refused("ALREADY_EXISTS", "read-write", csi.attach, volume, node.id, readonly=True)
    assert [(m["sdc_id"], m["shared"], m["probe"]) for m in csi.mappings(volume)] == [(node.sdc_id, False, False)]
    assert [csi.expand(volume, size * MIB).capacity_bytes // MIB for size in (20, 20, 18)] == [20, 20, 20]
    refused("FAILED_PRECONDITION", "is mapped", csi.delete, volume)
    snapshot = csi.snapshot(volume, "twice")
    for _ in range(2):
        csi.detach(volume, node.id)
        csi.delete(volume)
    assert csi.snapshot(volume, "twice") == snapshot
    assert [entry.snapshot for entry in csi.ListSnapshots(source_volume_id=volume.volume_id).entries] == [snapshot]
    for _ in range(2):
        csi.DeleteSnapshot(snapshot_id=snapshot.snapshot_id)
    assert csi.api.get_system()["volume_count"] == before
    assert csi.metric('requests_total{method="DeleteVolume",code="FAILED_PRECONDITION"}') == 1
    assert SECRETS["nvme-key"] not in csi.log.read_text()


def test_a_foreign_snapshot_has_a_source_after_its_volume_is_deleted(csi):
    volume = csi.create(name="outlived")
    snapshot = csi.api.snapshot_volume(volume_id(volume), name="foreign")
    handle = f"{volume.volume_id.split('/')[0]}/{snapshot['id']}"
    csi.delete(volume)
    entry, = csi.ListSnapshots(snapshot_id=handle).entries
    source = entry.snapshot.source_volume_id
    assert source and list(csi.ListSnapshots(snapshot_id=handle, source_volume_id=source).entries) == [entry]
    refused("NOT_FOUND", "", csi.ControllerGetVolume, volume_id=source)
    csi.DeleteSnapshot(snapshot_id=handle)


@pytest.mark.full
def test_a_handle_outlasts_a_replacement_and_a_deduplication(csi, tmp_path):
    volume, image = csi.create(MIB, name="deduplicated"), tmp_path / "disk.incomplete"
    name = csi.api.get_volume(volume_id(volume))["name"]
    image.write_bytes(b"d" * MIB)
    csi.cluster.ashlar("volume", "import", name, image, "--replace", "--skip-unreadable")
    csi.cluster.ashlar("volume", "copy", name, "base")
    assert csi.cluster.ashlar("volume", "deduplicate", name, "--like", "base")["saving_bytes"] == MIB
    csi.cluster.ashlar("volume", "delete", "base")
    assert csi.ControllerGetVolume(volume_id=volume.volume_id).volume.capacity_bytes == MIB
    assert csi.api.get_volume(volume_id(volume))["incomplete"]
    csi.delete(volume)


def test_sizes_never_round_down_and_long_names_stay_distinct(csi):
    assert csi.create(100_000_000).capacity_bytes == 96 * MIB
    assert [csi.create(1, capability(kind)).capacity_bytes // MIB for kind in ("block", "", "xfs")] == [1, 16, 300]
    for size, limit, kind in ((100_000_000, 100_000_000, "block"), (MIB, 200 * MIB, "xfs"), (1 << 62, 0, "block")):
        refused("OUT_OF_RANGE", "the limit is", csi.CreateVolume, name="tight", volume_capabilities=[capability(kind)],
                capacity_range={"required_bytes": size, "limit_bytes": limit})
    assert csi.CreateVolume(name="limit", volume_capabilities=[capability()],
                            capacity_range={"limit_bytes": 5 * MIB + 1}).volume.capacity_bytes == 5 * MIB
    assert len({csi.create(name="x" * 127 + end).volume_id for end in "12"}) == 2
    other = Controller(csi.cluster, "--cluster-name", "other")
    assert other.create(name="limit").volume_id not in {entry.volume.volume_id for entry in csi.ListVolumes().entries}


@pytest.mark.parametrize("parameters, text", [
    ({"pool": "gold"}, "pools are: pool1"), ({"protectionDomain": "x"}, "has pd1"),
    ({"Pool": "pool1"}, "did you mean 'pool'"), ({"thick": "yes"}, "true, false"),
    ({"transport": "iscsi"}, "kernel, nvme-tcp"), ({"insecure": "true"}, "only to transport"),
    ({"maxNodes": "9"}, "one of 1, 2"), ({"iopsLimit": "9"}, "from 10 to"), ({"bandwidthLimit": "1.5Mi"}, "whole"),
    ({"purge": "1"}, "true, false"), ({"mkfsOptions": "-L 'a"}, "malformed"), ({"mkfsOptions": "-F /x"}, "no file"),
    ({"iopsLimit": "100", "transport": "nvme-tcp"}, "no rate limits"), ({"using": capability("btrfs")}, "ext4 or xfs"),
    ({"using": capability("ext4", "MULTI_NODE_MULTI_WRITER")}, "volumeMode: Block")])
def test_wrong_parameters_are_explained(csi, parameters, text):
    refused("INVALID_ARGUMENT", text, csi.create, **parameters)


def test_capacity_and_topology(csi):
    kernel, nvme = ({"segments": {f"csi.ashlar.storage/{name}": "true"}} for name in ("kernel", "nvme-tcp"))
    provisioned = sum(volume["size_bytes"] for volume in csi.api.list_volumes())
    wait_until("the pool's usage", 20, lambda: next(csi.api.list_pools())["provisioned_bytes"] == provisioned)
    thin, thick = (csi.GetCapacity(parameters={"thick": value}, accessible_topology=kernel)
                   for value in ("false", "true"))
    assert 0 < thick.maximum_volume_size.value <= thick.available_capacity < thin.maximum_volume_size.value
    assert csi.GetCapacity(accessible_topology=nvme).available_capacity == 0
    refused("RESOURCE_EXHAUSTED", "overprovision", csi.create, 2 * thin.maximum_volume_size.value)
    refused("RESOURCE_EXHAUSTED", "do not fit", csi.create, 2 * thick.maximum_volume_size.value, thick="true")
    csi.delete(csi.create(thin.maximum_volume_size.value))
    refused("RESOURCE_EXHAUSTED", "does not offer the transport kernel", csi.CreateVolume, name="far",
            volume_capabilities=[capability()], accessibility_requirements={"requisite": [nvme]})
    assert [dict(each.segments) for each in csi.create(transport="nvme-tcp").accessible_topology] == [nvme["segments"]]


def test_clones(csi):
    source = csi.create()
    snapshot = csi.snapshot(source)
    assert [csi.create(size * MIB, source=snapshot).capacity_bytes // MIB for size in (1, 40)] == [16, 40]
    count = csi.api.get_system()["volume_count"]
    refused("RESOURCE_EXHAUSTED", "overprovision", csi.create, 1 << 45, source=source)
    assert csi.api.get_system()["volume_count"] == count
    clone = csi.create(name="clone", source=source)
    csi.delete(source)
    assert csi.create(name="clone", source=source) == clone
    refused("NOT_FOUND", "does not exist", csi.create, source=source)
    refused("ALREADY_EXISTS", "another source", csi.create, name="clone", source=snapshot)


def test_a_second_pool_changes_no_class(csi):
    def pool_of(volume):
        return csi.api.get_pool(csi.api.get_volume(volume_id(volume))["pool_id"])["name"]
    snapshot = csi.snapshot(csi.create(name="pooled", pool="pool1"))
    with contextlib.ExitStack() as stack:
        csi.cluster.ashlar("protection-domain", "create", "far")
        stack.callback(csi.cluster.ashlar, "protection-domain", "delete", "far")
        for name, domain, *options in (("another", "pd1"), ("secret", "pd1", "--require-encryption"), ("pool1", "far")):
            csi.cluster.ashlar("pool", "create", name, "--protection-domain", domain, "--pgs", "16", *options)
            stack.callback(csi.cluster.ashlar, "pool", "delete", name, "--protection-domain", domain)
        assert [pool_of(csi.create(**where)) for where in ({}, {"pool": "pool1"}, {"protectionDomain": "pd1"})] == [
            "pool1"] * 3
        for former in ("another", "deleted"):  # as after a migration out of the class's pool
            assert pool_of(csi.create(source=snapshot, pool=former)) == "pool1"
        refused("INVALID_ARGUMENT", "require encryption", csi.create, source=snapshot, pool="secret")
        refused("INVALID_ARGUMENT", "protectionDomain", csi.create, source=snapshot, protectionDomain="far")
        for where in ({"pool": "another"}, {"protectionDomain": "far"}):
            refused("ALREADY_EXISTS", "another pool", csi.create, name="pooled", **where)
        refused("RESOURCE_EXHAUSTED", "another", Controller(csi.cluster, "--default-pool", "another").create)


def test_a_volume_that_is_too_small_for_its_file_system_is_not_confirmed(csi):
    volume, xfs = csi.create(name="small"), capability("xfs")
    refused("ALREADY_EXISTS", "16777216 bytes", csi.create, using=xfs, name="small")
    answers = [csi.ValidateVolumeCapabilities(volume_id=volume.volume_id, volume_capabilities=[each])
               for each in (capability("ext4"), xfs)]
    assert [each.HasField("confirmed") for each in answers] == [True, False] and "300 MiB" in answers[1].message
    assert csi.create(using=xfs, source=volume).capacity_bytes == 300 * MIB


@pytest.mark.parametrize("thick", ["false", "true"])
def test_a_refused_expansion_is_final(csi, thick):
    """The resizer follows a lowered request only after a final error."""
    volume = csi.create(thick=thick)
    refused("OUT_OF_RANGE", "add devices", csi.expand, volume, 1 << 40)
    assert csi.expand(volume, 32 * MIB).capacity_bytes == 32 * MIB
    csi.delete(volume)


@pytest.mark.ci
def test_a_bound_clone_has_room_to_be_attached(csi, nodes):
    def count():
        return csi.api.get_system()["volume_count"]
    source = csi.create(csi.GetCapacity().maximum_volume_size.value * 2 // 5)
    snapshot, size = csi.snapshot(source), source.capacity_bytes
    clone, before = csi.create(size, source=snapshot, name="promised"), count()
    for origin in (snapshot, source):
        refused("RESOURCE_EXHAUSTED", "overprovision", csi.create, size, source=origin)
    refused("RESOURCE_EXHAUSTED", "not attached yet", csi.create, size)
    refused("OUT_OF_RANGE", "not attached yet", csi.expand, source, 2 * size)
    assert count() == before and csi.GetCapacity().maximum_volume_size.value < size
    assert csi.create(size, source=snapshot, name="promised") == clone
    csi.attach(clone, nodes[0].id)
    refused("RESOURCE_EXHAUSTED", "overprovision", csi.create, size, source=snapshot)
    csi.detach(clone, nodes[0].id)
    csi.delete(clone)
    clone = csi.create(size, source=snapshot)
    csi.attach(clone, nodes[0].id, readonly=True)
    csi.delete(csi.create(size))  # a read-only clone needs no room
    csi.detach(clone, nodes[0].id)
    csi.DeleteSnapshot(snapshot_id=snapshot.snapshot_id)
    for volume in (clone, source):
        csi.delete(volume)


def test_a_pools_provisioned_size_is_current(csi):
    """The room for a clone is checked against it."""
    pool = next(csi.api.list_pools())["id"]
    for _ in range(3):
        before = csi.api.get_pool(pool)["provisioned_bytes"]
        csi.create(16 * MIB)
        assert csi.api.get_pool(pool)["provisioned_bytes"] == before + 16 * MIB


@pytest.mark.ci
def test_a_starting_controller_leaves_an_unfinished_volume_alone(csi):
    """It labels the volumes of release 0.4.0, whose clones have no reserved room. Its lock refuses other calls."""
    def then_label(send):
        response = send()
        load("ashlar_csi.controller.sweeper").label_origins(load("ashlar_csi.controller.cluster").Cluster(
            csi.cluster.env["ASHLAR_GATEWAY"], csi.credentials, "kubernetes"))
        labelled.append("csi/origin" in csi.api.get_volume(response.json()["id"])["labels"])
        return response
    labelled = []
    with Relay(csi.cluster) as relay:
        relayed = Controller(csi.cluster, gateways=relay.url)
        relay.on_change = then_label
        source = relayed.create()
        relay.on_change = then_label
        clone = relayed.create(source=source)
        relayed.kill()
    assert labelled == [False, False]
    labels = csi.api.get_volume(volume_id(clone))["labels"]
    assert labels["csi/size"] == str(16 * MIB) and "csi/unfinished" not in labels


@pytest.mark.ci
def test_a_volume_of_an_earlier_release_gets_its_origin(csi):
    volume = csi.create()
    csi.api.update_volume(volume_id(volume), labels={"csi/origin": None})
    csi.kill()
    csi.start()
    origin = wait_until("the label", 30, lambda: csi.api.get_volume(volume_id(volume))["labels"].get("csi/origin"))
    assert volume.volume_id.startswith(f"{origin}/")


def test_a_class_can_bypass_the_undelete_retention(csi, nodes):
    csi.cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    try:
        for purge, retained in (("true", 0), ("false", 3)):
            volume, given = csi.create(purge=purge), {"parameters": {"purge": purge}}
            csi.attach(volume, nodes[0].id)
            csi.DeleteSnapshot(snapshot_id=csi.snapshot(volume, **given).snapshot_id)
            group = csi.CreateVolumeGroupSnapshot(name=purge, source_volume_ids=[volume.volume_id], **given)
            csi.DeleteVolumeGroupSnapshot(group_snapshot_id=group.group_snapshot.group_snapshot_id)
            csi.detach(volume, nodes[0].id)
            csi.delete(volume)
            assert len(list(csi.api.list_deleted_volumes())) == retained
    finally:
        csi.cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "0")


def test_group_snapshots(csi):
    sources = [csi.create().volume_id for _ in range(2)]
    group = csi.CreateVolumeGroupSnapshot(name="g", source_volume_ids=sources).group_snapshot
    assert csi.CreateVolumeGroupSnapshot(name="g", source_volume_ids=sources[::-1]).group_snapshot == group
    refused("ALREADY_EXISTS", "other volumes", csi.CreateVolumeGroupSnapshot, name="g", source_volume_ids=sources[:1])
    assert [(each.source_volume_id, each.group_snapshot_id) for each in group.snapshots] == [
        (source, "") for source in sources]
    fields = {"group_snapshot_id": group.group_snapshot_id, "snapshot_ids": [s.snapshot_id for s in group.snapshots]}
    assert csi.GetVolumeGroupSnapshot(**fields).group_snapshot == group
    csi.create(source=group.snapshots[1])
    refused("INVALID_ARGUMENT", "also has", csi.DeleteVolumeGroupSnapshot,
            **fields | {"snapshot_ids": fields["snapshot_ids"][:1]})
    # Velero imports each member by its handle. The snapshotter deletes only those that name no group.
    member, = csi.ListSnapshots(snapshot_id=fields["snapshot_ids"][0]).entries
    assert not member.snapshot.group_snapshot_id
    csi.DeleteSnapshot(snapshot_id=member.snapshot.snapshot_id)
    assert [len(csi.ListSnapshots(snapshot_id=each).entries) for each in fields["snapshot_ids"]] == [0, 1]
    for _ in range(2):
        csi.DeleteVolumeGroupSnapshot(**fields)
    refused("NOT_FOUND", "does not exist", csi.GetVolumeGroupSnapshot, **fields)


def test_limits_reach_present_and_future_mappings(csi, nodes):
    def limits():
        return [(m["iops_limit"], m["bandwidth_limit_bytes"]) for m in csi.mappings(volume)]
    volume = csi.create(iopsLimit="1k", bandwidthLimit="8Mi")
    csi.attach(volume, nodes[0].id, RWX)
    assert limits() == [(1000, 8 * MIB)]
    csi.ControllerModifyVolume(volume_id=volume.volume_id, mutable_parameters={"iopsLimit": "0"})
    csi.attach(volume, nodes[1].id, RWX)
    assert limits() == [(None, 8 * MIB)] * 2
    refused("INVALID_ARGUMENT", "unknown parameter 'pool'", csi.ControllerModifyVolume, volume_id=volume.volume_id,
            mutable_parameters={"pool": "pool1"})
    document = json.loads(subprocess.check_output([f"{BIN}/ashlar-gateway", "--openapi"]))
    known = document["components"]["schemas"]["MappingCreateRequest"]["properties"]
    parameters = load("ashlar_csi.controller.parameters")
    for name, least in parameters.LIMITS.values():
        assert (known[name]["minimum"], known[name]["maximum"]) == (least, parameters.LIMIT_MAX)


@pytest.mark.parametrize("transport", ["kernel", "nvme-tcp"])
def test_a_single_node_volume_is_never_taken_from_its_node(csi, nodes, transport):
    volume, (a, b, _) = csi.create(transport=transport), nodes
    first = csi.attach(volume, a.id)
    for using in (capability(), RWX):
        refused("FAILED_PRECONDITION", "attached to the node a;", csi.attach, volume, b.id, using)
    csi.detach(volume, b.id)
    assert csi.nodes_of(volume) == [a.id]
    csi.detach(volume, "a")  # the node has lost its kernel client
    assert csi.nodes_of(volume) == []
    assert csi.attach(volume, a.id)["attachment"] != first["attachment"]
    csi.detach(volume, "")
    csi.delete(volume)


@pytest.mark.parametrize("transport", ["kernel", "nvme-tcp"])
def test_live_migration_there_and_back(csi, nodes, transport):
    volume, (a, b, c) = csi.create(using=RWX, transport=transport), nodes
    context = csi.attach(volume, a.id, RWX)
    for arriving, leaving, staying in ((b, b, a), (b, a, b), (a, b, a)):  # the first migration is aborted
        arrival = csi.attach(volume, arriving.id, RWX)
        assert csi.nodes_of(volume) == [a.id, b.id]
        refused("RESOURCE_EXHAUSTED", "maxNodes is 2", csi.attach, volume, c.id, RWX)
        csi.detach(volume, leaving.id)
        context = arrival if staying is arriving else context
        assert csi.attach(volume, staying.id, RWX) == context
        assert csi.nodes_of(volume) == [staying.id]
        if transport == "kernel":
            assert [(m["sdc_id"], m["shared"]) for m in csi.mappings(volume)] == [(staying.sdc_id, False)]


def test_other_users_of_a_volume_are_left_alone(csi, nodes):
    volume, (a, b, _) = csi.create(), nodes
    refused("NOT_FOUND", "ashlar sdc add", csi.attach, volume, f"new/{uuid.uuid4()}")
    refused("NOT_FOUND", "no kernel client", csi.attach, volume, "bare")
    mapping = csi.api.create_mapping(volume_id=volume_id(volume), sdc_id=b.sdc_id)
    refused("FAILED_PRECONDITION", "the SDC b, which this driver did not attach", csi.attach, volume, a.id, RWX)
    csi.detach(volume, "")
    csi.api.delete_mapping(mapping["id"])
    csi.attach(volume, "a/a")  # by the SDC's name
    refused("FAILED_PRECONDITION", "its own GUID", csi.attach, volume, f"twin/{a.guid}")
    refused("FAILED_PRECONDITION", "former kernel client", csi.attach, volume, f"a/{b.guid}")
    csi.detach(volume, f"twin/{a.guid}")
    assert len(csi.mappings(volume)) == 1


def test_handles_of_imported_reused_and_foreign_volumes(csi, nodes):
    volume = csi.create()
    system, number, _ = volume.volume_id.split("/")
    reused, foreign, imported = (types.SimpleNamespace(volume_id=text, volume_context={}) for text in (
        f"{system}/{number}/00000000", f"{uuid.uuid4()}/{number}",
        f"{system}/{csi.cluster.ashlar('volume', 'create', 'old', '--size', '1MiB')['id']}"))
    csi.attach(volume, nodes[0].id)
    refused("NOT_FOUND", "does not exist", csi.attach, reused, nodes[0].id)
    csi.detach(reused, nodes[0].id)
    csi.delete(reused)
    csi.DeleteSnapshot(snapshot_id=volume.volume_id)
    refused("FAILED_PRECONDITION", "another Ashlar cluster", csi.detach, foreign, nodes[0].id)
    refused("FAILED_PRECONDITION", "another Ashlar cluster", csi.delete, foreign)
    csi.attach(imported, nodes[1].id, volume_context={"transport": "nvme-tcp"})
    short = types.SimpleNamespace(volume_id=csi.create().volume_id.rpartition("/")[0], volume_context={})
    csi.attach(short, nodes[0].id)
    listed, token = {}, ""
    while True:
        page = csi.ListVolumes(max_entries=7, starting_token=token)
        listed |= {entry.volume.volume_id: entry.status.published_node_ids for entry in page.entries}
        if not (token := page.next_token):
            break
    assert (listed[volume.volume_id], listed[imported.volume_id]) == ([nodes[0].id], [nodes[1].id])
    assert listed[short.volume_id] == [nodes[0].id]


def test_an_nvme_attachment_has_its_own_name_and_keys(csi):
    def connect(context):
        keys = load("ashlar_csi.attachment").nvme_keys(SECRETS, context["attachment"], "")
        urls = [f"nvme+tcp://{each}/{context['subsystem']}" for each in context["portals"].split(",")]
        wait_until("the publication", 20, lambda: not any(refusals(context)))
        return nvme_tcp.Multipath(urls, context["attachment"], secrets=keys)

    def refusals(context):
        return [portal.refuses(portal.parse(each), context["subsystem"], context["attachment"])
                for each in context["portals"].split(",")]
    portal, volume = load("ashlar_csi.node.portal"), csi.create(transport="nvme-tcp")
    refused("INVALID_ARGUMENT", "controller-publish-secret-name", csi.attach, volume, "n", secrets={})
    old = csi.attach(volume, "n")
    assert "DHHC" not in str(old)
    with connect(old) as host:
        host.write(0, b"a" * 512)
        portals = set(map(portal.parse, old["portals"].split(",")))
        assert len(portals) == 2 and portal.discover(min(portals), old["subsystem"], old["attachment"]) == portals
        csi.detach(volume, "n")
        new = csi.attach(volume, "n")
        with pytest.raises(nvme_tcp.Failed):
            host.write(0, b"b" * 512)
    with connect(new) as host:
        assert host.read(0, 512) == b"a" * 512 and all(refusals(old))
    assert "authenticated" not in csi.attach(csi.create(transport="nvme-tcp", insecure="true"), "n", secrets={})


def test_a_changed_secret_applies_without_a_restart(csi):
    key = (csi.credentials / "api-key").read_text()
    monitor = csi.cluster.ashlar("api-key", "create", "monitor", "--role", "Monitor")["key"]
    for wrong, code, text in (("wrong", "UNAUTHENTICATED", "driver's Secret"), (" ", "FAILED_PRECONDITION", "api-key"),
                              (monitor, "PERMISSION_DENIED", "FrontendConfig")):
        write_credentials(csi.cluster, csi.credentials, wrong)
        refused(code, text, csi.create)
    write_credentials(csi.cluster, csi.credentials, key)
    (csi.credentials / "ca.crt").unlink()
    refused("UNAVAILABLE", "ca.crt", csi.create)
    write_credentials(csi.cluster, csi.credentials, key)
    csi.create()


@pytest.mark.parametrize("arguments, text", [
    (["controller", "--gateways", "127.0.0.1:1", "--credentials", "."], "api-key"),
    (["node", "--node-name", "n", "--state-dir", ".", "--trim-interval", "1d"], "number of seconds"),
    (["node", "--node-name", "n", "--state-dir", ".", "--host-root", "."], "can use no transport"),
    (["node", "--node-name", "n", "--state-dir", ".", "--transports", "iscsi"], "kernel and nvme-tcp")])
def test_a_bad_start_is_explained(tmp_path, arguments, text):
    done = subprocess.run([tree() / "ashlar-csi", *arguments, "--socket", "s"], cwd=tmp_path, capture_output=True,
                          text=True, timeout=120)
    assert done.returncode in (1, 2) and text in done.stderr and "Traceback" not in done.stderr, done.stderr


def test_a_node_without_a_transport_is_healthy_and_waits_for_one(tmp_path):
    port, = free_ports(1)
    directory, log = scratch(), tmp_path / "log"
    with log.open("w") as file, subprocess.Popen(
            [tree() / "ashlar-csi", "node", "--node-name=n", "--state-dir=state", "--host-root=.", "--host-etc=host",
             "--transports=kernel", "--registration-dir=.", "--socket=s", f"--listen=127.0.0.1:{port}"], cwd=directory,
            stderr=file) as plugin:
        try:
            wait_until("the reason", 20, lambda: "not set up" in log.read_text())
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
                connection.request("GET", "/healthz")
                assert connection.getresponse().status == 200 and not list(directory.glob("*-reg.sock"))
            (directory / "host/default").mkdir(parents=True)
            (directory / "host/default/ashlar-sdc").write_text("ASHLAR_SDC_NAME=late\n")
            wait_until("the registration", 30, lambda: list(directory.glob("*-reg.sock")))
            assert Client(f"unix:{directory}/s").NodeGetInfo().node_id == "n/late"
        finally:
            plugin.terminate()
