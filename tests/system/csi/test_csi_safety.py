# SPDX-License-Identifier: MIT
"""Situations in which a CSI driver could lose data, use the wrong volume, or leak a volume or an attachment."""
import contextlib
import os
import threading
import types

import pytest

from lib.csi.driver import MIB, Controller, Pod, Refused, capability, impatient, refused, retried, volume_id
from lib.csi.host import NEEDS_ROOT, read, write
from lib.csi.relay import Relay
from lib.wait import wait_until

pytestmark = pytest.mark.full

DATA = os.urandom(MIB)
BLOCK, EXT4, RWX = capability(), capability("ext4"), capability(mode="MULTI_NODE_MULTI_WRITER")
FILE_SYSTEMS = pytest.mark.parametrize("fs_type", ["ext4", "xfs"])
TRANSPORTS = pytest.mark.parametrize("transport", ["kernel", "nvme-tcp"])


@pytest.fixture(scope="module", name="west")
def fixture_west(csi):
    """The controller of a second Kubernetes cluster."""
    return Controller(csi.cluster, "--cluster-name", "west")


@pytest.fixture(scope="module", name="replica")
def fixture_replica(csi):
    """A second replica of the controller, behind a relay."""
    with Relay(csi.cluster) as relay:
        yield Controller(csi.cluster, gateways=relay.url), relay


def file_of(pod):
    return pod.node.path(pod.target if "block" in pod.using else f"{pod.target}/data")


def started(csi, host, using, data=DATA, size=16 * MIB):
    pod = Pod(csi, host, csi.create(size, using), using).start()
    write(file_of(pod), data)
    return pod


def sibling(pod):
    """Another pod on the same node, for which the kubelet only publishes."""
    return Pod(pod.controller, pod.node, pod.volume, pod.using).attach()


def crash(pod):
    """Stops the file system without writing anything more."""
    pod.node.run("xfs_io", "-x", "-c", "shutdown", pod.target)


def reboot(host, *pods):
    host.plugin.kill()
    for pod in pods:
        host.run("umount", "--no-canonicalize", pod.target, pod.staging)
    host.plugin.start()


def grants(csi, volume):
    targets = [target for target in csi.api.list_targets() if target["volume_id"] == volume_id(volume)]
    return ([initiator["name"] for target in targets for initiator in target["initiators"]]
            or [mapping["id"] for mapping in csi.mappings(volume)])


@NEEDS_ROOT
@FILE_SYSTEMS
def test_publishing_after_a_power_cut_mounts_the_volume_again(csi, host, fs_type):
    pod = started(csi, host, capability(fs_type))
    crash(pod)
    reboot(host, pod)
    pod.publish()
    assert read(file_of(pod), MIB) == DATA
    pod.stop()


@NEEDS_ROOT
def test_a_device_node_of_another_volume_is_not_mounted(csi, host):
    first, second = started(csi, host, EXT4), started(csi, host, EXT4, DATA[::-1])
    reboot(host, first, second)
    node = host.device(first.volume)
    node.rename(host.root / "saved")
    node.symlink_to(host.device(second.volume).resolve())
    refused("UNAVAILABLE", "has not appeared", impatient, first.stage)
    (host.root / "saved").rename(node)
    for pod, data in ((first, DATA), (second, DATA[::-1])):
        assert read(file_of(pod.start()), MIB) == data
        pod.stop()


@NEEDS_ROOT
@FILE_SYSTEMS
def test_a_file_system_that_lost_its_start_is_not_formatted(csi, host, fs_type):
    """The publish context dates from the first attachment, when the volume was empty."""
    pod = started(csi, host, capability(fs_type), size=300 * MIB)
    pod.unpublish()
    pod.unstage()
    for offset in (0, 299 * MIB):
        write(host.device(pod.volume), bytes(MIB), offset)
    refused("FAILED_PRECONDITION", "never formatted", pod.stage)
    pod.stop()


