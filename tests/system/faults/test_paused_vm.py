# SPDX-License-Identifier: MIT
"""A VM with an SDS and a client is paused, clock included, and resumes without its network."""
import contextlib
import copy
import json
import os
import pathlib
import signal
import subprocess
import time
import uuid

import nbd
import pytest

from lib.clock import FakeClock
from lib.ports import listens_at
from lib.wait import poll, wait_until

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]
MIB, BLOCK, CHUNKS = 1 << 20, 4096, 32


def namespace(c):
    """That of sds1, and also its kernel ID."""
    return f"ash{c.data()['base_port']}-sds1"


def connect_from_another_address(c):
    """Local connections to sds1 then look like those from a container."""
    own, source = c.data()["nodes"]["sds1"]["ip"], "192.0.2.1"
    for command in (f"addr add {source}/32 dev lo", f"route replace local {own} dev eth0 table local src {source}"):
        subprocess.run(["ip", "-n", namespace(c), *command.split()], check=True)


class ClientInVm:
    """`ashlar nbd` in the network namespace of sds1."""

    def __init__(self, c, kernel):
        path = os.path.join(c.logs, "vm.sock")
        with open(os.path.join(c.logs, "vm.log"), "wb") as log:
            self.proc = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{namespace(c)}", f"{c.bin}/ashlar", "nbd", "--volume", "v",
                 "--socket", path], env=dict(c.env, ASHLAR_KERNEL_ID=kernel), stdout=log, stderr=log)
        c.servers.append(self)
        wait_until("the NBD socket", 30, lambda: listens_at(path))
        self.handle = nbd.NBD()
        self.handle.connect_uri(f"nbd+unix:///v?socket={path}")
        self.read = []

    def start_reads(self):
        for chunk in range(CHUNKS):
            buffer = nbd.Buffer(BLOCK)
            self.handle.aio_pread(buffer, chunk * MIB, lambda error, buffer=buffer: self.read.append(
                None if error.value else bytes(buffer.to_bytearray()[:1])) or 1)

    def results(self):
        if self.handle.aio_in_flight():
            self.handle.poll(20)
        return self.read


@contextlib.contextmanager
def paused_and_cut_off(c, clock):
    """Signals the SDS directly, because any delay between a signal and the clock's step uses up its leases."""
    pid = c.pids()["sds1"]
    os.kill(pid, signal.SIGSTOP)
    since = time.monotonic()
    c.control("isolate", "sds1")
    yield
    clock.set(since - time.monotonic())
    os.kill(pid, signal.SIGCONT)


def fill(handle, byte):
    for chunk in range(CHUNKS):
        handle.pwrite(byte * BLOCK, chunk * MIB)


@pytest.mark.parametrize("control", (False, True), ids=("default", "control"))
@pytest.mark.parametrize("shared, container", (("before", False), ("during", False), ("during", True)))
def test_a_shared_volume_is_never_stale(make_cluster, control, shared, container):
    """The control shows that the window exists: its SDS confirms nothing, or its container claims another kernel."""
    options = ["--no-read-confirm"] if control and not container else []
    if shared == "during" and " hypervisor" not in pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"):
        pytest.skip("the SDS must run in a virtual machine")
    c = make_cluster("--netns", "--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "256MiB")
    pathlib.Path(c.dir, "cluster.json").write_text(json.dumps(c.data() | {"sds_options": options}), encoding="utf-8")
    clock = FakeClock(pathlib.Path(c.logs, "clock"))
    c.control("stop", "sds1")
    with clock.active(monotonic=True):
        c.control("start", "sds1")
    other = copy.copy(c)
    other.env = dict(c.env, ASHLAR_SDC_GUID=str(uuid.uuid4()), ASHLAR_SDC_NAME="sdc2")
    c.ashlar("sdc", "add", "sdc2", "--guid", other.env["ASHLAR_SDC_GUID"])
    c.ashlar("wait", "rebalanced")
    c.volume("v", f"{CHUNKS}MiB")
    assert c.ashlar("device", "show", "sds1-d1")["primaries"]
    writer = nbd.NBD()

    def share():
        c.ashlar("volume", "map", "v", "sdc2", "--shared")
        writer.connect_uri(other.nbd("v").uri)
    if shared == "before":
        share()
    if container:
        connect_from_another_address(c)
    client = ClientInVm(c, namespace(c) if container and not control else "another")
    fill(client.handle, b"o")
    for chunk in range(CHUNKS):  # the first reads after a new connection are always confirmed
        assert client.handle.pread(BLOCK, chunk * MIB) == b"o" * BLOCK

    with paused_and_cut_off(c, clock):
        if shared == "during":
            share()
        fill(writer, b"n")
        client.start_reads()
    stale = poll(2, lambda: b"o" in client.results())
    assert stale == control
    c.control("rejoin", "sds1")
    wait_until("the reads", 30, lambda: len(client.results()) == CHUNKS)
    assert control or set(client.read) == {b"n"}
