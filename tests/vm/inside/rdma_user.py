# SPDX-License-Identifier: MIT
"""In the guest: fio through libashlar against real daemons over Soft-RoCE. Usage: rdma_user.py SCENARIO"""
import contextlib
import glob
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

import softroce
from lib.load import Program
from lib.wait import poll

TOP = pathlib.Path(__file__).resolve().parents[3]
DIR = "/tmp/cluster"
MIB = 1 << 20
SDSS = ("sds1", "sds2", "sds3")
SDS_PORTS = "7072-7074"
ENV_PORT = 5000
SMALL_LIMITS = {"ASHLAR_RDMA_MAX_SGE": "4", "ASHLAR_RDMA_MAX_WR": "16", "ASHLAR_RDMA_MAX_READS": "1"}
FIO = ["fio", f"--ioengine=external:{TOP}/build/fio/ashlar.so", "--thread", "--verify_fatal=1", "--verify_state_save=0",
       "--group_reporting", "--minimal"]
VERIFY_JOBS = ["--volume=data", "--verify=crc32c", "--rw=randwrite",
               "--name=sector", "--bs=512", "--size=64k", "--iodepth=8",
               "--name=small", "--bsrange=512-64k", "--offset=1m", "--size=2m", "--iodepth=8",
               "--name=medium", "--bsrange=64k-1m", "--offset=4m", "--size=4m", "--iodepth=2",
               "--name=large", "--bs=4m", "--offset=8m", "--size=4m"]
PASS_BYTES = 10 * MIB


def say(text):
    print(f"[{time.monotonic():6.1f}] {text}", flush=True)


def run(*argv):
    result = subprocess.run(argv, capture_output=True, text=True, timeout=600, check=False)
    assert result.returncode == 0, f"{argv}: {result.stdout[-3000:]}{result.stderr[-3000:]}"
    return result.stdout


def ashlar(*argv):
    return json.loads(run("ashlar", *argv, "--json", "--timeout", "300"))


def devcluster(*argv):
    return run(f"{TOP}/deploy/devcluster", *argv, "--dir", DIR)


def kill(name):
    nodes = json.loads(pathlib.Path(DIR, "cluster.json").read_text(encoding="utf-8"))["nodes"]
    os.kill(nodes[name]["pid"], signal.SIGKILL)


def wait_for(what, condition):
    start = time.monotonic()
    assert poll(300, condition, pause=0.5), f"timed out: {what}"
    say(f"{what} after {time.monotonic() - start:.1f} s")


def use_environment(exports):
    os.environ.update(re.findall(r"export (\w+)=(.*)", os.path.expandvars(exports)))


def count_tcp():
    """Counts in the kernel, independently of Ashlar's own statistics."""
    run("nft", f"""table inet test {{ chain out {{ type filter hook output priority 0;
        tcp dport {SDS_PORTS} counter; tcp sport {SDS_PORTS} counter; }}; }}""")


def tcp_bytes():
    counters = re.findall(r"bytes (\d+)", run("nft", "list", "table", "inet", "test"))
    assert len(counters) == 2
    return sum(map(int, counters))


def start_cluster(transport, *addresses, options=()):
    devcluster("up", "--mdm", "1", "--sds", "3", "--fault-sets", "3", "--devices", "1", "--device-size", "512MiB",
               "--pgs", "64", "--transport", transport, *options, *(f"--address={address}" for address in addresses))
    exports = devcluster("env")
    use_environment(exports)
    for name in ("data", "trim"):
        ashlar("volume", "create", "--pool", "pool1", "--name", name, "--size", "16MiB")
        ashlar("volume", "map", "--volume", name, "--sdc", "sdc1")
    count_tcp()
    say("cluster is up")
    return exports


def wait_in_sync():
    def in_sync():
        status = ashlar("status")
        return status["degraded_pgs"] == status["failed_pgs"] == 0
    wait_for("all PGs in sync", in_sync)


