# SPDX-License-Identifier: MIT
"""The node plugin with real file systems. tests/vm/test_csi.py covers the real transports."""
import concurrent.futures
import dataclasses
import itertools
import os
import re
import shutil
import threading

import pytest

from lib.csi.driver import MIB, Client, Pod, capability, impatient, load, refused, retried, scratch, volume_id
from lib.csi.host import NEEDS_ROOT, read, write
from lib.wait import wait_until

pytestmark = [NEEDS_ROOT, pytest.mark.ci]

DATA = os.urandom(MIB)
EXT4, XFS, BLOCK = capability("ext4"), capability("xfs"), capability()


@pytest.fixture(autouse=True)
def nothing_stays_mounted(host):
    before = host.mounts()
    yield
    assert host.mounts() == before


def new_pod(csi, host, using, size=16 * MIB, **how):
    return Pod(csi, host, csi.create(size, using, **how), using)


def file_of(pod):
    return pod.node.path(pod.target if "block" in pod.using else f"{pod.target}/data")


def started_with_data(csi, host, using):
    pod = new_pod(csi, host, using).start()
    write(file_of(pod), DATA)
    return pod


@pytest.mark.parametrize("using", [EXT4, XFS, BLOCK], ids=["ext4", "xfs", "block"])
def test_data_outlives_its_pod(csi, host, using):
    pod = started_with_data(csi, host, using)
    mounts = host.mounts()
    pod.stage()
    pod.publish()
    assert host.mounts() == mounts
    stats = pod.stats()
    assert not stats.volume_condition.abnormal
    assert pod.volume.capacity_bytes / 2 < stats.usage[0].total <= pod.volume.capacity_bytes
    refused("ALREADY_EXISTS", "another mode", pod.publish, readonly=True)
    refused("FAILED_PRECONDITION", "still published", pod.unstage)
    pod.stop()
    pod.stop()
    assert not host.path(pod.target).exists()
    assert read(file_of(pod.start()), MIB) == DATA
    pod.stop()
    assert not list((host.root / "state").iterdir())


@pytest.mark.parametrize("using", [XFS, BLOCK], ids=["xfs", "block"])
def test_online_expansion(csi, host, using):
    """Growing ext4 needs CAP_SYS_RESOURCE, which only the guests are sure to have."""
    pod = started_with_data(csi, host, using)
    assert pod.expand(600 * MIB) == 600 * MIB
    assert pod.stats().usage[0].total > 500 * MIB and read(file_of(pod), MIB) == DATA
    pod.stop()


def test_read_only_and_single_pod_access(csi, host):
    pod = started_with_data(csi, host, capability("", flags=["noatime"]))
    assert all("noatime" in line and " ext4 " in line for line in host.mounts())
    second = Pod(csi, host, pod.volume, pod.using).attach()
    refused("FAILED_PRECONDITION", "ReadWriteOncePod", second.publish,
            volume_capability=capability("", "SINGLE_NODE_SINGLE_WRITER"))
    second.publish(readonly=True)
    with pytest.raises(OSError, match="Read-only"):
        write(file_of(second), b"x")
    second.unpublish()
    pod.stop()
    reader = Pod(csi, host, pod.volume, capability("", "MULTI_NODE_READER_ONLY")).start()
    assert csi.mappings(pod.volume)[0]["read_only"] and read(file_of(reader), MIB) == DATA
    assert not reader.stats().volume_condition.abnormal
    reader.stop()


