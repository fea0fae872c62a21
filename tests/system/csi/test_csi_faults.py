# SPDX-License-Identifier: MIT
"""The driver on an unhealthy cluster, and interrupted."""
import concurrent.futures
import contextlib
import errno
import json
import os
import pathlib
import re
import shutil
import signal
import threading
import types

import pytest

from lib.csi.driver import MIB, RETRIED, SHAPE, Controller, Pod, Refused, capability, refused, retried, volume_id
from lib.csi.host import NEEDS_ROOT, read, write
from lib.csi.relay import Relay
from lib.wait import wait_until

DATA = os.urandom(8 * MIB)


@pytest.fixture(name="relayed")
def fixture_relayed(make_cluster):
    cluster = make_cluster(*SHAPE)
    with Relay(cluster) as relay:
        yield Controller(cluster, gateways=relay.url), relay


@NEEDS_ROOT
@pytest.mark.ci
def test_a_node_is_cut_off_together_with_its_sds(make_cluster, make_host):
    cluster = make_cluster(*SHAPE)
    csi = Controller(cluster)
    volume = csi.create()
    old, new = (Pod(csi, make_host(csi, name), volume, capability()) for name in "ab")
    write(old.node.path(old.start().target), DATA)
    cluster.control("pause", "sds1")
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        client = old.node.client_pid(volume)
        os.kill(client, signal.SIGSTOP)
        try:
            late = pool.submit(write, old.node.path(old.target), bytes(len(DATA)))
            refused("FAILED_PRECONDITION", "out-of-service", new.attach)
            for _ in range(2):
                retried(old.detach)
            wait_until("the fence to end without sds1", 30, lambda: "UNMAP_PENDING" not in str(cluster.status()))
            assert read(new.node.path(new.start().target), len(DATA)) == DATA
            write(new.node.path(new.target), DATA[::-1])
        finally:
            cluster.control("resume", "sds1")
            os.kill(client, signal.SIGCONT)
        assert late.exception(120).errno == errno.EIO
    cluster.wait_in_sync()
    assert read(new.node.path(new.target), len(DATA)) == DATA[::-1]
    cluster.control("kill", "sds2")  # now the SDS that missed the fence has the only copy of some chunks
    assert read(new.node.path(new.target), len(DATA)) == DATA[::-1]
    new.stop()
    old.stop()


@NEEDS_ROOT
@pytest.mark.ci
def test_the_controller_dies_while_restoring_into_a_larger_claim(relayed, make_host):
    csi, relay = relayed
    host, xfs = make_host(csi, "a"), capability("xfs")
    source = Pod(csi, host, csi.create(using=xfs), xfs).start()
    write(host.path(f"{source.target}/data"), DATA)
    snapshot = csi.snapshot(source.volume)
    relay.on_change = lambda send: send() and csi.kill()
    refused("UNAVAILABLE", "", csi.create, 900 * MIB, xfs, "restored", snapshot)
    assert [volume["size_bytes"] for volume in csi.api.list_volumes(type="clone")] == [300 * MIB]
    csi.start()
    restored = Pod(csi, host, csi.create(900 * MIB, xfs, "restored", snapshot), xfs).start()
    assert int(host.run("df", "--output=size", "-BM", restored.target).stdout.split()[1][:-1]) > 800
    assert read(host.path(f"{restored.target}/data"), len(DATA)) == DATA
    assert csi.api.get_system()["volume_count"] == 3


@pytest.mark.ci
def test_a_delayed_change_cannot_undo_a_later_one(relayed):
    def delayed(call, *args):
        """The change does not reach the gateway before the call's deadline."""
        def hold(send):
            held.append(send)
            released.wait(120)
        held, released, relay.on_change = [], threading.Event(), hold
        while not held:
            with pytest.raises(Refused):
                call(*args, timeout=2)
        released.set()
        return held[0]
    csi, relay = relayed
    volume, node = csi.create(), csi.add_node("a")
    csi.attach(volume, node.id)
    unmap = delayed(csi.detach, volume, node.id)
    context = retried(csi.attach, volume, node.id)
    assert unmap().json()["code"] == "idempotency_key_reused"
    assert [mapping["id"] for mapping in csi.mappings(volume)] == [context["attachment"]]