def wait_rdma_offered(count):
    wait_for(f"{count} addresses offer RDMA",
             lambda: sum("rdma" in row["transports"] for row in ashlar("sds-address", "list")["addresses"]) == count)


def check_discard():
    def job(name, mode, offset, size, pattern=None):
        verify = ["--verify=pattern", f"--verify_pattern={pattern}"] if pattern else []
        return [f"--name={name}", "--stonewall", f"--rw={mode}", f"--offset={offset}", f"--size={size}", *verify]
    run(*FIO, "--volume=trim", "--bs=256k", *job("fill", "write", "0", "2m", "0xa5"),
        *job("trim", "trim", "512k", "1536k"), *job("zero", "read", "512k", "1536k", "0x00"),
        *job("kept", "read", "0", "512k", "0xa5"))
    say("discard verified")


class Fio(Program):
    """fio writes and verifies until the block ends. Any failed or wrong I/O fails the scenario."""

    def __init__(self):
        self.verified = self.error = 0
        with open("/tmp/vm/client.log", "ab") as log:
            super().__init__([*FIO, "--status-interval=1", "--loops=1000000", *VERIFY_JOBS], stderr=log)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.proc.stdout:
            if line.startswith("3;"):
                fields = line.split(";")
                self.error, self.verified = self.error or int(fields[4]), int(fields[5]) * 1024

    def advance(self, when):
        """Return: the TCP bytes that it took to verify another pass."""
        goal, before = self.verified + PASS_BYTES, tcp_bytes()
        wait_for(f"{when}: verified a pass", lambda: self.verified >= goal or self.proc.poll() is not None)
        assert self.proc.poll() is None and not self.error
        return tcp_bytes() - before

    @contextlib.contextmanager
    def paused(self):
        """An overloaded guest keeps degrading PGs, and killing an SDS then would take their last replica."""
        self.proc.send_signal(signal.SIGSTOP)
        yield
        self.proc.send_signal(signal.SIGCONT)

    def __enter__(self):
        self.advance("start")
        return self

    def __exit__(self, failure, *_):
        self.proc.send_signal(signal.SIGKILL if failure else signal.SIGINT)
        self.proc.wait(120)
        self.reader.join()
        assert failure or (self.proc.returncode in (0, 128) and not self.error)
        say(f"fio verified {self.verified // MIB} MiB; TCP bytes: {tcp_bytes()}")


def check_network_test():
    wait_rdma_offered(3)
    paths = ashlar("network", "test", "--from", "sds1", "--to", "sds2")["paths"]
    assert [(p["transport"], p["result"]) for p in paths] == [("tcp", "ok"), ("rdma", "ok")]
    assert paths[1]["mtu"] == 4096 and paths[1]["bytes_per_second"] > 0
    assert tcp_bytes() > 0, "the counter must see the test's TCP traffic"


def basic():
    port = softroce.loopback()
    start_cluster("rdma")
    run(*FIO, *VERIFY_JOBS)
    check_discard()
    assert tcp_bytes() == 0
    assert port.counter("sent_pkts") > PASS_BYTES * 2 // 4096
    check_network_test()


def faults():
    port = softroce.loopback()
    start_cluster("rdma")
    with Fio() as load:
        with load.paused():
            wait_in_sync()
        kill("sds2")
        load.advance("sds2 killed")
        check_discard()
        devcluster("start", "sds2")
        wait_in_sync()
        port.delete_device()
        say("adapter deleted")
        port.add_device()
        load.advance("adapter added again")
    check_discard()
    wait_in_sync()
    assert tcp_bytes() == 0


def sealing():
    softroce.loopback()
    start_cluster("rdma")
    ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--compression", "zstd")
    run(*FIO, *VERIFY_JOBS)
    ashlar("volume", "seal", "data", "--wait")
    wait_for("the volume is sealed", lambda: ashlar("volume", "show", "data")["sealed_bytes"] >= PASS_BYTES)
    run(*FIO, "--verify_only", *VERIFY_JOBS)
    wait_in_sync()
    kill("sds2")
    run(*FIO, "--verify_only", *VERIFY_JOBS)
    assert tcp_bytes() == 0


