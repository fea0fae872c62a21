# SPDX-License-Identifier: MIT
"""What only NVMe over RDMA has, with Linux's host over Soft-RoCE. test_targets.py runs its NVMe tests over RDMA too."""
import contextlib
import os
import pathlib
import re
from collections.abc import Iterator

import pytest

from lib.replication import restore
from lib.vm import console, guest
from lib.vm.initiator import Initiator
from lib.vm.rdma_targets import RdmaCluster
from lib.wait import wait_in_guest

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]

NQN = "nqn.2026-01.com.example:guest"
RECONNECTS = 200
DISKS = "/dev/nvme0n1", "/dev/nvme0n2"
FIO = ("fio --name=load --size=8M --rw=randwrite --bsrange=512-1m --ioengine=libaio --direct=1 --iodepth=32 "
       "--verify=crc32c --verify_fatal=1 --verify_state_save=0")
# Writes to one chunk after another, and prints the first that is refused for lack of space.
FILL = """
import errno, mmap, os, sys
disk, block = os.open(sys.argv[1], os.O_WRONLY | os.O_DIRECT), mmap.mmap(-1, 4096)
for chunk in range(32, 1024):
    try:
        os.pwrite(disk, block, chunk << 20)
    except OSError as error:
        assert error.errno == errno.ENOSPC, error
        print(chunk)
        sys.exit()
sys.exit("the pool accepted more than it can hold")
"""


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path: pathlib.Path) -> Iterator[RdmaCluster]:
    cluster = RdmaCluster(tmp_path / "cluster", "--secure", "--netns", "--targets", "2", "--mdm", "1", "--pgs", "32",
                          "--device-size", "256MiB")
    yield cluster
    cluster.down()


class Host:
    """The guest, as the only host of a group with two volumes."""

    def __init__(self, vm: Initiator, cluster: RdmaCluster) -> None:
        self.vm, self.cluster = vm, cluster
        cluster.ashlar("host-group", "create", "g", "--protocol", "nvme-tcp")
        cluster.ashlar("host-group", "add-host", "g", "--initiator", NQN, "--insecure")
        for name in ("v1", "v2"):
            cluster.ashlar("volume", "create", name, "--size", "32MiB")
            cluster.ashlar("target", "publish", name, "--host-group", "g")
        self.commands = re.findall(r"nvme connect .*", cluster.run("host-group", "show", "g").stdout)
        vm.sh("""udevadm control --exit; modprobe nvme_tcp; mkdir -p /etc/nvme
            cat /proc/sys/kernel/random/uuid >/etc/nvme/hostid; head -c 3M /dev/urandom >/run/data""")

    def owner(self, other_than: str | None = None) -> str:
        def served() -> str | None:
            shown = self.cluster.ashlar("target", "show", "v1")
            return shown["owner"] if shown["state"] == "served" and shown["owner"] != other_than else None
        return str(wait_in_guest("the volume to be served", 30, served))

    def connect(self, transport: str, controllers: int) -> None:
        self.vm.sh("\n".join(command for command in self.commands if f"-t {transport}" in command))
        self.wait_for_paths(controllers)

    def wait_for_paths(self, controllers: int) -> None:
        expected = ["inaccessible"] * controllers + ["live"] * controllers + ["optimized"] * controllers
        wait_in_guest(f"{controllers} controllers", 30, lambda: expected == sorted(self.vm.attempt(
            f"sleep 0.5; test -b {DISKS[0]} -a -b {DISKS[1]}; cd /sys/class/nvme; "
            "cat */state */nvme*/ana_state")[1].split()))

    def controller(self, transport: str, node: str) -> str:
        return str(self.vm.sh(f"""cd /sys/class/nvme; for each in *; do
            ! grep -qx {transport} $each/transport || ! grep -q ^traddr={self.cluster.address(node)}, $each/address ||
            echo $each; done""").strip())

    def resources(self, node: str) -> tuple[int, int, int]:
        """The node's memory regions, queue pairs and pinned KiB, as the kernel counts them."""
        device = f"rxe_{self.cluster.netdev(node)}"
        shown = self.vm.sh(f"rdma resource show {device} || :; grep VmPin /proc/$(cat /run/{node}.pid)/status")
        regions, pairs, pinned = (re.search(rf"\b{name}\s+(\d+)", shown) for name in ("mr", "qp", "VmPin:"))
        assert pinned
        return int(regions[1]) if regions else 0, int(pairs[1]) if pairs else 0, int(pinned[1])

    @contextlib.contextmanager
    def verified_load(self) -> Iterator[None]:
        self.vm.sh(f"""rm -f /run/stop /run/round /run/done
            (until [ -e /run/stop ]; do {FIO} --filename={DISKS[0]} --randseed=$(date +%s) >/run/fio 2>&1 ||
            {{ cp /run/fio /run/failed; break; }}; touch /run/round; done; touch /run/done) &
            until [ -e /run/round -o -e /run/done ]; do sleep 0.5; done""")
        yield
        self.vm.sh("touch /run/stop; until [ -e /run/done ]; do sleep 0.5; done; ! grep -s . /run/failed")

    def check_data(self) -> None:
        self.vm.sh(f"dd if={DISKS[1]} bs=1M count=3 iflag=direct | cmp - /run/data")


