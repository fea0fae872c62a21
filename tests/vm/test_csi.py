# SPDX-License-Identifier: MIT
"""The CSI node plugin in a guest, with the kernel client and with Linux's NVMe/TCP initiator, on a secure cluster."""
import contextlib
import shutil
import subprocess

import pytest

from lib.cluster import DevCluster
from lib.csi.driver import MIB, Client, Controller, Pod, capability, refused, retried, tree
from lib.csi.host import NEEDS_ROOT, Host, read, write
from lib.env import BIN
from lib.gateway import second_gateway
from lib.vm import guest, kmod
from lib.vm.initiator import Initiator, debian13_kernel
from lib.wait import wait_in_guest

pytestmark = [pytest.mark.full, NEEDS_ROOT]

FIO = ("fio --name=load --size=8M --rw=randwrite --bsrange=4k-128k --ioengine=libaio --direct=1 --iodepth=8 "
       "--verify=crc32c --verify_fatal=1 --verify_state_save=0 --filename")
EXT4, XFS, BLOCK = capability("ext4"), capability("xfs"), capability()
OLD, NEW = b"old\n" * 1024, b"new\n" * 1024


class GuestNode:
    kubelet = "/run/kubelet"

    def __init__(self, vm, csi, transport):
        self.vm, self.transport = vm, transport
        shutil.copytree(tree(), f"{vm.out}/csi")
        vm.sh(f"""mkdir -p {self.kubelet}; modprobe -a ext4 xfs; cp -r /tmp/vm/csi /run/csi
            python3 {guest.HERE}/inside/forward.py {vm.address} 9000 /run/csi.sock &""")
        if transport == "kernel":
            csi.add_node("guest")
            token = csi.cluster.ashlar("token", "create", "--kind", "sdc", "--name", "guest")["token"]
            vm.sh(f"""modprobe -q libcrc32c || :; insmod {kmod.module()}; mkdir -p /var/lib/ashlar/agent; umask 077
                echo {token} >/var/lib/ashlar/agent/join-token; echo ASHLAR_SDC_NAME=guest >/etc/default/ashlar-sdc
                ASHLAR_SDC_NAME=guest {BIN}/ashlar-sdc --mdm {csi.cluster.env['ASHLAR_MDM']} \\
                    --state-dir /var/lib/ashlar/agent >/tmp/vm/agent.log 2>&1 &""")
        self.plugin = Client(f"{vm.address}:9000")
        self.start_plugin()

    def start_plugin(self):
        self.vm.sh("""/run/csi/ashlar-csi node --node-name guest --socket /run/csi.sock --state-dir /run/state \\
            >>/tmp/vm/plugin.log 2>&1 & echo $! >/run/plugin.pid""")
        info = retried(self.plugin.NodeGetInfo)
        assert f"csi.ashlar.storage/{self.transport}" in info.accessible_topology.segments
        self.id = info.node_id

    def set_link(self, state):
        subprocess.run(["ip", "link", "set", self.vm.tap, state], check=True)

    def live_paths(self):
        return self.vm.attempt("sleep 0.5; cat /sys/class/nvme/*/state")[1].split().count("live")


def use_and_grow(csi, node, using, parameters):
    """The plugin is killed during the I/O."""
    vm, pod = node.vm, Pod(csi, node, csi.create(320 * MIB, using, **parameters), using).start()
    file = pod.target if using is BLOCK else f"{pod.target}/load"
    vm.sh(f"""rm -f /run/stop /run/done /run/rounds
        (until [ -e /run/stop ]; do {FIO} {file} >/run/fio 2>&1 || exit; echo >>/run/rounds; done; touch /run/done) &
        kill -9 $(cat /run/plugin.pid)""")
    wait_in_guest("I/O without the plugin", 60, lambda: not vm.attempt("sleep 0.5; test -e /run/rounds")[0])
    node.start_plugin()
    assert pod.expand(640 * MIB) == 640 * MIB
    stats = pod.stats()
    assert stats.usage[0].total > 500 * MIB and not stats.volume_condition.abnormal
    vm.sh("touch /run/stop; timeout 200 sh -c 'until [ -e /run/done ]; do sleep 0.5; done' || ! cat /run/fio")
    snapshot = csi.snapshot(pod.volume)
    restored = Pod(csi, node, csi.create(1024 * MIB, using, source=snapshot, **parameters), using).start()
    assert restored.stats().usage[0].total > 900 * MIB
    vm.sh(f"{FIO} {file.replace(pod.target, restored.target)} --verify_only")
    for each in (pod, restored):
        each.stop()
        csi.delete(each.volume)