@NEEDS_ROOT
def test_a_thick_volume_is_formatted(csi, host):
    volume = csi.create(using=EXT4, thick="true")
    wait_until("the usage", 20, lambda: csi.api.get_volume(volume_id(volume))["allocated_bytes"] is not None)
    pod = Pod(csi, host, volume, EXT4).start()
    write(file_of(pod), DATA)
    pod.stop()


@NEEDS_ROOT
@pytest.mark.parametrize("fs_type, failure", [("xfs", "shutdown"), ("ext4", "shutdown"), ("ext4", "error")])
def test_a_new_pod_does_not_get_a_failed_file_system(csi, host, fs_type, failure):
    old = started(csi, host, capability(fs_type))
    if failure == "shutdown":
        crash(old)
    else:
        with open(f"/sys/fs/ext4/{host.device(old.volume).resolve().name}/trigger_fs_error", "w") as trigger:
            trigger.write("test")
    assert old.stats().volume_condition.abnormal
    new = sibling(old)
    refused("FAILED_PRECONDITION", "has failed", new.publish)
    old.unpublish()
    new.publish()
    assert read(file_of(new), MIB) == DATA
    write(file_of(new), DATA[::-1])
    new.stop()


@NEEDS_ROOT
@FILE_SYSTEMS
def test_a_snapshot_of_a_mounted_volume_is_restored_for_many_readers(csi, host, make_host, fs_type):
    using, source = capability(fs_type, "MULTI_NODE_READER_ONLY"), started(csi, host, capability(fs_type))
    volume = csi.create(source.volume.capacity_bytes, using, source=csi.snapshot(source.volume))
    source.stop()
    first, second = (Pod(csi, node, volume, using).attach() for node in (host, make_host(csi, f"reader-{fs_type}")))
    refused("FAILED_PRECONDITION", "journal", retried, second.stage)
    for pod in (first, second):
        assert read(file_of(pod.start()), MIB) == DATA
        with pytest.raises(OSError, match="Read-only"):
            write(file_of(pod), b"x")
    first.stop()
    assert read(file_of(first.start()), MIB) == DATA
    assert [mapping["read_only"] for mapping in csi.mappings(volume)] == [True, True]
    first.stop()
    second.stop()


@TRANSPORTS
def test_only_one_reader_may_replay_a_journal(csi, transport):
    using = capability("ext4", "MULTI_NODE_READER_ONLY")
    a, b = (csi.add_node(f"replay-{transport}-{name}").id for name in "ab")
    source = csi.create(transport=transport)
    clone = csi.create(using=using, source=source, transport=transport)
    contexts = [csi.attach(clone, node, using) for node in (a, b, a, b)]
    assert [(each["readOnly"], "replays" in each) for each in contexts] == [("true", True), ("true", False)] * 2
    csi.detach(clone, a)
    assert ["replays" in csi.attach(clone, node, using) for node in (b, a)] == [False, False]
    csi.detach(clone, "")
    assert "replays" not in csi.attach(clone, a, using, readonly=True) | csi.attach(source, a, using)


@NEEDS_ROOT
def test_a_block_volume_that_is_published_read_only_takes_no_writes(csi, host):
    writer = started(csi, host, BLOCK)
    reader = sibling(writer)
    try:
        reader.publish(readonly=True)
        write(file_of(writer), DATA)
        writer.unpublish()
        with pytest.raises(PermissionError):
            write(file_of(reader), b"x")
        assert read(file_of(reader), MIB) == DATA
        writer.publish()
        write(file_of(writer), DATA)
    finally:
        writer.unpublish()
        reader.unpublish()
    write(host.device(writer.volume), DATA)
    writer.stop()


