# SPDX-License-Identifier: MIT
"""One handle in two paired clusters, each with its own Kubernetes cluster."""
import os
import types

import pytest

from lib.csi.driver import MIB, SHAPE, Controller, Pod, capability, refused, volume_id
from lib.csi.host import NEEDS_ROOT, read, write
from lib.replication import pair, sync, wait_group
from lib.wait import wait_until

pytestmark = pytest.mark.ci

DATA, EXT4 = os.urandom(MIB), capability("ext4")


@pytest.fixture(name="sites")
def fixture_sites(make_cluster):
    main, dr = (make_cluster(*SHAPE, "--mdm", "1", "--sdr", "1") for _ in range(2))
    pair(main, dr)
    dr.ashlar("volume", "create", "unrelated", "--size", "1MiB")  # so that the IDs differ
    return Controller(main, "--cluster-name", "east"), Controller(dr, "--cluster-name", "west")


def replicate(csi, volume, group="g"):
    name = csi.api.get_volume(volume_id(volume))["name"]
    csi.cluster.ashlar("replication", "create", group, "--peer", "dr", "--rpo", "1h", "--volume", name)
    sync(csi.cluster, group)
    return name


def listed(csi):
    return {entry.volume.volume_id: entry.status.published_node_ids for entry in csi.ListVolumes().entries}


@NEEDS_ROOT
@pytest.mark.full
def test_a_claim_fails_over_and_back(sites, make_host):
    def file_of(pod):
        return pod.node.path(f"{pod.target}/data")
    east, west = sites
    volume = east.create(using=capability("xfs"))
    home, away = (Pod(csi, make_host(csi, "worker"), volume, capability("xfs")) for csi in sites)
    write(file_of(home.start()), DATA)
    refused("FAILED_PRECONDITION", "no replicated copy", away.attach)
    replicate(east, volume)
    refused("FAILED_PRECONDITION", "target of replication group", away.attach)
    home.stop()
    east.cluster.ashlar("replication", "failover", "g")
    assert read(file_of(away.start()), MIB) == DATA and listed(west) == {volume.volume_id: [away.node.id]}
    away.node.plugin.kill()
    away.node.plugin.start()
    assert away.expand(400 * MIB) == 400 * MIB and away.stats().usage[0].total > 320 * MIB
    write(file_of(away), DATA[::-1])
    restored = Pod(west, away.node, west.create(source=west.snapshot(volume)), away.using).start()
    assert read(file_of(restored), MIB) == DATA[::-1]
    for pod in (restored, away):
        pod.stop()
    assert not list((away.node.root / "state").iterdir()) and not list(west.api.list_mappings())
    west.cluster.ashlar("replication", "failover", "g")
    assert read(file_of(home.start()), MIB) == DATA[::-1] and listed(east) == {volume.volume_id: [home.node.id]}
    refused("FAILED_PRECONDITION", "replication group", west.delete, volume)

    west.cluster.ashlar("replication", "promote", "g", "--force")  # a disaster, with the volume still attached
    write(file_of(away.start()), DATA)
    home.stop()
    wait_group(east.cluster, state="conflict")
    east.cluster.ashlar("replication", "failback", "g", "--force")
    away.stop()
    sync(west.cluster)
    west.cluster.ashlar("replication", "failover", "g")
    assert read(file_of(home.start()), MIB) == DATA
    home.stop()


