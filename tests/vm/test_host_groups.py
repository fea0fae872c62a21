# SPDX-License-Identifier: MIT
"""Linux's iSCSI and NVMe initiators against a host group with many volumes. Run pytest with -s to see the times."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import time
from collections.abc import Iterator

import pytest

from lib.vm import guest
from lib.vm.initiator import Initiator
from lib.vm.rdma_targets import RdmaCluster
from lib.wait import wait_in_guest

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]

VOLUMES = int(os.environ.get("ASHLAR_TEST_VOLUMES", "256"))
HOSTS = {"iscsi": "iqn.2026-01.com.example:guest", "nvme-tcp": "nqn.2026-01.com.example:guest"}
LOAD = os.path.join(guest.HERE, "inside", "many_disks.py")

Guest = contextlib.AbstractContextManager[Initiator]


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path: pathlib.Path) -> Iterator[RdmaCluster]:
    cluster = RdmaCluster(tmp_path / "cluster", "--secure", "--netns", "--targets", "2", "--pgs", "32",
                          "--device-size", "32GiB")
    cluster.ashlar("pool", "set", "pool1", "--overprovision", "1000")
    yield cluster
    cluster.down()


def publish(cluster: RdmaCluster, name: str, *options: str, size: str = "8MiB") -> None:
    cluster.ashlar("volume", "create", name, "--size", size)
    cluster.ashlar("target", "publish", name, "--host-group", "g", *options)


def create_group(cluster: RdmaCluster, protocol: str) -> None:
    cluster.ashlar("host-group", "create", "g", "--protocol", protocol)
    cluster.ashlar("host-group", "add-host", "g", "--initiator", HOSTS[protocol], "--insecure")


def owner(cluster: RdmaCluster, other_than: str | None = None) -> str:
    def served() -> str | None:
        states = {(shown["state"], shown["owner"]) for shown in cluster.ashlar("target", "list")["targets"]}
        state, node = states.pop()
        return node if not states and state == "served" and node != other_than else None
    return wait_in_guest("every volume to be served", 60, served)


def connect(vm: Initiator, cluster: RdmaCluster, protocol: str) -> None:
    """With the commands that `host-group show` prints. The guest has no time for udev's probes of every disk."""
    pattern = rf"^ +((?:iscsiadm|nvme connect -t {'rdma' if cluster.vm else 'tcp'}) .*)"
    commands = "\n".join(re.findall(pattern, cluster.run("host-group", "show", "g").stdout, re.M))
    vm.sh("[ ! -e /run/udev/control ] || udevadm control --exit; rm -f /run/udev/control")
    if protocol == "iscsi":
        vm.sh(f"""modprobe -a iscsi_tcp sd_mod crc32c_generic
            echo InitiatorName={HOSTS[protocol]} >/etc/iscsi/initiatorname.iscsi; iscsid\n{commands}""")
    else:
        vm.sh(f"modprobe nvme_tcp; mkdir -p /etc/nvme; cat /proc/sys/kernel/random/uuid >/etc/nvme/hostid\n{commands}")


def wait_for_disks(vm: Initiator, protocol: str, count: int) -> None:
    """Each has two paths."""
    paths = "/sys/class/scsi_disk/*/device/block/*" if protocol == "iscsi" else "/sys/class/nvme/*/nvme*c*n*"
    wait_in_guest(f"{count} disks", 120, lambda: int(vm.sh(f"sleep 0.5; set -- {paths}; echo $#")) == 2 * count)


def rounds(vm: Initiator) -> list[float]:
    """The longest I/O of each pass over all disks."""
    return [float(word) for word in vm.sh("sleep 0.5; ! grep . /run/failed; cat /run/rounds").split()]


def wait_for_a_round(vm: Initiator) -> float:
    first = len(rounds(vm))
    wait_in_guest("I/O on every disk", 120, lambda: len(rounds(vm)) > first + 1)
    return max(rounds(vm)[first:])


def take_over_many_volumes(cluster: RdmaCluster, booted: Guest, protocol: str) -> None:
    create_group(cluster, protocol)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: publish(cluster, f"v{number}"), range(VOLUMES)))
    node = owner(cluster)
    with booted as vm:
        connect(vm, cluster, protocol)
        wait_for_disks(vm, protocol, VOLUMES)
        sessions = "ls /sys/class/iscsi_session" if protocol == "iscsi" else "ls /sys/class/nvme"
        before = vm.sh(sessions).split()
        publish(cluster, "more")
        wait_for_disks(vm, protocol, VOLUMES + 1)
        assert len(before) == 2 and vm.sh(sessions).split() == before

        # Of the iSCSI sessions, the one that began at the other node is redirected to the next owner.
        survivor = next(other["ip"] for name, other in cluster.data()["nodes"].items()
                        if name.startswith("sdt") and name != node)
        disks = "/dev/nvme*n*" if protocol == "nvme-tcp" else f"""$(
            path=$(grep -lx {survivor} /sys/class/iscsi_connection/*/persistent_address)
            ls ${{path%/*}}/device/../target*/*/block | sed -n 's|^sd|/dev/sd|p')"""
        vm.sh(f"""touch /run/rounds /run/failed; set -- {disks}; test $# = {VOLUMES + 1}
            (python3 {LOAD} "$@" >>/run/rounds 2>>/run/failed || echo $? >>/run/failed; touch /run/done) &""")
        wait_for_a_round(vm)
        first, began = len(rounds(vm)), time.monotonic()
        cluster.control("kill", node)
        owner(cluster, other_than=node)
        served = time.monotonic() - began
        wait_for_a_round(vm)
        print(f"{protocol}, {VOLUMES + 1} volumes: served after {served:.1f} s, "
              f"longest stall {max(rounds(vm)[first:]):.1f} s", flush=True)
        vm.sh("touch /run/stop; until [ -e /run/done ]; do sleep 0.5; done")
        assert not vm.sh("cat /run/failed")