def small_limits():
    os.environ.update(SMALL_LIMITS)
    faults()


def start_on_networks(networks: list[softroce.Network], *options: str) -> None:
    """Clients use each network's first port, and each SDS one of the others."""
    # The MDM takes the first address; management must survive the loss of any data network.
    start_cluster("rdma", softroce.loopback().address, options=options)
    for index, name in enumerate(SDSS, 1):
        for network in networks:
            ashlar("sds-address", "add", "--sds", name, "--address", network.ports[index].address)
    wait_rdma_offered(len(SDSS) * (1 + len(networks)))
    for name in SDSS:
        ashlar("sds-address", "set", "--sds", name, "--address", "10.77.0.1", "--role", "none")


def two_links():
    networks = [softroce.Network(number, ports=4) for number in (1, 2)]
    start_on_networks(networks)
    with Fio() as load:
        for cut, other in (networks, reversed(networks)):
            cut.cut()
            before = sum(port.counter("rcvd_pkts") for port in other.ports)
            load.advance(f"{cut.ports[0].address} cut")
            assert sum(port.counter("rcvd_pkts") for port in other.ports) - before > PASS_BYTES // 4096
            check_discard()
            cut.restore()
            load.advance("restored")
    wait_in_sync()
    assert tcp_bytes() == 0