@NEEDS_ROOT
def test_read_only_publishing_keeps_the_mount_options(csi, host):
    pod = started(csi, host, capability("ext4", flags=["nosuid", "noexec"]))
    reader = sibling(pod)
    reader.publish(readonly=True)
    line, = (line for line in host.mounts() if reader.target in line)
    assert {"ro", "nosuid", "noexec"} <= set(line.split()[5].split(","))
    reader.unpublish()
    pod.stop()


@NEEDS_ROOT
def test_unstaging_writes_back_a_block_device_that_is_still_open(csi, host):
    """Only the last close would, and the kubelet's loop device or a monitoring agent can outlast the pod."""
    pod = started(csi, host, BLOCK)
    with open(host.device(pod.volume), "rb"):
        with open(file_of(pod), "r+b") as device:
            device.write(DATA[::-1])
        pod.stop()
        wait_until("the fence", 20,
                   lambda: "dead" in (host.root / f"sys/block/ashlar{volume_id(pod.volume)}/ashlar/state").read_text())
    assert read(file_of(pod.start()), MIB) == DATA[::-1]
    pod.stop()


@NEEDS_ROOT
def test_a_pod_does_not_get_the_block_device_of_the_previous_attachment(csi, host):
    pod = started(csi, host, BLOCK)
    (host.root / "deaf").touch()
    try:
        pod.stop()
        pod.attach()
        for call in (pod.stage, pod.publish):
            refused("UNAVAILABLE", "earlier attachment", call)
    finally:
        (host.root / "deaf").unlink()
    assert read(file_of(pod.start()), MIB) == DATA
    pod.stop()


@NEEDS_ROOT
def test_two_persistent_volumes_with_one_handle_share_a_node(csi, host):
    first = started(csi, host, EXT4)
    second = sibling(first)
    second.stage()
    second.publish()
    second.unpublish()
    refused("FAILED_PRECONDITION", "still published", second.unstage)
    assert read(file_of(first), MIB) == DATA
    first.stop()
    assert not grants(csi, first.volume) and not [line for line in host.mounts() if first.target in line]


@TRANSPORTS
@pytest.mark.parametrize("using", [BLOCK, RWX], ids=["exclusive", "shared"])
def test_another_kubernetes_cluster_with_the_same_node_names(csi, west, transport, using):
    volume = csi.create(transport=transport)
    ours, theirs = (f"worker/{csi.add_node(f'{name}{volume_id(volume)}').guid}" for name in ("east", "west"))
    context = csi.attach(volume, ours, using)
    refused("FAILED_PRECONDITION", "Kubernetes cluster kubernetes", west.attach, volume, theirs, using)
    for node in (theirs, ""):  # Kubernetes also detaches after a failed attachment
        west.detach(volume, node)
    assert grants(csi, volume) == [context["attachment"]] and west.nodes_of(volume) == []
    csi.detach(volume, ours)
    assert west.attach(volume, theirs, using)["attachment"] != context["attachment"]
    west.detach(volume, theirs)
    refused("FAILED_PRECONDITION", "Kubernetes cluster west", csi.delete, volume)
    west.delete(volume)


def test_two_kubernetes_clusters_attach_at_the_same_time(csi, west, replica):
    def overtake(send):
        def then_publish(send_next):
            contexts.append(west.attach(volume, "b"))
            return send_next()
        relay.on_change = then_publish
        return send()
    (east, relay), volume, contexts = replica, csi.create(transport="nvme-tcp"), []
    relay.on_change = overtake
    refused("ABORTED", "at the same time", east.attach, volume, "a")
    assert grants(csi, volume) == [contexts[0]["attachment"]]


@TRANSPORTS
def test_a_request_for_the_other_transport_leaves_the_attachment_alone(csi, transport):
    volume, other = csi.create(transport=transport), {"kernel": "nvme-tcp", "nvme-tcp": "kernel"}[transport]
    a, b = (csi.add_node(f"{name}{volume_id(volume)}").id for name in "ab")
    context = csi.attach(volume, a, RWX)
    for node in (b, a):
        refused("FAILED_PRECONDITION", "", csi.attach, volume, node, RWX, volume_context={"transport": other})
    refused("FAILED_PRECONDITION", "", csi.delete, volume)
    assert grants(csi, volume) == [context["attachment"]] and csi.nodes_of(volume) == [a]