def discover(host: Host) -> None:
    """Either transport lists the portals of both."""
    expected = sorted((transport, host.cluster.address(node))
                      for transport in ("rdma", "tcp") for node in host.cluster.ports_of)
    for transport, address in expected[1:3]:
        log = host.vm.sh(f"nvme discover -t {transport} -a {address} -s 4420 --hostnqn {NQN}")
        assert sorted(re.findall(r"trtype: +(\w+).*?traddr: +(\S+)", log, re.S)) == expected


def transfer_and_copy(host: Host) -> None:
    host.vm.sh(f"""{FIO} --filename={DISKS[0]}; dd if=/run/data of={DISKS[1]} bs=1M oflag=direct
        nvme copy {DISKS[1]} --sdlba=16384 --slbs=0,2048 --blocks=2047,4095
        dd if={DISKS[1]} bs=1M skip=8 count=3 iflag=direct | cmp - /run/data""")


def make_mistakes(host: Host) -> None:
    node = host.owner()
    log = pathlib.Path(host.vm.out, f"{node}.log")
    logged, said = len(log.read_text()), len(host.vm.console())
    shown = host.vm.sh(f"{guest.TOP}/build/bin/nvme_rdma_probe {host.cluster.address(node)} 4420 format short long key")
    assert shown.splitlines() == ["format: rejected with 2", "short: disconnected",
                                  "long: disconnected", "key: disconnected"]
    assert re.search("shorter than a command.*larger than the receive buffer.*key is invalid",
                     log.read_text()[logged:], re.S)
    host.check_data()
    assert "error recovery" not in host.vm.console()[said:]


def use_both_transports(host: Host) -> None:
    """Round-robin spreads each load over the owner's TCP and RDMA controllers, also through a planned move."""
    # Linux 6.1 passes its host's buffers to a local target by reference. If one packet spans two huge pages, hardened
    # usercopy stops the receiver with "kernel BUG at mm/usercopy.c".
    host.vm.sh("echo never >/sys/kernel/mm/transparent_hugepage/enabled")
    host.connect("tcp", 4)
    node = host.owner()
    host.vm.sh(f"""echo round-robin | tee /sys/class/nvme-subsystem/*/iopolicy
        {FIO} --filename={DISKS[0]} --bsrange=4k-64k""")
    for transport in ("tcp", "rdma"):
        stat = host.vm.sh(f"cat /sys/class/nvme/{host.controller(transport, node)}/nvme*n1/stat").split()
        assert int(stat[0]) > 10 and int(stat[4]) > 10, f"reads and writes over {transport}"
    with host.verified_load():
        host.cluster.ashlar("host-group", "move", "g", *(host.cluster.ports_of.keys() - {node}))
        host.owner(other_than=node)
    for each in host.cluster.ports_of:
        host.vm.sh(f"nvme disconnect -d {host.controller('tcp', each)}")
    host.cluster.ashlar("host-group", "move", "g", "--unpin")