def test_a_late_or_unreadable_device_is_not_formatted(csi, host):
    pod = started_with_data(csi, host, EXT4)
    pod.stop()
    wait_until("the device to go", 20, lambda: not host.device(pod.volume).is_symlink())
    formats = host.plugin.metric("formats_total")
    for name in ("late", "unreadable"):
        (host.root / name).touch()
    pod.attach()
    pod.context.pop("hasData", None)  # as within the first attachment
    refused("UNAVAILABLE", "ashlar-sdc runs", impatient, pod.stage)
    refused("FAILED_PRECONDITION", "not staged", pod.publish, volume_id=csi.create().volume_id)
    (host.root / "late").unlink()
    refused("UNAVAILABLE", "it was not formatted", pod.stage)
    (host.root / "unreadable").unlink()
    pod.stage()
    pod.publish()
    assert read(file_of(pod), MIB) == DATA and host.plugin.metric("formats_total") == formats
    pod.stop()


@pytest.mark.parametrize("offset", [MIB - 1, 8 * MIB, 16 * MIB - 1], ids=["start", "middle", "end"])
def test_one_byte_prevents_formatting(csi, host, offset):
    raw = new_pod(csi, host, BLOCK).start()
    write(file_of(raw), b"x", offset)
    raw.stop()
    pod = Pod(csi, host, raw.volume, EXT4)
    pod.attach()
    if offset != 8 * MIB:
        pod.context.pop("hasData", None)
    refused("FAILED_PRECONDITION", "never formatted", retried, pod.stage)
    assert read(host.device(pod.volume), 16 * MIB) == bytes(offset) + b"x" + bytes(16 * MIB - offset - 1)
    pod.stop()


def test_a_volume_that_was_just_restored_is_formatted_only_if_empty(csi, host):
    raw = new_pod(csi, host, BLOCK).start()
    empty = csi.snapshot(raw.volume)
    write(file_of(raw), DATA, MIB)
    pod = new_pod(csi, host, EXT4, source=csi.snapshot(raw.volume))
    refused("FAILED_PRECONDITION", "never formatted", pod.start)
    assert read(host.device(pod.volume), MIB, MIB) == DATA
    for each in (raw, pod, new_pod(csi, host, EXT4, source=empty).start()):
        each.stop()


def test_a_new_volume_that_was_just_filled_by_hand_is_not_formatted(csi, host):
    pod = new_pod(csi, host, EXT4, 21 * MIB)
    mapping = csi.api.create_mapping(volume_id=volume_id(pod.volume), sdc_id=host.client.sdc_id)
    wait_until("the device", 20, host.device(pod.volume).exists)
    write(host.device(pod.volume), b"x", 20 * MIB - 1)  # in the scan's last, short read
    csi.api.wait(csi.api.delete_mapping(mapping["id"]))
    refused("FAILED_PRECONDITION", "never formatted", pod.start)
    assert read(host.device(pod.volume), 1, 20 * MIB - 1) == b"x"
    pod.stop()


def test_the_proof_that_a_volume_is_empty_spans_calls_and_restarts(csi, host):
    def progress():
        return int(re.search(r"(\d+) of 102400 MiB", refused("UNAVAILABLE", "so far", impatient, pod.stage))[1])

    def proven():
        return records.load(handle).zero_bytes // MIB
    pod = new_pod(csi, host, EXT4, 100 << 30).attach()
    records = load("ashlar_csi.node.records").Records(host.root / "state")
    handle = load("ashlar_csi.names").Handle.parse(pod.volume.volume_id)
    pod.detach()
    retried(pod.attach().stage, volume_capability=BLOCK)  # until the device works
    assert 0 < progress() == proven()
    host.plugin.kill()
    records.save(handle, dataclasses.replace(records.load(handle), zero_bytes=90 << 30))
    host.plugin.start()
    assert progress() > 90 << 10
    retried(pod.stage, volume_capability=BLOCK)  # its user may write
    assert proven() == 0
    pod.stop()
    csi.delete(pod.volume)