def auto():
    port = softroce.loopback()
    start_cluster("auto", port.address)
    with Fio() as load:
        # Probes keep using TCP.
        wait_for("data uses RDMA", lambda: load.advance("adapter present") < PASS_BYTES // 4)
        port.delete_device()
        wait_for("data uses TCP", lambda: load.advance("adapter deleted") > PASS_BYTES)
        port.add_device()
        wait_for("data uses RDMA again", lambda: load.advance("adapter added") < PASS_BYTES // 4)
    assert "event=rdma_adapter_removed" in pathlib.Path("/tmp/vm/client.log").read_text(encoding="utf-8")


def encryption() -> None:
    network = softroce.Network(1, ports=4)
    start_on_networks([network], "--secure")
    ashlar("volume", "unmap", "trim", "sdc1")  # `required` waits for mappings that were never opened
    client_address, _, restarted, _ = (port.address for port in network.ports)

    def write_and_verify(pattern: bytes) -> None:
        run(*FIO, "--volume=data", "--name=pattern", "--rw=write:960k", "--bs=64k", "--io_size=1m", "--size=16m",
            "--iodepth=4", "--verify=pattern", f"--verify_pattern=0x{pattern.hex()}")

    def expect(link: str, packets: list[softroce.Packet], pattern: bytes, visible: bool) -> None:
        size, found = sum(len(p.data) for p in packets), sum(pattern in p.data for p in packets)
        say(f"{link}: {size} bytes of RoCE, the pattern in {found} of {len(packets)} packets")
        assert size >= 64 << 10 and bool(found) == visible

    for policy in ("off", "required"):
        ashlar("security", "encrypt", policy)
        wait_in_sync()
        pattern = os.urandom(8)
        with softroce.capture(network) as packets:
            write_and_verify(pattern)
        expect(f"{policy}, writes", [p for p in packets if p.source == client_address], pattern, policy == "off")
        expect(f"{policy}, reads", [p for p in packets if p.target == client_address], pattern, policy == "off")
        between_servers = [p for p in packets if client_address not in (p.source, p.target)]
        expect(f"{policy}, replication", between_servers, pattern, policy == "off")

        wait_in_sync()
        kill("sds2")
        pattern = os.urandom(8)
        write_and_verify(pattern)
        with softroce.capture(network) as packets:
            devcluster("start", "sds2")
            wait_in_sync()
        expect(f"{policy}, rebuild", [p for p in packets if p.target == restarted], pattern, policy == "off")
    run(*FIO, *VERIFY_JOBS)
    assert tcp_bytes() == 0


def trusted_fabric() -> None:
    port = softroce.loopback()
    start_cluster("auto", port.address, options=("--secure",))
    ashlar("volume", "unmap", "trim", "sdc1")

    def wait_paths(transport: str, encrypted: bool) -> None:
        wait_for(f"all paths use {transport} with encrypted={encrypted}", lambda: {(transport, encrypted)} == {
            (path["transport"], path["encrypted"]) for path in ashlar("path", "list")["paths"] if path["active"]})

    def advance(when: str) -> int:
        """Return: the TCP bytes that another 100 writes took."""
        goal, before = acks.stat().st_size + 100 * 16, tcp_bytes()
        wait_for(f"{when}: more writes", lambda: load.check() or acks.stat().st_size >= goal)
        return tcp_bytes() - before

    acks = pathlib.Path("/tmp/acks")
    acks.touch()
    load = Program(["ashlar-load", "--volume", "data", "--rw", "randrw", "--bs", "4k", "--qd", "4", "--verify",
                    "--runtime", "3600", "--ack-log", acks, "--json"], stderr=None)
    advance("start")
    ashlar("security", "encrypt", "required", "--trust-rdma", "on")
    wait_paths("rdma", False)
    assert ashlar("security", "status")["encryption"]["trusted_connections"]
    port.delete_device()
    wait_paths("tcp", True)
    assert advance("adapter deleted") > 100 * 4096
    port.add_device()
    wait_paths("rdma", False)
    assert not ashlar("security", "encrypt", "--trust-rdma", "off")["encryption"]["trusted_connections"]
    wait_paths("rdma", True)
    advance("trust withdrawn")
    shown = ashlar("security", "status")["encryption"]
    assert shown["plaintext_connections"] == shown["refused_connections"] == shown["handshake_failures"] == 0
    report = json.loads(load.stop()[0])
    assert report["errors"] == report["mismatches"] == 0


def say_packets(port):
    names = ("sent_pkts", "rcvd_pkts", "duplicate_request", "out_of_seq_request", "completer_retry_err", "rcvd_rnr_err")
    say(f"{port.address}: " + " ".join(f"{name}={port.counter(name)}" for name in names))


def server():
    """The peer guest of client(): sends it the cluster's environment, and kills an SDS when asked."""
    port = softroce.Port("eth1", "10.80.0.2")
    exports = start_cluster("rdma")
    with socket.create_server((port.address, ENV_PORT)) as listener, listener.accept()[0] as connection:
        connection.sendall(json.dumps(exports).encode() + b"\n")
        while command := connection.recv(1):
            say_packets(port)
            if command == b"s":
                wait_in_sync()
            elif command == b"k":
                kill("sds2")
            connection.sendall(b"%d\n" % tcp_bytes())


def client():
    port = softroce.Port("eth1", "10.80.0.1")
    count_tcp()
    with socket.socket() as connection:
        wait_for("servers are up", lambda: connection.connect_ex(("10.80.0.2", ENV_PORT)) == 0)
        replies = connection.makefile()
        use_environment(json.loads(replies.readline()))

        def ask_server(command):
            """Return: the servers' TCP bytes."""
            say_packets(port)
            connection.sendall(command)
            return int(replies.readline())
        with Fio() as load:
            with load.paused():
                ask_server(b"s")
            ask_server(b"k")
            load.advance("sds2 killed")
            port.delete_device()
            port.add_device()
            load.advance("adapter added again")
        check_discard()
        assert tcp_bytes() == ask_server(b"?") == 0


def main():
    scenarios = {f.__name__: f for f in (basic, faults, sealing, small_limits, two_links, auto, encryption,
                                         trusted_fabric, server, client)}
    try:
        scenarios[sys.argv[1]]()
        say("passed")
    finally:
        for log in glob.glob(f"{DIR}/*/log"):
            with contextlib.suppress(OSError):
                shutil.copy(log, f"/tmp/vm/{pathlib.Path(log).parent.name}.log")


if __name__ == "__main__":
    main()