@pytest.mark.ci
def test_a_detachment_succeeds_although_no_poll_of_its_fence_is_answered(relayed):
    def hold_polls(body: bytes) -> bytes:
        if re.search(rb'"kind": ?"fence"', body):
            detached.wait(120)
        return body
    csi, relay = relayed
    volume, node, detached = csi.create(), csi.add_node("a"), threading.Event()
    csi.attach(volume, node.id)
    relay.edit = hold_polls
    try:
        csi.detach(volume, node.id)
    finally:
        detached.set()
    assert not csi.mappings(volume) and csi.metric("unconfirmed_fences_total") == 1


@pytest.mark.ci
@pytest.mark.parametrize("usage", [b"0", pytest.param(b"null", marks=pytest.mark.full)], ids=["lagging", "unknown"])
def test_only_a_blank_volume_counts_as_empty(relayed, usage):
    def empty(volume):
        first, repeated = ("hasData" not in csi.attach(volume, node.id, ext4) for _ in range(2))
        csi.detach(volume, node.id)
        assert first == repeated
        return first
    csi, relay = relayed
    relay.edit = lambda body: re.sub(rb'("allocated_bytes": ?)\d+', rb"\g<1>" + usage, body)
    node, ext4 = csi.add_node("a"), capability("ext4")
    new, mapped, reverted = (csi.create() for _ in range(3))
    assert [empty(new), empty(new)] == [True, False]
    imported = csi.api.create_volume(name="imported", pool_id=next(csi.api.list_pools())["id"], size_bytes=16 * MIB)
    assert empty(types.SimpleNamespace(volume_id=f"{csi.api.get_system()['uuid']}/{imported['id']}", volume_context={}))
    csi.api.wait(csi.api.delete_mapping(csi.api.create_mapping(volume_id=volume_id(mapped), sdc_id=node.sdc_id)["id"]))
    clone = csi.create(source=reverted)
    assert not empty(clone)
    csi.api.revert_volume(volume_id(reverted), source_id=volume_id(clone))
    assert not empty(mapped) and not empty(reverted)
    relay.edit = lambda body: body.replace(b'"blank"', b'"other"')  # a gateway of release 0.4.0
    new = csi.create()
    assert [empty(new), empty(new)] == [True, False]


@pytest.mark.full
def test_the_mdms_pause_during_each_call(relayed):
    def paused(call, *args, **how):
        def pause(send):
            csi.cluster.control("pause", "mdm")
            stopped.set()
            return send()
        stopped, relay.on_change = threading.Event(), pause
        with pytest.raises(Refused):
            call(*args, timeout=3, **how)
        assert stopped.wait(120)
        assert csi.Probe().ready.value and csi.get("/healthz") == "ok\n"

        def lock_is_free():
            with pytest.raises(Refused) as failure:
                call(*args, timeout=2, **how)
            return failure.value.code == "UNAVAILABLE"
        wait_until("the lock", 10, lock_is_free)
        csi.cluster.control("resume", "mdm")
        return retried(call, *args, **how)

    def count():
        return csi.api.get_system()["volume_count"], len(list(csi.api.list_mappings()))
    csi, relay = relayed
    node = csi.add_node("a")
    volume = paused(csi.create, name="v")
    paused(csi.attach, volume, node.id)
    snapshot = paused(csi.snapshot, volume, "s")
    clone = paused(csi.create, 32 * MIB, name="c", source=snapshot)
    assert paused(csi.expand, volume, 32 * MIB).capacity_bytes == clone.capacity_bytes == 32 * MIB
    paused(csi.ControllerModifyVolume, volume_id=volume.volume_id, mutable_parameters={"iopsLimit": "100"})
    assert count() == (3, 1) and csi.mappings(volume)[0]["iops_limit"] == 100
    paused(csi.detach, volume, node.id)
    paused(csi.DeleteSnapshot, snapshot_id=snapshot.snapshot_id)
    paused(csi.delete, volume)
    assert count() == (1, 0)

    csi.cluster.control("pause", "gateway")
    with concurrent.futures.ThreadPoolExecutor(40) as pool:
        calls = [pool.submit(retried, csi.create, name=f"busy{number}") for number in range(40)]
        try:
            wait_until("every worker to wait", 20, lambda: csi.metric('requests_running{method="CreateVolume"}') == 32)
            assert csi.get("/healthz") == "ok\n"
        finally:
            csi.cluster.control("resume", "gateway")
    assert len({call.result().volume_id for call in calls}) == 40 and count() == (41, 0)