def test_a_raw_device_is_found_at_any_path(csi, host):
    pod = new_pod(csi, host, BLOCK).start()
    pod.unpublish()
    for size, path in ((32 * MIB, pod.staging), (48 * MIB, pod.target)):
        csi.expand(pod.volume, size)
        assert retried(host.plugin.NodeExpandVolume, volume_id=pod.volume.volume_id, volume_path=path,
                       capacity_range={"required_bytes": size}).capacity_bytes == size
    stats = host.plugin.NodeGetVolumeStats(volume_id=pod.volume.volume_id, volume_path=pod.staging)
    assert stats.usage[0].total == 48 * MIB
    refused("FAILED_PRECONDITION", "staging_target_path", pod.publish, staging_target_path="")
    pod.stop()


def test_several_mount_options_in_one_item(csi, host):
    pod = started_with_data(csi, host, EXT4)
    pod.stop()
    for flags, mode in ((["ro,noatime"], "ro"), (["ro", "noatime,rw"], "rw")):
        pod = Pod(csi, host, pod.volume, capability("ext4", flags=flags)).start()
        assert not pod.stats().volume_condition.abnormal and all(f" {mode},noatime" in line for line in host.mounts())
        pod.stop()


@pytest.mark.parametrize("using, options, program, present, absent", [
    (EXT4, "", "dumpe2fs", ["has_journal", "extent", "metadata_csum "], ["orphan_file", "metadata_csum_seed"]),
    (EXT4, "-L 'my data' -O ^metadata_csum -Estride=8", "dumpe2fs", ["my data", "has_journal", "RAID stride"],
     ["metadata_csum"]),
    (XFS, "", "xfs_info", ["reflink=1", "bigtime=0", "inobtcount=0", "nrext64=0"], []),
    (XFS, "-m reflink=0,bigtime=1 -i size=1024", "xfs_info", ["reflink=0", "bigtime=1", "isize=1024"], [])])
def test_mkfs_options(csi, host, using, options, program, present, absent):
    pod = new_pod(csi, host, using, mkfsOptions=options).start()
    text = host.run(program, host.device(pod.volume) if using is EXT4 else pod.target).stdout.replace("\n", " ")
    pod.stop()
    assert [word for word in present + absent if word in text] == present


@pytest.mark.parametrize("using", [EXT4, XFS], ids=["ext4", "xfs"])
def test_deleted_files_return_their_space(csi, make_host, using):
    def allocated():
        return csi.api.get_volume(volume_id(pod.volume))["allocated_bytes"] or 0
    node = make_host(csi, f"trim-{using['mount']['fs_type']}", "--trim-interval", "1")
    pod = new_pod(csi, node, using, 300 * MIB).start()
    write(file_of(pod), DATA)
    large = node.path(f"{pod.target}/large")
    write(large, DATA * 40)
    wait_until("the data", 20, lambda: allocated() > 40 * MIB)
    node.plugin.kill()
    node.plugin.start()
    large.unlink()
    write(file_of(pod), DATA)  # commits the journal
    wait_until("the space", 60, lambda: 0 < allocated() < 30 * MIB)
    assert read(file_of(pod), MIB) == DATA and not node.plugin.metric('trims_total{result="failed"}')
    pod.stop()
    assert not list((node.root / "state").iterdir())


def test_a_running_trim_does_not_prevent_unstaging(csi, make_host):
    node, slow = make_host(csi, "slow-trim", "--trim-interval", "1"), scratch() / "fstrim"
    slow.write_text(f'#!/bin/sh\nfor path; do :; done\ncd "$path"; touch {slow}.began; exec sleep 600\n')
    slow.chmod(0o755)
    node.run("mount", "--bind", slow, shutil.which("fstrim", path="/usr/sbin:/sbin"))
    pod = new_pod(csi, node, EXT4).start()
    wait_until("the trim", 20, slow.with_suffix(".began").exists)
    pod.stop()
    assert not node.mounts()


def test_a_stale_intent_to_format_erases_nothing(csi, host):
    pod = started_with_data(csi, host, EXT4)
    pod.stop()
    records = load("ashlar_csi.node.records")
    records.Records(host.root / "state").save(load("ashlar_csi.names").Handle.parse(pod.volume.volume_id),
                                              records.Record(pod.context["attachment"], formatting=True))
    refused("FAILED_PRECONDITION", "holds ext4, not xfs", Pod(csi, host, pod.volume, XFS).start)
    assert read(file_of(pod.start()), MIB) == DATA
    pod.stop()