def read_only(csi, node, other, parameters):
    """Only the first reader of a clone replays its journal, and a raw device takes no writes from a reader."""
    vm, source = node.vm, Pod(csi, node, csi.create(32 * MIB, EXT4, **parameters), EXT4).start()
    vm.sh(f"echo data | dd of={source.target}/file conv=fsync")
    using = capability("ext4", "MULTI_NODE_READER_ONLY")
    reader = Pod(csi, node, csi.create(32 * MIB, using, source=source.volume, **parameters), using)
    source.stop()
    csi.attach(reader.volume, other.id, using)
    refused("FAILED_PRECONDITION", "journal", retried, reader.attach().stage)
    reader.stop()
    csi.detach(reader.volume, other.id)
    assert vm.sh(f"cat {reader.start().target}/file") == "data\n"
    reader.stop()
    raw = Pod(csi, node, source.volume, BLOCK).attach()
    retried(raw.stage)
    for protected in (True, False):
        raw.publish(readonly=protected)
        assert bool(vm.attempt(f"dd if=/dev/zero of={raw.target} bs=4k count=1 conv=fsync")[0]) == protected
        raw.unpublish()
    raw.stop()


def fence(csi, node, other, parameters):
    """The guest is cut off with a write in flight and one cached. It gets the volume back before it can notice."""
    vm, old = node.vm, Pod(csi, node, csi.create(32 * MIB, EXT4, **parameters), EXT4).start()
    vm.sh(f"cd {old.target}; yes old | head -c 4096 | tee direct >cached; sync")
    node.set_link("down")
    vm.sh(f"""rm -f /run/late; yes late | head -c 4096 >/run/block; dd if=/run/block of={old.target}/cached conv=notrunc
        (dd if=/run/block of={old.target}/direct bs=4k oflag=direct conv=notrunc && echo landed || echo failed) \\
            >/run/late 2>/dev/null &
        until grep -qs '[1-9]' /sys/block/ashlar*/inflight /sys/block/nvme*/inflight || grep -qs connecting \\
            /sys/class/nvme/*/state; do sleep 0.2; done""")
    old.detach()
    elsewhere = Pod(csi, other, old.volume, EXT4)
    elsewhere.context = csi.attach(old.volume, other.id, EXT4, volume_context={"transport": "kernel"})
    retried(elsewhere.stage)
    elsewhere.publish()
    for name in ("direct", "cached"):
        assert read(other.path(f"{elsewhere.target}/{name}"), 4096) == OLD
        write(other.path(f"{elsewhere.target}/{name}"), NEW)
    elsewhere.stop()
    new = Pod(csi, node, old.volume, EXT4).attach()
    node.set_link("up")
    assert wait_in_guest("the late write to end", 60, lambda: vm.sh("sleep 0.5; cat /run/late")) == "failed\n"
    assert retried(old.stats).volume_condition.abnormal
    retried(new.publish)
    assert vm.sh(f"cat {new.target}/direct {new.target}/cached").encode() == 2 * NEW
    old.unpublish()
    new.stop()
    csi.delete(old.volume)


def change_target_nodes(csi, node, parameters):
    """A node that was down at staging gets a path later, and can then take over."""
    csi.cluster.control("kill", "sdt2")
    pod = Pod(csi, node, csi.create(**parameters), BLOCK).start()
    assert node.live_paths() == 1
    csi.cluster.control("start", "sdt2")
    wait_in_guest("the second path", 60, lambda: node.live_paths() == 2)
    csi.cluster.control("kill", "sdt1")
    node.vm.sh(f"{FIO} {pod.target}")
    pod.stop()
    csi.delete(pod.volume)


@pytest.mark.parametrize("transport, authenticated", [("kernel", False), ("nvme-tcp", False), ("nvme-tcp", True)])
def test_volumes_in_a_guest(tmp_path, transport, authenticated):
    parameters = {"transport": transport, "insecure": str(transport != "kernel" and not authenticated).lower()}
    kernel = debian13_kernel() if authenticated else None
    if transport == "kernel":
        kmod.module()
    with contextlib.ExitStack() as stack:
        cluster = DevCluster(tmp_path / "cluster", "--secure", "--netns", "--sds", "3", "--targets", "2", "--pgs", "32",
                             "--device-size", "4GiB")
        stack.callback(cluster.down)
        _, cluster.env["ASHLAR_GATEWAY"] = second_gateway(cluster)
        csi = Controller(cluster)
        other = stack.enter_context(contextlib.closing(Host(csi, "other")))
        vm = stack.enter_context(Initiator(tmp_path / "guest", cluster, kernel).booted())
        node = GuestNode(vm, csi, transport)
        for using in (EXT4,) if authenticated else (EXT4, XFS, BLOCK):
            use_and_grow(csi, node, using, parameters)
        read_only(csi, node, other, parameters)
        fence(csi, node, other, parameters)
        if transport != "kernel":
            change_target_nodes(csi, node, parameters)
        if transport != "kernel" and not authenticated:
            pod = Pod(csi, node, csi.create(transport=transport), BLOCK).attach()
            refused("UNAVAILABLE", "lacks NVMe authentication", pod.stage)
            pod.stop()
        vm.sh(f"! grep {node.kubelet} /proc/mounts && ! ls /sys/class/nvme/* && test -z \"$(ls /run/state)\"")
