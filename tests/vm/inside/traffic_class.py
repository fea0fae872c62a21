# SPDX-License-Identifier: MIT
"""In the guest: the traffic class of the kernel client, SDSs, libashlar, a target node and an NVMe host.
Argument: the module."""
import collections
import concurrent.futures
import glob
import mmap
import os
import pathlib
import re
import threading
from collections.abc import Callable

import client
import kmod_rdma_lib as rdma
import softroce
from client import wait_until

NQN = "nqn.2026-01.com.example:guest"
BLOCK, CHUNKS = 64 << 10, 8
BYTES = BLOCK * CHUNKS
MANAGEMENT_QP = b"\0\0\1"  # the kernel's, for connection setup


def write_and_verify(dev: str) -> None:
    with open(os.open(dev, os.O_RDWR | os.O_DIRECT), "r+b", buffering=0) as disk:
        written, read = mmap.mmap(-1, BLOCK), mmap.mmap(-1, BLOCK)
        for chunk in range(CHUNKS):
            written[:] = os.urandom(BLOCK)
            os.pwrite(disk.fileno(), written, chunk << 20)
            os.preadv(disk.fileno(), [read], chunk << 20)
            assert read[:] == written[:]


def set_network(*options: str) -> None:
    client.ashlar("system", "set-network", *options)


class Fabric:
    """Clients use the first port, the SDSs the next two, and the portal the last."""

    def __init__(self) -> None:
        self.network = softroce.Network(1, ports=4)
        _, first, second, portal = (port.address for port in self.network.ports)
        self.cluster = client.Cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--transport", "rdma",
                                      "--address", first, "--address", second, "--targets", "1", "--nvme-rdma", portal)
        client.load_module()
        rdma.load_transport()
        self.agent = client.Agent()
        client.create("kernel", "8MiB")
        self.dev = client.attach("kernel")

    def classes(self, what: str, work: Callable[[], object]) -> collections.Counter[int]:
        """The bytes on the wire by class."""
        with softroce.capture(self.network) as packets:
            work()
        found: collections.Counter[int] = collections.Counter()
        for packet in packets:
            if packet.data[5:8] != MANAGEMENT_QP:
                found[packet.traffic_class] += len(packet.data)
        print(f"{what}: {len(packets)} packets, bytes by class {dict(found)}", flush=True)
        return found

    def expect(self, what: str, work: Callable[[], object], traffic_class: int, least_bytes: int) -> None:
        client.ashlar("wait", "healthy", "--timeout", "300")
        found = self.classes(what, work)
        assert set(found) == {traffic_class} and found[traffic_class] >= least_bytes

    def kernel_io(self) -> None:
        write_and_verify(self.dev)

    def wait_for_classes(self, *wanted: int) -> None:
        wait_until(f"the classes {wanted}", 10, lambda: set(self.classes("waiting", self.kernel_io)) == set(wanted))

    def has_warned(self, node: str, traffic_class: int) -> bool:
        log = pathlib.Path(self.cluster.dir, node, "log").read_text(encoding="utf-8")
        return bool(re.search(rf"event=rdma_class_differs \S+ class={traffic_class} expected=106", log))

    def restart_agent(self, *variables: str) -> None:
        self.agent.end()
        self.agent = client.Agent(wrapper=("env", *variables))


def change_under_load(fabric: Fabric) -> None:
    """A write crosses the wire twice with its replication, and a read once."""
    done = threading.Event()

    def load() -> None:
        while not done.is_set():
            fabric.kernel_io()

    fabric.expect("without a class", fabric.kernel_io, 0, 3 * BYTES)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        running = threads.submit(load)
        try:
            set_network("--rdma-traffic-class", "106")
        finally:
            done.set()
        running.result()
    fabric.wait_for_classes(106)
    fabric.expect("kernel client and replication", fabric.kernel_io, 106, 3 * BYTES)
    fabric.expect("libashlar", lambda: client.ashlar("bench", "--size", "8MiB", "--runtime", "1", "--queue-depth", "2",
                                                     "--verify", "--spin", "0"), 106, 8 * rdma.MIB)


def nvme_host(fabric: Fabric) -> None:
    client.create("published", "8MiB")
    client.ashlar("target", "publish", "published", "--protocol", "nvme-tcp", "--initiator", NQN)
    command, = re.findall(r"nvme connect -t rdma .*", client.ashlar("target", "show", "published"))
    client.run("modprobe", "nvme_rdma")
    wait_until("the volume", 30, lambda: client.ashlar_json("target", "show", "published")["state"] == "served")
    client.run(*command.split())
    dev, = wait_until("the namespace", 30, lambda: glob.glob("/dev/nvme?n1"))
    fabric.expect("NVMe host and target node", lambda: write_and_verify(dev), 106, 5 * BYTES)
    client.run("nvme", "disconnect-all")
    assert not fabric.has_warned("sdt1", 0)
    client.run("nvme", "discover", "--hostnqn", NQN, *command.split()[2:8])
    wait_until("the portal's warning", 10, lambda: fabric.has_warned("sdt1", 0))


def overrides(fabric: Fabric) -> None:
    fabric.restart_agent("ASHLAR_RDMA_TRAFFIC_CLASS=42")
    fabric.wait_for_classes(42, 106)
    wait_until("the SDS's warning", 10, lambda: fabric.has_warned("sds1", 42))
    rdma.unload_transport()
    rdma.load_transport("tos=74")
    fabric.wait_for_classes(74, 106)


def module_over_tcp(fabric: Fabric) -> None:
    """Only the module connects to the SDSs over TCP."""
    def dscps() -> set[int]:
        fabric.kernel_io()
        sockets = client.run("ss", "-HOnt", "--tos", "state", "established", "dport >= 7072 and dport < 7100")
        return {int(tos, 16) >> 2 for tos in re.findall(r"\btos:(\w+)", sockets)}

    fabric.restart_agent("ASHLAR_TRANSPORT=tcp")
    wait_until("unmarked TCP connections", 10, lambda: dscps() == {0})
    set_network("--tcp-dscp", "18")
    wait_until("marked TCP connections", 10, lambda: dscps() == {18})


def main() -> None:
    fabric = Fabric()
    for step in change_under_load, nvme_host, overrides, module_over_tcp:
        step(fabric)
    print(client.ashlar("event", "list"), "\nOK")


if __name__ == "__main__":
    main()
