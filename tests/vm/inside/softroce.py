# SPDX-License-Identifier: MIT
"""In the guest: Soft-RoCE devices, on networks that exist only there.

As a program, `softroce.py` creates one device with the address 10.77.0.1."""
import contextlib
import os
import pathlib
import socket
import struct
import subprocess
from collections.abc import Iterator
from typing import NamedTuple

STRICT_VERBS = pathlib.Path(__file__).resolve().parents[3] / "build/bin/libstrict_verbs.so"
MTU = 9000  # allows RoCE's largest path MTU, 4096
ROCE_PORT = 4791
ETH_P_IP, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 0x800, 33, 263, 6


def batch(tool, *lines):
    """Runs commands of ip, tc or rdma in one process, because starting one is slow in a guest."""
    subprocess.run([tool, "-b", "-"], input="\n".join(lines) + "\n", text=True, check=True, timeout=300)


def load_modules():
    """Also subjects the programs started from now on to the rules of tests/vm/strict_verbs.c."""
    assert STRICT_VERBS.exists(), f"{STRICT_VERBS} is not built"
    os.environ["LD_PRELOAD"] = str(STRICT_VERBS)
    if not os.path.exists("/sys/module/rdma_rxe"):
        # Keeps crc32_pclmul from being loaded for the packet checksum: QEMU emulates its instructions slowly.
        subprocess.run(["modprobe", "-q", "crc32_generic"], check=False)
        subprocess.run(["modprobe", "-a", "rdma_rxe", "rdma_ucm"], check=True)


def sysctl(name, value):
    with open(f"/proc/sys/net/ipv4/{name}", "w", encoding="ascii") as f:
        f.write(str(value))


class Port:
    """A network interface with one address and a Soft-RoCE device."""

    def __init__(self, netdev, address):
        self.netdev, self.address, self.device = netdev, address, f"rxe_{netdev}"
        load_modules()
        self.add_device()

    def add_device(self):
        batch("rdma", f"link add {self.device} type rxe netdev {self.netdev}")

    def delete_device(self):
        """Like unplugging the adapter, except that TCP keeps working. Waits until all users have let go."""
        batch("rdma", f"link delete {self.device}")

    def cut(self):
        """Drops all packets that a port of a Network sends."""
        batch("tc", f"qdisc add dev {self.netdev} root netem loss 100%")

    def restore(self):
        batch("tc", f"qdisc del dev {self.netdev} root")

    def counter(self, name):
        """A counter of the device, such as sent_pkts."""
        folder = f"/sys/class/infiniband/{self.device}/ports/1/hw_counters"
        with open(f"{folder}/{name}", encoding="ascii") as f:
            return int(f.read())


def loopback(address="10.77.0.1", netdev="roce0"):
    """One port that all programs share. Its traffic never leaves the device, so it cannot be cut."""
    batch("ip", f"link add {netdev} mtu {MTU} type dummy", f"addr add {address}/24 dev {netdev}",
          f"link set {netdev} up")
    return Port(netdev, address)


class Network:
    """10.79.NUMBER.0/24 with a port for each of .1, .2, ... A connection leaves through the port of its source
    address, or through .1 if it has none. Traffic from an address to itself bypasses the network."""
    local_table_moved = False

    def __init__(self, number, ports=2):
        switch, prefix = f"net{number}", f"10.79.{number}"
        hosts = [(f"{switch}p{i}", f"{prefix}.{i}", f"02:00:00:00:{number:02x}:{i:02x}") for i in range(1, ports + 1)]
        lines = [f"link add {switch} mtu {MTU} type dummy", f"link set {switch} up"]
        # All addresses are local, and the local table would route them over the loopback interface.
        if not Network.local_table_moved:
            lines += ["rule add pref 100 lookup local", "rule del pref 0"]
            sysctl("conf/all/accept_local", 1)
            Network.local_table_moved = True
        first_table = 1000 + 256 * number
        for table, (netdev, address, mac) in enumerate(hosts, first_table):
            lines += [f"link add {netdev} link {switch} address {mac} type macvlan mode bridge",
                      f"addr add {address}/24 dev {netdev}", f"link set {netdev} up",
                      f"rule add pref 5 iif lo from {address} to {address} lookup local",
                      f"rule add pref 10 iif lo from {address} lookup {table}"]
            for _, other, other_mac in hosts:
                if other != address:
                    lines += [f"route add {other} dev {netdev} src {address} table {table}",
                              f"neigh add {other} lladdr {other_mac} dev {netdev} nud permanent"]
        batch("ip", *lines, f"rule add pref 20 iif lo lookup {first_table}")
        self.ports = [Port(netdev, address) for netdev, address, _ in hosts]

    def cut(self, percent=100):
        """Drops packets, TCP too. Soft-RoCE does not recover from `ip link set down` under load."""
        batch("tc", *(f"qdisc add dev {port.netdev} root netem loss {percent}%" for port in self.ports))

    def delay(self, ms):
        batch("tc", *(f"qdisc add dev {port.netdev} root netem delay {ms}ms" for port in self.ports))

    def restore(self):
        batch("tc", *(f"qdisc del dev {port.netdev} root" for port in self.ports))

    def block_setup(self):
        """Drops the packets for queue pair 1. As in a subnet manager outage, only new connections fail."""
        for port in self.ports:
            batch("tc", f"qdisc add dev {port.netdev} root handle 1: prio",
                  f"qdisc add dev {port.netdev} parent 1:3 netem loss 100%",
                  f"filter add dev {port.netdev} parent 1: protocol ip prio 1 u32 match ip protocol 17 0xff "
                  "match ip dport 4791 0xffff match u32 1 0xffffff at 32 flowid 1:3",
                  f"filter add dev {port.netdev} parent 1: protocol all prio 2 u32 match u32 0 0 flowid 1:1")


class Packet(NamedTuple):
    source: str
    target: str
    data: bytes
    traffic_class: int


@contextlib.contextmanager
def capture(network: Network) -> Iterator[list[Packet]]:
    """After the block, the list holds every RoCE packet that a port has received."""
    packets: list[Packet] = []
    with contextlib.ExitStack() as stack:
        taps = [stack.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)) for _ in network.ports]
        for tap, port in zip(taps, network.ports):
            tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 128 << 20)
            tap.bind((port.netdev, ETH_P_IP))
        yield packets
        for tap in taps:
            count, dropped = struct.unpack("II", tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
            assert not dropped, "the capture is incomplete"
            for ip in (tap.recv(MTU) for _ in range(count)):
                if ip[9] == socket.IPPROTO_UDP and int.from_bytes(ip[22:24], "big") == ROCE_PORT:
                    packets.append(Packet(socket.inet_ntoa(ip[12:16]), socket.inet_ntoa(ip[16:20]), ip[28:], ip[1]))


if __name__ == "__main__":
    loopback()