@contextlib.contextmanager
def cut_off(relay, changes_before):
    """Lets some changes pass, and holds the next. Yields a list that gets the function that sends it."""
    def hook(send):
        if remaining.count:
            remaining.count -= 1
            relay.on_change = hook
            return send()
        held.append(send)
        released.wait(120)
        return None
    held, released, remaining = [], threading.Event(), types.SimpleNamespace(count=changes_before)
    relay.on_change = hook
    try:
        yield held
    finally:
        released.set()


@TRANSPORTS
def test_a_former_leader_does_not_complete_an_abandoned_attachment(csi, replica, transport):
    (former, relay), volume = replica, csi.create(transport=transport)
    node = csi.add_node(f"a{volume_id(volume)}").id
    with cut_off(relay, changes_before=1) as held:
        while not held:
            with pytest.raises(Refused):
                former.attach(volume, node, timeout=3)
    csi.detach(volume, node)
    retried(former.expand, volume, 32 * MIB)
    assert not grants(csi, volume)
    assert held[0]().json()["code"] == "idempotency_key_reused"
    csi.delete(volume)


@TRANSPORTS
def test_a_detachment_whose_reply_is_lost_is_completed(csi, replica, transport):
    def lose_replies(send):
        if not enough.is_set():
            relay.on_change = lose_replies
            applied.append(send().ok)
            return None
        return send()
    (other, relay), volume = replica, csi.create(transport=transport)
    node, applied, enough = csi.add_node(f"a{volume_id(volume)}").id, [], threading.Event()
    csi.attach(volume, node)
    relay.on_change = lose_replies
    while not any(applied):
        with pytest.raises(Refused):
            other.detach(volume, node, timeout=2)
    enough.set()
    retried(other.detach, volume, node)
    assert not grants(csi, volume)
    csi.delete(volume)


@TRANSPORTS
def test_deleting_before_detaching_leaks_nothing(csi, transport):
    volume = csi.create(transport=transport)
    node = csi.add_node(f"a{volume_id(volume)}").id
    csi.attach(volume, node)
    refused("FAILED_PRECONDITION", "", csi.delete, volume)
    for _ in range(2):
        csi.detach(volume, node)
        csi.delete(volume)
    assert not grants(csi, volume)
    refused("NOT_FOUND", "does not exist", csi.nodes_of, volume)


def test_a_restore_whose_reply_is_lost_is_found_after_its_source_has_gone(csi, replica):
    """The provisioner can delete the volume of an abandoned claim only if a retry returns it."""
    (other, relay), before = replica, csi.api.get_system()["volume_count"]
    source = csi.create()
    snapshot = csi.snapshot(source)
    relay.on_change = lambda send: send() and other.kill()
    refused("UNAVAILABLE", "", other.create, 32 * MIB, name="abandoned", source=snapshot)
    other.start()
    csi.DeleteSnapshot(snapshot_id=snapshot.snapshot_id)
    csi.delete(source)
    csi.delete(csi.create(32 * MIB, name="abandoned", source=snapshot))
    assert csi.api.get_system()["volume_count"] == before


@pytest.mark.parametrize("suffix", [b"\nmore", b"\xff"], ids=["two-lines", "binary"])
def test_a_malformed_secret_is_not_disclosed(csi, suffix):
    controller = Controller(csi.cluster)
    path = controller.credentials / "api-key"
    key = path.read_text().strip()
    path.write_bytes(key.encode() + suffix)
    with pytest.raises(Refused) as failure:
        controller.create()
    assert key not in failure.value.message + controller.log.read_text()
    assert failure.value.code == "FAILED_PRECONDITION"