def lose_an_sds_and_the_leader(host: Host) -> None:
    """The SDS that is down keeps the rotation pending."""
    cluster = host.cluster
    with host.verified_load():
        cluster.control("kill", "sds1")
        cluster.wait_down("sds1")
        cluster.ashlar("security", "rotate", "--no-wait")
        cluster.control("kill", "mdm1")
        cluster.control("start", "mdm1")
        host.check_data()
        assert cluster.ashlar("security", "status")["pending"]
    cluster.control("start", "sds1")
    cluster.wait_in_sync()
    wait_in_guest("the rotation", 30, lambda: not cluster.ashlar("security", "status")["pending"])
    host.wait_for_paths(2)


def restore_the_mdm(host: Host) -> None:
    cluster, backup = host.cluster, pathlib.Path(host.cluster.dir, "backup.mdm")
    cluster.ashlar("mdm", "backup", backup)
    with host.verified_load():
        restore(cluster, backup, secure=True)
        cluster.wait_in_sync()
        host.check_data()
    host.owner()
    host.wait_for_paths(2)


def step_the_clock(host: Host) -> None:
    """The nodes share the guest's clock. The volumes move while it is ten years ahead of the cluster's."""
    node = host.owner()
    with host.verified_load():
        host.vm.sh("date -s '3650 days'")
        host.cluster.ashlar("host-group", "move", "g", *(host.cluster.ports_of.keys() - {node}))
        host.owner(other_than=node)
        host.check_data()
        host.vm.sh("date -s '3650 days ago'")
    host.cluster.ashlar("host-group", "move", "g", "--unpin")


def fill_the_pool(host: Host) -> None:
    """Only writes that need space fail, whether their data is in the capsule or fetched. No connection ends."""
    vm, said = host.vm, len(host.vm.console())
    nsid = int(vm.sh(f"cat /sys/block/{os.path.basename(DISKS[1])}/nsid"))  # Linux 6.12 names disks in any order
    host.cluster.ashlar("volume", "resize", f"v{nsid}", "--size", "1GiB")
    wait_in_guest("the new size", 20, lambda: int(vm.sh(f"sleep 0.5; blockdev --getsize64 {DISKS[1]}")) == 1 << 30)
    chunk = int(vm.sh(f"python3 -c '{FILL}' {DISKS[1]}"))
    writes = [f"dd if=/run/data of={DISKS[1]} bs={size} count=1 seek={chunk}M oflag=direct,seek_bytes"
              for size in ("4k", "1M")]
    for write in writes:
        assert "No space left on device" in vm.attempt(write)[1]
    vm.sh(f"{FIO} --filename={DISKS[0]}")
    host.check_data()
    vm.sh(f"blkdiscard --force --offset 32M {DISKS[1]}")
    wait_in_guest("free space", 30, lambda: not vm.attempt(f"sleep 0.5; {writes[0]}; {writes[1]}")[0])
    vm.sh(f"dd if={DISKS[1]} bs=1M skip={chunk} count=1 iflag=direct | cmp -n 1M - /run/data")
    assert "error recovery" not in vm.console()[said:]


def reconnect(host: Host) -> None:
    node = host.owner()
    before = host.resources(node)
    assert before[0] == 4  # two regions each for the admin queue and the I/O queue
    host.vm.sh(f"""for i in $(seq {RECONNECTS}); do
        echo 1 >/sys/class/nvme/{host.controller("rdma", node)}/reset_controller; done""", 1800)
    wait_in_guest("the former resources", 20, lambda: host.resources(node) == before)
    host.check_data()


def lose_the_link(host: Host) -> None:
    """The filters lose packets silently, as an adapter does. Without them a send fails, and on Linux 6.12 that leaves
    Soft-RoCE's queue pair 1 in the error state: no program can accept a connection there again."""
    cluster, node = host.cluster, host.owner()
    netdev = cluster.netdev(node)
    host.vm.sh(f"""tc qdisc add dev {netdev} clsact; tc filter add dev {netdev} egress matchall action trap
        tc filter add dev {netdev} ingress matchall action drop; ip link set {netdev} protodown on""")
    wait_in_guest("the report", 10, lambda: "its interface has no link" in str(cluster.status()["reasons"]))
    host.owner(other_than=node)
    host.check_data()
    host.vm.sh(f"ip link set {netdev} protodown off")
    wait_in_guest("the report to end", 10, lambda: "RDMA portal" not in str(cluster.status()["reasons"]))
    host.vm.sh(f"tc qdisc del dev {netdev} clsact")
    host.wait_for_paths(2)