def test_an_xfs_volume_and_its_larger_clone_on_one_node(csi, host):
    source = started_with_data(csi, host, XFS)
    clone = new_pod(csi, host, XFS, 600 * MIB, source=source.volume).start()
    assert read(file_of(clone), MIB) == DATA and clone.stats().usage[0].total > 500 * MIB
    write(file_of(clone), bytes(MIB))
    assert read(file_of(source), MIB) == DATA
    clone.stop()
    source.stop()


def test_a_file_system_that_cannot_grow_is_still_mounted(csi, host):
    pod, program = started_with_data(csi, host, XFS), shutil.which("xfs_growfs", path="/usr/sbin:/sbin")
    pod.stop()
    csi.expand(pod.volume, 600 * MIB)
    host.run("mount", "--bind", "/bin/false", program)
    try:
        assert read(file_of(pod.start()), MIB) == DATA
    finally:
        host.run("umount", program)
    assert "smaller than its claim" in pod.stats().volume_condition.message
    pod.expand(600 * MIB)
    assert not pod.stats().volume_condition.abnormal and pod.stats().usage[0].total > 500 * MIB
    pod.stop()


def test_restarting_the_plugin_interrupts_no_io(csi, host):
    def load_volume():
        for number in itertools.count():
            write(file_of(pod), DATA[number % 256:][:4096])
            assert read(file_of(pod), 4096) == DATA[number % 256:][:4096]
            rounds.append(number)
            if done.is_set():
                return

    def io_continues():
        count = len(rounds)
        wait_until("more I/O", 20, lambda: len(rounds) > count + 2 or running.done())
    pod, done, rounds = new_pod(csi, host, EXT4).start(), threading.Event(), []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(load_volume)
        try:
            host.plugin.kill()
            io_continues()
            host.plugin.start()
            host.plugin.proc.terminate()
            assert host.plugin.proc.wait(60) == 0
            next((host.root / "state").iterdir()).write_text("{")
            host.plugin.start()
            pod.stage()
            pod.publish()
            io_continues()
        finally:
            done.set()
        running.result()
    pod.stop()


@pytest.mark.parametrize("stages_again", [True, False])
def test_a_pod_returns_to_its_fenced_node(csi, host, make_host, stages_again):
    old = started_with_data(csi, host, EXT4)
    with open(file_of(old), "r+b") as cached:
        cached.write(b"late" * 1024)
    old.detach()
    wait_until("the condition", 20, lambda: "fenced" in old.stats().volume_condition.message)
    elsewhere = Pod(csi, make_host(csi, f"other-{stages_again}"), old.volume, EXT4).start()
    write(file_of(elsewhere), DATA[::-1])
    elsewhere.stop()
    new = Pod(csi, host, old.volume, EXT4).attach()
    if stages_again:
        retried(new.stage)
    retried(new.publish)
    assert read(file_of(new), MIB) == DATA[::-1] and len(host.mounts()) == 2
    old.unpublish()
    new.stop()


def test_registration_with_the_kubelet(csi, make_host, tmp_path_factory):
    directory = tmp_path_factory.mktemp("r")
    node = make_host(csi, "registering", "--registration-dir", directory)
    kubelet = Client(f"unix:{next(directory.iterdir())}", "registration_pb2")
    info = kubelet.GetInfo()
    assert (info.name, info.endpoint) == (node.plugin.GetPluginInfo().name, str(node.plugin.socket))
    assert node.id == node.client.id
    kubelet.NotifyRegistrationStatus(plugin_registered=False, error="no CSINode")
    assert node.plugin.proc.wait(60) == 1 and "no CSINode" in node.plugin.log.read_text()