def test_attachments_stay_in_their_cluster(sites):
    east, west = sites
    volume, nodes = east.create(), [csi.add_node("worker") for csi in sites]
    east.attach(volume, nodes[0].id)
    name = replicate(east, volume)
    copy, = west.api.list_volumes(name=name)
    assert sorted(copy["labels"]) == ["csi/id", "csi/origin", "csi/settings"]
    west.attach(volume, nodes[1].id, readonly=True)
    east.detach(volume, nodes[0].id)
    east.attach(volume, nodes[0].id)
    sync(east.cluster)
    assert west.nodes_of(volume) == [nodes[1].id]
    west.detach(volume, nodes[1].id)
    assert not list(west.api.list_mappings())

    # The labels that release 0.4.0 replicated, with an SDC ID that collides.
    imported = types.SimpleNamespace(volume_id=f"{west.api.get_system()['uuid']}/{copy['id']}", volume_context={})
    west.attach(imported, nodes[1].id, readonly=True)
    assert list(listed(west)) == [imported.volume_id]
    holder, = (key for key in west.api.get_volume(copy["id"])["labels"] if key.startswith("csi/node."))
    west.api.update_volume(copy["id"], labels={"csi/cluster": "east",
                                               holder: f"{nodes[0].id} {nodes[1].sdc_id} exclusive"})
    west.detach(imported, nodes[1].id)
    assert not list(west.api.list_mappings())

    west.cluster.ashlar("replication", "promote", "g", "--force")
    west.attach(volume, nodes[1].id)
    west.detach(volume, nodes[1].id)
    twin = west.api.create_volume(name="twin", pool_id=copy["pool_id"], size_bytes=MIB, labels=copy["labels"])
    refused("FAILED_PRECONDITION", "all copies", west.attach, volume, nodes[1].id)
    west.api.update_volume(twin["id"], labels={"csi/id": "0" * 32})  # as if the ID had been given out twice
    west.cluster.ashlar("replication", "delete", "g")
    refused("FAILED_PRECONDITION", "no replicated copy", west.delete, unprotected := east.create())
    for _ in range(2):
        west.delete(volume)
        west.kill()
        west.start()
    refused("FAILED_PRECONDITION", "no replicated copy", west.delete, unprotected)
    assert sorted(each["name"] for each in west.api.list_volumes()) == ["twin", "unrelated"]


def test_a_role_change_keeps_a_reader_and_ends_the_permission_to_format(sites):
    east, west = sites
    volume, nodes = east.create(), [csi.add_node("worker") for csi in sites]
    east.attach(volume, nodes[0].id, EXT4, readonly=True)
    replicate(east, volume)
    east.cluster.ashlar("replication", "failover", "g")
    assert "hasData" in west.attach(volume, nodes[1].id, EXT4)
    west.detach(volume, nodes[1].id)
    west.ControllerModifyVolume(volume_id=volume.volume_id, mutable_parameters={"iopsLimit": "100"})
    sync(west.cluster)
    wait_until("the labels of the new source", 30,
               lambda: "csi/limits" in east.api.get_volume(volume_id(volume))["labels"])
    assert listed(east) == {volume.volume_id: [nodes[0].id]}
    east.detach(volume, nodes[0].id)
    west.cluster.ashlar("replication", "failover", "g")
    assert "hasData" in east.attach(volume, nodes[0].id, EXT4)


def test_a_stale_original_does_not_hide_its_current_copy(sites):
    east, west = sites
    volume, node = east.create(), east.add_node("worker")
    east.attach(volume, node.id)
    name = replicate(east, volume)
    west.cluster.ashlar("replication", "promote", "g", "--force")
    for each in (west, east):
        each.cluster.ashlar("replication", "delete", "g")
    west.cluster.ashlar("replication", "create", "h", "--peer", "main", "--rpo", "1h", "--volume", f"{name}=current")
    sync(west.cluster, "h")
    west.cluster.ashlar("replication", "failover", "h")
    east.detach(volume, node.id)
    assert not list(east.api.list_mappings())
    refused("FAILED_PRECONDITION", "all copies", east.attach, volume, node.id)
    refused("FAILED_PRECONDITION", "all copies", east.delete, volume)
    east.api.update_volume(volume_id(volume), labels={"csi/id": None, "csi/origin": None})
    east.attach(volume, node.id)
    assert [east.api.get_volume(each["volume_id"])["name"] for each in east.api.list_mappings()] == ["current"]