@NEEDS_ROOT
@pytest.mark.full
def test_the_plugins_and_the_gateway_restart_during_an_mdm_outage(make_cluster, make_host):
    cluster = make_cluster(*SHAPE)
    csi = Controller(cluster)
    host, ext4 = make_host(csi, "a"), capability("ext4")
    running = Pod(csi, host, csi.create(64 * MIB, ext4), ext4).start()
    waiting = Pod(csi, host, csi.create(), capability())
    write(host.path(f"{running.target}/before"), DATA)
    mounts = host.mounts()

    cluster.control("kill", "mdm")
    cluster.control("kill", "gateway")
    cluster.control("start", "gateway")
    for plugin in (csi, host.plugin):
        plugin.kill()
        plugin.start()
        assert plugin.Probe().ready.value and plugin.get("/healthz") == "ok\n"
    assert host.plugin.NodeGetInfo().node_id == host.id
    running.stage()  # kubelet repeats both after the plugin's restart
    running.publish()
    assert host.mounts() == mounts and running.stats().usage[0].used >= len(DATA)
    write(host.path(f"{running.target}/during"), DATA[::-1])
    for call in (lambda: csi.create(name="late", timeout=3), lambda: csi.attach(waiting.volume, host.id, timeout=3)):
        with pytest.raises(Refused) as failure:
            call()
        assert failure.value.code in RETRIED

    cluster.control("start", "mdm")
    retried(csi.create, name="late")
    retried(waiting.attach)
    write(host.path(waiting.start().target), DATA)
    assert read(host.path(waiting.target), len(DATA)) == DATA
    assert csi.api.get_system()["volume_count"] == 3
    running.stop()
    running.start()
    for name, data in ("before", DATA), ("during", DATA[::-1]):
        assert read(host.path(f"{running.target}/{name}"), len(DATA)) == data
    running.stop()
    waiting.stop()


def children(plugin):
    return [int(pid) for path in pathlib.Path(f"/proc/{plugin.proc.pid}/task").glob("*/children")
            for pid in path.read_text().split()]


@NEEDS_ROOT
@pytest.mark.full
@pytest.mark.parametrize("fs_type", ["ext4", "xfs"])
def test_formatting_10_tib_is_interrupted(make_cluster, make_host, fs_type):
    def statistics():
        return list(map(int, pathlib.Path(f"/sys/block/{host.device(volume).resolve().name}/stat").read_text().split()))

    def mkfs_has_written():
        """Stopping a child before its exec would also stop the plugin."""
        return statistics()[6] > before[6] and [pid for pid in children(host.plugin)
                                                if pathlib.Path(f"/proc/{pid}/comm").read_text().startswith("mkfs")]
    csi = Controller(make_cluster(*SHAPE, "--device-size", "1024GiB"))
    host, using = make_host(csi, "a"), capability(fs_type)
    volume = csi.create(10 << 40, using)
    pod = Pod(csi, host, volume, using).attach()
    wait_until("the device", 20, host.device(volume).exists)
    before = statistics()  # a loop device keeps those of its earlier uses
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(pod.stage)
        mkfs, = wait_until("mkfs to write", 30, mkfs_has_written, pause=0.001)
        os.kill(mkfs, signal.SIGSTOP)
        refused("ABORTED", "still running", pod.stage)
        host.plugin.kill()
        os.kill(mkfs, signal.SIGKILL)
        assert first.exception(120).code == "UNAVAILABLE"
    host.plugin.start()
    pod.start()
    assert host.plugin.metric("formats_total") == 1 and pod.stats().usage[0].total > 9.8 * (1 << 40)
    assert statistics()[13] - before[13] < (4 << 30) // 512, "discarded sectors"
    write(host.path(f"{pod.target}/data"), DATA)
    pod.stop()
    assert read(host.path(f"{pod.start().target}/data"), len(DATA)) == DATA