def remove_the_adapter(host: Host) -> None:
    cluster, node = host.cluster, host.owner()
    before, netdev = host.resources(node), cluster.netdev(node)
    host.vm.sh(f"rdma link delete rxe_{netdev}")
    host.owner(other_than=node)
    host.check_data()
    assert host.resources(node) == (0, 0, 0)
    assert "TARGET_RDMA_PORTAL_DOWN" in [reason["code"] for reason in cluster.status()["reason_details"]]
    host.vm.sh(f"rdma link add rxe_{netdev} type rxe netdev {netdev}; chmod a+rw /dev/infiniband/*")
    host.wait_for_paths(2)
    wait_in_guest("the former resources", 20, lambda: host.resources(node) == before)
    wait_in_guest("the event", 10, lambda: "TARGET_RDMA_PORTAL_UP" in cluster.run("event", "list").stdout)


def use_an_awkward_adapter(host: Host) -> None:
    """It fails SEND WITH INVALIDATE, the data path has short queues, and the address moves to another adapter."""
    cluster, vm, node, address = host.cluster, host.vm, "sdt1", "10.77.0.1"
    log = pathlib.Path(vm.out, f"{node}.log")
    cluster.control("kill", node)
    vm.sh(f"""for each in one two; do
            ip link add $each up type dummy; rdma link add rxe_$each type rxe netdev $each; done
        ip address add {address}/24 dev one; chmod a+rw /dev/infiniband/*""")
    cluster.quirks, cluster.options = "bad_invalidate", f"--nvme-rdma {address}"
    ready = log.read_text().count("sdt_ready")
    vm.sh(f"export ASHLAR_RDMA_MAX_WR=64; {cluster.guest_script('start', node)}")
    wait_in_guest("the node", 30, lambda: log.read_text().count("sdt_ready") > ready)
    vm.sh(f"ip address del {address}/24 dev one; ip address add {address}/24 dev two")
    wait_in_guest("a new listener", 10, lambda: log.read_text().count(f"rdma_listening address={address}") == 2)
    assert vm.sh(f"{guest.TOP}/build/bin/nvme_rdma_probe {address} 4420 early") == "early: disconnected\n"
    assert "rdma_no_remote_invalidation adapter=rxe_two" in log.read_text()
    cluster.ashlar("host-group", "move", "g", node)
    vm.sh(re.sub(r"-a \S+", f"-a {address}", next(command for command in host.commands if "-t rdma" in command)))
    wait_in_guest("the disk", 30, lambda: not vm.attempt(f"sleep 0.5; test -b {DISKS[1]}")[0])
    host.check_data()


def test_a_host_group_over_rdma(cluster: RdmaCluster, tmp_path: pathlib.Path) -> None:
    with Initiator(tmp_path / "guest", cluster).booted() as vm:
        cluster.move_targets(vm)
        assert cluster.address("sdt1") in vm.sh(f"{cluster.bin}/ashlar host check --role sdt | grep -A1 ^nvme_rdma")
        host = Host(vm, cluster)
        host.connect("rdma", 2)
        for step in (discover, transfer_and_copy, make_mistakes, use_both_transports, reconnect, remove_the_adapter,
                     lose_the_link, lose_an_sds_and_the_leader, step_the_clock, fill_the_pool, restore_the_mdm):
            print(step.__name__, flush=True)
            step(host)
            assert not console.findings(vm.console())
        vm.sh("nvme disconnect-all")
        for node in cluster.ports_of:
            wait_in_guest("the memory to be returned", 20, lambda node=node: host.resources(node)[::2] == (0, 0))
        use_an_awkward_adapter(host)