def reuse_a_number(cluster: RdmaCluster, booted: Guest, protocol: str) -> None:
    create_group(cluster, protocol)
    publish(cluster, "first", "--lun", "1")
    publish(cluster, "old", "--lun", "2")
    owner(cluster)
    disk = "/dev/nvme0n2"
    if protocol == "iscsi":
        disk = "/dev/$(ls /sys/class/scsi_disk/*:2/device/block | grep -m1 ^sd)"
    with booted as vm:
        connect(vm, cluster, protocol)
        wait_for_disks(vm, protocol, 2)
        write = "dd if=/dev/urandom bs=4k count=1 oflag=direct status=none >&3"
        vm.sh(f"""test -b {disk}; exec 3<>{disk}; touch /run/refused; {write}
            (until [ -e /run/stop ]; do {write} 2>/dev/null || echo >>/run/refused; sleep 0.2; done
             touch /run/done) &""")
        cluster.ashlar("target", "unpublish", "old")
        publish(cluster, "new", "--lun", "2", "--reuse-lun")
        owner(cluster)
        refused = len(vm.sh("cat /run/refused"))
        wait_in_guest("refused writes", 15, lambda: len(vm.sh("sleep 0.5; cat /run/refused")) > refused + 20)
        vm.sh("touch /run/stop; until [ -e /run/done ]; do sleep 0.5; done")
        assert cluster.allocated("new") == 0

        if protocol == "iscsi":
            vm.sh("""for lun in /sys/class/scsi_disk/*:2; do echo 1 >$lun/device/delete; done
                iscsiadm -m session --rescan""")
        wait_for_disks(vm, protocol, 2)
        new = disk if protocol == "iscsi" else "/dev/$(basename $(dirname $(grep -lx 2 /sys/block/nvme0n*/nsid)))"
        vm.sh(f"dd if=/dev/urandom of={new} bs=4k count=1 oflag=direct conv=nocreat")
        wait_in_guest("the write", 20, lambda: cluster.allocated("new") > 0)


def make_a_file_system(cluster: RdmaCluster, booted: Guest, size: str) -> None:
    create_group(cluster, "nvme-tcp")
    publish(cluster, "huge", size=size)
    publish(cluster, "small")
    node = owner(cluster)
    with booted as vm:
        connect(vm, cluster, "nvme-tcp")
        wait_for_disks(vm, "nvme-tcp", 2)
        began = time.monotonic()
        assert "Discarding blocks...Done" in vm.sh("mkfs.xfs /dev/nvme0n1", 1800)
        print(f"mkfs.xfs on {size}: {time.monotonic() - began:.0f} s", flush=True)
        vm.sh("modprobe xfs; mount /dev/nvme0n1 /mnt; echo kept >/mnt/file; umount /mnt")
    assert owner(cluster) == node
    assert not re.findall(r".*(?:TARGET_TAKEOVER|TARGET_NODE_CUT_OFF).*", cluster.run("event", "list").stdout)
    assert not re.findall(r".*(?:I/O error|nvme.*timeout|error recovery).*", vm.console())


@pytest.mark.long_only
@pytest.mark.parametrize("protocol", HOSTS)
def test_many_volumes_through_a_takeover(cluster: RdmaCluster, tmp_path: pathlib.Path, protocol: str) -> None:
    take_over_many_volumes(cluster, Initiator(tmp_path / "guest", cluster).booted(), protocol)


@pytest.mark.long_only
@pytest.mark.parametrize("protocol", HOSTS)
def test_an_open_disk_cannot_write_to_the_next_volume_at_its_number(cluster: RdmaCluster, tmp_path: pathlib.Path,
                                                                    protocol: str) -> None:
    reuse_a_number(cluster, Initiator(tmp_path / "guest", cluster).booted(), protocol)


@pytest.mark.long_only
def test_mkfs_on_a_huge_namespace_causes_no_takeover(cluster: RdmaCluster, tmp_path: pathlib.Path) -> None:
    make_a_file_system(cluster, Initiator(tmp_path / "guest", cluster).booted(), "16TiB")


def delete_group(vm: Initiator, cluster: RdmaCluster) -> None:
    assert vm.sh("cat /sys/class/nvme/*/transport").split() == ["rdma"] * 2
    vm.sh("nvme disconnect-all; rm -f /run/stop /run/done")
    for shown in cluster.ashlar("target", "list")["targets"]:
        cluster.ashlar("target", "unpublish", shown["volume"])
    cluster.ashlar("host-group", "delete", "g")


@pytest.mark.long_only
def test_the_same_over_rdma(cluster: RdmaCluster, tmp_path: pathlib.Path) -> None:
    """The target nodes are emulated too, and send a discard per chunk, so the file system is smaller."""
    with Initiator(tmp_path / "guest", cluster).booted() as vm:
        cluster.move_targets(vm)
        booted = contextlib.nullcontext(vm)
        make_a_file_system(cluster, booted, "64GiB")
        delete_group(vm, cluster)
        reuse_a_number(cluster, booted, "nvme-tcp")
        delete_group(vm, cluster)
        take_over_many_volumes(cluster, booted, "nvme-tcp")