@NEEDS_ROOT
@pytest.mark.ci
def test_a_full_pool_refuses_new_claims_and_can_be_emptied(make_cluster, make_host):
    def condition():
        return csi.ControllerGetVolume(volume_id=filler.volume.volume_id).status.volume_condition

    def top_up():
        """The first refusal means only that one device is full."""
        with contextlib.suppress(OSError):
            write(host.path(filler.target), b"x" * 4096, next(offsets, 0))
        return (pool := next(csi.api.list_pools()))["used_bytes"] > 0.9 * pool["usable_bytes"]
    csi = Controller(make_cluster(*SHAPE, "--device-size", "256MiB"))
    host, xfs = make_host(csi, "a"), capability("xfs")
    waiting = Pod(csi, host, csi.create(using=xfs), xfs).attach()
    filler = Pod(csi, host, csi.create(1024 * MIB), capability()).start()
    offsets = iter(range(0, 1024 * MIB, MIB))
    with pytest.raises(OSError):
        for offset in offsets:
            write(host.path(filler.target), b"x" * 4096, offset)
    wait_until("the condition", 20, lambda: "pool is full" in condition().message)
    assert condition().abnormal and csi.GetCapacity().maximum_volume_size.value == 0
    refused("RESOURCE_EXHAUSTED", "'pool1' is full", csi.create)
    with Relay(csi.cluster) as relay:  # the devices fill unevenly, so any amount may be left on the others
        relay.edit = lambda body: re.sub(rb'("free_bytes": ?)\d+', rb"\g<1>100000000", body)
        uneven = Controller(csi.cluster, gateways=relay.url)
        room = uneven.GetCapacity()
        assert (room.available_capacity, room.maximum_volume_size.value) == (0, 0)
        for source in (None, waiting.volume):
            refused("RESOURCE_EXHAUSTED", "'pool1' is full", uneven.create, source=source)
    wait_until("every device's usage", 20, top_up)
    refused("FAILED_PRECONDITION", "full", csi.snapshot, filler.volume)  # final, so the snapshot can be deleted
    with pytest.raises(Refused, match="mkfs.xfs failed"):
        retried(waiting.stage)
    waiting.stop()
    filler.stop()
    csi.cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    csi.delete(filler.volume)
    refused("RESOURCE_EXHAUSTED", "`ashlar volume purge VOLUME`", csi.create)
    csi.api.purge_deleted_volume(volume_id(filler.volume))
    wait_until("the space", 30, lambda: csi.GetCapacity().available_capacity > 200 * MIB)
    waiting.start().stop()


@pytest.mark.full
def test_attachments_after_a_rotation_and_an_mdm_restore(make_cluster):
    def initiators(volume):
        return [each["name"] for each in csi.api.get_target(volume_id(volume))["initiators"]]
    cluster = make_cluster(*SHAPE, "--targets", "1")
    csi = Controller(cluster)
    cluster.ashlar("security", "rotate")
    csi.kill()
    csi.start()
    node = csi.add_node("a")
    moved, detached = (csi.create(transport="nvme-tcp") for _ in range(2))
    for volume in (moved, detached):
        csi.attach(volume, "a")
    backup, state = pathlib.Path(cluster.dir, "backup"), pathlib.Path(cluster.dir, "mdm1", "state")
    cluster.ashlar("mdm", "backup", backup)
    for volume in (moved, detached):
        csi.detach(volume, "a")
    later = csi.create(name="later")
    contexts = csi.attach(moved, "b"), csi.attach(later, node.id)

    def restorable():
        return json.loads(cluster.run(*restore, "--json").stdout or "{}").get("blockers") == []
    for sds in ("sds1", "sds2", "sds3"):
        wait_until(f"{sds} to save the map", 20,
                   lambda name=sds: node.guid.encode() in pathlib.Path(cluster.dir, name, "state", "map").read_bytes())
    cluster.control("kill", "mdm")
    shutil.rmtree(state)
    state.mkdir()
    assert cluster.run("--state-dir", state, "--import-backup", backup, program="ashlar-mdm").returncode == 0
    cluster.control("start", "mdm1")
    cluster.env["ASHLAR_CREDENTIALS"] = str(state / "credentials")
    restore = ("mdm", "restore", "--address", "{ip}:{port}".format(**cluster.data()["nodes"]["mdm1"]))
    wait_until("the plan", 40, restorable)
    cluster.ashlar(*restore, "--apply")

    assert retried(csi.create, name="later") == later
    wait_until("the fenced hosts to lose their access again", 30, lambda: not list(csi.api.list_targets()))
    assert (csi.nodes_of(moved), csi.nodes_of(later)) == ([], [node.id])  # so the attacher attaches it again
    assert (retried(csi.attach, moved, "b"), csi.attach(later, node.id)) == contexts
    assert initiators(moved) == [contexts[0]["attachment"]]
    retried(csi.delete, detached)
    assert [target["volume_id"] for target in csi.api.list_targets()] == [volume_id(moved)]
