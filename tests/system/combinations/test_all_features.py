# SPDX-License-Identifier: MIT
"""Every data service on the same volumes of a secure cluster, under one fault at a time.

Each front end has a volume behind write-back caches. It is snapshotted, backed up and replicated while it migrates
between a three-replica pool and a stretched pool. Each test runs with mirrors alone, and with sealing in all pools.
The second run also requires encryption in both clusters, and its NVMe host uses TLS.
"""
import contextlib
import errno
import json
import os
import pathlib
import random
import shutil
import struct
import types

import nbd
import pytest

from lib import drills, iscsi, links, nvme_tcp, offload, sealing, vhost
from lib.clock import DAY, restart_with_clock
from lib.csi.driver import Controller, retried
from lib.machines import new_disk, wait_state
from lib.migration import POOLS, add_pool, migrations
from lib.nbd_server import Server
from lib.nvme_tls import Psk, new_key
from lib.replication import pair, sync, wait_group
from lib.rot import places, rot
from lib.sideline import advice, sidelined, starved
from lib.snapshots import MIB, assert_contents, attached, refused
from lib.wait import wait_until

pytestmark = pytest.mark.full

SIZE, BLOCK = 4 * MIB, 4096
IQN, NQN = "iqn.2026-01.com.example:a", "nqn.2026-01.com.example:a"
SMALL = ("--pgs", "16", "--device-size", "512MiB", "--sdr", "1")


def publish(c, protocol, host, access=("--insecure",)):
    """Through the host group that is named like the protocol, if there is one."""
    if protocol in [group["name"] for group in c.ashlar("host-group", "list")["host_groups"]]:
        c.ashlar("host-group", "add-host", protocol, "--initiator", host, *access)
        c.ashlar("target", "publish", protocol, "--host-group", protocol)
    else:
        c.ashlar("target", "publish", protocol, "--protocol", protocol, "--initiator", host, *access)
    return c.ashlar("target", "show", protocol)


class Iscsi:
    def __init__(self, c):
        self.session = iscsi.connect(IQN, publish(c, "iscsi", IQN))

    def read(self, offset, length):
        return self.session.read(offset // 512, length // 512)

    def write(self, offset, data):
        assert self.session.write(offset // 512, data) == iscsi.GOOD
        assert self.session.command(struct.pack("B9x", 0x35)) == iscsi.GOOD  # SYNCHRONIZE CACHE

    def close(self):
        self.session.close()


def nvme_host(c):
    key = pathlib.Path(c.dir, "nvme.key")
    shown = publish(c, "nvme-tcp", NQN, ("--secret-file", key) if key.exists() else ("--insecure",))
    wait_until("the node to know the publication", 20, lambda: nvme_tcp.discover(shown["urls"][0], NQN))
    if not key.exists():
        return nvme_tcp.Multipath(shown["urls"], NQN)
    urls = [f"nvme+tcp://{portal}/{shown['target']}" for portal in shown["tls_portals"]]
    return nvme_tcp.Multipath(urls, NQN, psk=Psk(key.read_text()))


def vhost_guest(c):
    name = f"hv{len(c.servers)}"
    host = vhost.add_host(c, name)
    c.ashlar("volume", "map", "vhost", name)
    return vhost.Client(vhost.Server(c, name, ["vhost"], sdc=host).socket("vhost"))


class CsiNode:
    """The CSI controller attaches the volume, and an NBD server stands in for the kernel client."""

    def __init__(self, c):
        self.csi = c.csi
        self.node = self.csi.add_node(f"node{len(c.servers)}")
        handle = f"{self.csi.api.get_system()['uuid']}/{next(self.csi.api.list_volumes(name='csi'))['id']}"
        self.volume = types.SimpleNamespace(volume_id=handle, volume_context={})
        retried(self.csi.attach, self.volume, self.node.id)
        self.disk = Server(c, self.node.name, ["csi"], "--guid", self.node.guid).connect("csi")

    def read(self, offset, length):
        return self.disk.pread(length, offset)

    def write(self, offset, data):
        self.disk.pwrite(data, offset, nbd.CMD_FLAG_FUA)

    def use_a_claim(self, name):
        """Restores a snapshot into a larger claim, attaches that, and deletes both."""
        snapshot = retried(self.csi.snapshot, self.volume, name)
        claim = retried(self.csi.create, 2 * SIZE, name=name, source=snapshot)
        retried(self.csi.attach, claim, self.node.id)
        retried(self.csi.detach, claim, self.node.id)
        retried(self.csi.delete, claim)
        retried(self.csi.DeleteSnapshot, snapshot_id=snapshot.snapshot_id)

    def close(self):
        retried(self.csi.detach, self.volume, self.node.id)


FRONT_ENDS = {"iscsi": Iscsi, "nvme-tcp": nvme_host, "vhost": vhost_guest, "csi": CsiNode}


class Stack:
    def __init__(self, make_cluster, seals):
        self.c = c = make_cluster(*SMALL, "--secure", "--sites", "--targets", "1", "--nvme-tls", "--gateway")
        c.csi = Controller(c)
        self.dr = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", *(["--secure"] if seals else []))
        self.encrypted = (c, self.dr) if seals else ()
        self.rng, self.rounds, self.frozen = random.Random(1), 0, {}
        self.full_stream_round, self.written = 0, []
        self.data = {name: bytearray(SIZE) for name in FRONT_ENDS}
        pair(c, self.dr)
        add_pool(c, "--pgs", "16", "--replicas", "3")
        self.seals = seals
        codes = ((c, "pool1", "1+1"), (c, "pool2", "2+2"), (self.dr, "pool1", "1+1")) if seals else ()
        for cluster, pool, code in codes:
            cluster.ashlar("pool", "set", pool, "--erasure-code", code, "--compression", "zstd", "--seal-after", "1s")
        for pool in POOLS:
            c.ashlar("pool", "set", pool, "--read-from", "nearest")
        self.add_caches()
        for name in FRONT_ENDS:
            c.ashlar("volume", "create", name, "--size", SIZE, "--pool", "pool2")
        grouped = "nvme-tcp" if seals else "iscsi"
        c.ashlar("host-group", "create", grouped, "--protocol", grouped)
        if self.encrypted:
            pathlib.Path(c.dir, "nvme.key").write_text(new_key())
        self.hosts = {name: connect(c) for name, connect in FRONT_ENDS.items()}
        for sdc in c.ashlar("sdc", "list")["sdcs"]:
            c.ashlar("sdc", "set-site", sdc["name"], "--site", "west")
        self.members = [word for name in FRONT_ENDS for word in ("--volume", name)]
        c.ashlar("replication", "create", "g", "--peer", "dr", "--rpo", "1h", *self.members)
        self.backup = pathlib.Path(c.dir, "mdm.backup")
        c.ashlar("mdm", "backup", self.backup)
        for cluster in self.encrypted:
            cluster.ashlar("security", "encrypt", "required")

    def read(self, name):
        return b"".join(self.hosts[name].read(at, 65536) for at in range(0, SIZE, 65536))

    def add_caches(self):
        c = self.c
        for pool in POOLS:
            c.ashlar("pool", "set", pool, "--media", "hdd")
        for sds in c.ashlar("sds", "list", "--names")["sds"]:
            with open(os.path.join(c.dir, f"{sds}.ssd"), "wb") as f:
                f.truncate(64 * MIB)
            c.ashlar("cache", "add", "--sds", sds, "--path", f.name, "--mode", "write-back")

    def offload_copies(self):
        """From the first chunk to the last."""
        length, session = 4 * BLOCK, self.hosts["iscsi"].session
        source, to = (start + 512 * self.rng.randrange((MIB - length) // 512) for start in (0, SIZE - MIB))
        name = offload.designator(session)
        assert offload.extended_copy(session, (name, source, name, to, length)) == iscsi.GOOD
        self.hosts["nvme-tcp"].call(lambda path: offload.nvme_copy(path, to, (source, length)))
        for data in (self.data["iscsi"], self.data["nvme-tcp"]):
            data[to:to + length] = data[source:source + length]

    def work(self):
        """Writes through each front end, then takes a snapshot, an incremental backup and a recovery point."""
        self.offload_copies()
        for name, host in self.hosts.items():
            for chunk in range(0, SIZE, MIB):
                at, block = chunk + BLOCK * self.rng.randrange(MIB // BLOCK), self.rng.randbytes(BLOCK)
                host.write(at, block)
                self.data[name][at:at + BLOCK] = block
                self.written.append(block)
            snapshot, stream = f"{name}-{self.rounds}", os.path.join(self.c.dir, f"{name}-{self.rounds}.stream")
            self.c.ashlar("snapshot", "create", snapshot, "--volume", name)
            self.frozen[snapshot] = bytes(self.data[name])
            base = ("--from", f"{name}-{self.rounds - 1}") if self.rounds > self.full_stream_round else ()
            restored = f"restored{self.full_stream_round}-{name}"
            for c, args in ((self.c, ("export", snapshot, "--output", stream, *base)),
                            (self.dr, ("import", restored, "--input", stream, "--name", snapshot,
                                       *(() if base else ("--pool", "pool1"))))):
                done = c.run("snapshot", *args)
                assert done.returncode == 0, done.stderr
        self.hosts["csi"].use_a_claim(f"round{self.rounds}")
        sync(self.c)
        self.rounds += 1

    def predict(self):
        """Each front end's volume has data at both sites, wherever its migration stands."""
        for scenario in self.c.ashlar("rebuild", "what-if")["scenarios"]:
            assert scenario["outcome"] != "unaffected" or not scenario["pools"], scenario
        exposed = self.c.ashlar("rebuild", "what-if", "--site", "west", "--all-policies")["volumes"]
        assert {volume["name"] for volume in exposed} >= set(FRONT_ENDS)

    def start_migrations(self):
        """They stay paused until finish(), so that the fault meets them."""
        for name, host in self.hosts.items():
            self.data[name][:] = self.rng.randbytes(SIZE)
            for at in range(0, SIZE, 65536):
                host.write(at, bytes(self.data[name][at:at + 65536]))
            if self.seals:
                sealing.seal(self.c, name)
            with self.c.turnstile("migration", "rebalance"):
                self.c.ashlar("volume", "migrate", name, "--pool", "pool1")
                wait_until(f"{name} to migrate", 20, lambda: all(m["state"] != "queued" for m in migrations(self.c)))
                self.c.ashlar("volume", "migrate", name, "--pause")

    def finish(self):
        c = self.c
        assert len(migrations(c)) == len(FRONT_ENDS)
        for name in FRONT_ENDS:
            c.ashlar("volume", "migrate", name, "--resume")
        wait_until("the migrations to end", 60, lambda: not migrations(c))
        c.wait_in_sync()
        self.work()
        for name in self.hosts:
            assert c.ashlar("volume", "show", name)["pool"] == "pool1"
            assert self.read(name) == self.data[name], name
        assert all(row["write_hits"] for row in c.ashlar("cache", "list")["caches"] if row["sds"] != "sds1")
        if self.seals:
            assert sealing.wait_protected(c)["sealed_chunks"]
        restored = {f"restored{self.full_stream_round}-{name}": data for name, data in self.data.items()}
        assert_contents(self.dr, self.data | restored)
        assert_contents(c, {name: data for name, data in self.frozen.items() if name.endswith("-0")})
        for cluster in self.encrypted:
            shown = cluster.ashlar("security", "status")["encryption"]
            assert shown["policy"] == "required" and shown["encrypted_connections"], shown
            assert shown["plaintext_connections"] == shown["refused_connections"] == shown["damaged_records"] == 0


@contextlib.contextmanager
def sds_down_and_rotation(stack):
    """The SDS that is down keeps the rotation pending."""
    c = stack.c
    c.control("kill", "sds1")
    c.wait_down("sds1")
    c.ashlar("security", "rotate", "--no-wait")
    yield
    assert c.ashlar("security", "status")["pending"]
    c.control("start", "sds1")


@contextlib.contextmanager
def new_leader_with_wrong_clock(stack):
    c = stack.c
    leader = c.leader()
    restart_with_clock(c, *({"mdm1", "mdm2"} - {leader}), offset_s=DAY)
    c.control("kill", leader)
    wait_until("another leader", 20, lambda: c.leader() not in (None, leader))
    wait_group(c, role="source")
    yield
    c.control("start", leader)


@contextlib.contextmanager
def servers_crash_together(stack):
    c = stack.c
    c.control("kill", "sds", "mdm", "sdr")
    c.control("start", "sds", "mdm", "sdr")
    wait_until("a leader", 30, c.leader)
    c.wait_in_sync()
    yield


@contextlib.contextmanager
def servers_restart_warm(stack):
    c = stack.c
    for row in c.ashlar("cache", "list")["caches"]:
        sds = row["sds"]
        c.control("stop", sds)
        c.wait_down(sds)
        c.control("start", sds)
        c.wait_in_sync()
    wait_until("kept lines", 20, lambda: all(row["kept_bytes"] for row in c.ashlar("cache", "list")["caches"]))
    yield


@contextlib.contextmanager
def pools_were_full(stack):
    c = stack.c
    for pool in POOLS:
        c.ashlar("volume", "create", f"fill-{pool}", "--size", "2GiB", "--pool", pool)
        c.ashlar("volume", "set", f"fill-{pool}", "--seal", "off")
        with attached(c, f"fill-{pool}") as disk, pytest.raises(nbd.Error) as failure:
            for at in range(0, disk.get_size(), MIB):
                disk.pwrite(b"x" * BLOCK, at)
        assert failure.value.errnum == errno.ENOSPC
    for name in FRONT_ENDS:
        stream = pathlib.Path(c.dir, f"{name}-full.stream")
        assert c.run("snapshot", "export", f"{name}-0", "--output", stream).returncode == 0
        assert stream.stat().st_size == pathlib.Path(c.dir, f"{name}-0.stream").stat().st_size
    for pool in POOLS:
        c.ashlar("volume", "delete", f"fill-{pool}", "--force", "--purge")
        wait_until("the space to return", 30, lambda p=pool: c.ashlar("pool", "show", p)["used_bytes"] < 100 * MIB)
    yield


@contextlib.contextmanager
def mdms_are_restored(stack):
    """The backup is older than the snapshots, the recovery point, the migrations and the encryption policy."""
    c = stack.c
    state = pathlib.Path(c.dir, "mdm1", "state")
    c.control("kill", "mdm")
    shutil.rmtree(state)
    state.mkdir()
    assert c.run("--state-dir", state, "--import-backup", stack.backup, program="ashlar-mdm").returncode == 0
    c.control("start", "mdm1")
    c.env["ASHLAR_CREDENTIALS"] = str(state / "credentials")
    restore = ("mdm", "restore", "--address", "{ip}:{port}".format(**c.data()["nodes"]["mdm1"]))
    wait_until("the plan", 40, lambda: json.loads(c.run(*restore, "--json").stdout or "{}").get("blockers") == [])
    c.ashlar(*restore, "--apply")
    wait_until("a leader", 20, c.leader)
    c.wait_in_sync()
    yield


@contextlib.contextmanager
def one_server_rots(stack):
    """Every block that was written decays on the disks and the SSD of one SDS."""
    c = stack.c
    paths = [device["path"] for device in c.ashlar("device", "list", "--sds", "sds2")["devices"]]
    found = {path: [at for block in stack.written for at in places(path, block)]
             for path in (*paths, os.path.join(c.dir, "sds2.ssd"))}
    assert any(found.values())
    for path, offsets in found.items():
        rot(path, offsets)
    yield


@contextlib.contextmanager
def data_loss_is_accepted(stack):
    """The migrations' source pool loses two disks while a third is stale, so a chunk may return to earlier contents."""
    c, lost = stack.c, ("sds2", "sds3")
    earlier = {name: bytes(data) for name, data in stack.data.items()}
    c.control("kill", "sds1")
    c.wait_down("sds1")
    stack.work()
    for host in stack.hosts.values():
        host.close()
    for name in ("iscsi", "nvme-tcp"):
        c.ashlar("target", "unpublish", name)
    for mapping in c.ashlar("mapping", "list", "--volume", "vhost")["mappings"]:
        c.ashlar("volume", "unmap", "vhost", mapping["sdc"])
    c.control("kill", *lost)
    c.control("start", "sds1")
    for sds in lost:
        c.wait_down(sds)
    wait_until("the devices of sds1", 30,
               lambda: all(d["state"] == "up" for d in c.ashlar("device", "list", "--sds", "sds1")["devices"]))
    devices = [device for device in c.ashlar("device", "list", "--pool", "pool2")["devices"] if device["sds"] in lost]
    for device in devices:
        c.ashlar("device", "remove", device["name"], "--accept-data-loss")
        os.truncate(device["path"], 0)
        os.truncate(device["path"], 512 * MIB)
    c.control("start", *lost)
    for device in devices:
        wait_until("the device to be added again", 60, lambda d=device: not c.run(
            "device", "add", "--sds", d["sds"], "--pool", d["pool"], "--path", d["path"]).returncode)
    c.wait_in_sync()
    stack.hosts = {name: connect(c) for name, connect in FRONT_ENDS.items()}
    now = {name: stack.read(name) for name in FRONT_ENDS}
    assert now != stack.data
    for name in FRONT_ENDS:
        for chunk in (slice(at, at + MIB) for at in range(0, SIZE, MIB)):
            assert now[name][chunk] in (earlier[name][chunk], stack.data[name][chunk]), (name, chunk)
        stack.data[name][:] = now[name]
        incremental = ("snapshot", "export", f"{name}-1", "--from", f"{name}-0")
        assert "data loss" in refused(c, *incremental, "--output", os.path.join(c.dir, "refused.stream"))
    stack.full_stream_round = stack.rounds
    yield


@contextlib.contextmanager
def an_sds_is_drilled(stack):
    """A rotation begins during the built-in fault."""
    c = stack.c
    drills.begin(c, "sds", "sds1", "--outage", "1h")
    c.ashlar("security", "rotate", "--no-wait")
    yield
    c.ashlar("drill", "abort")
    drill = drills.verdict(c)
    assert drill["abort_reason"].startswith("requested") and not drill["problems"], drill
    wait_until("the rotation to end", 60, lambda: not c.ashlar("security", "status")["pending"])


@contextlib.contextmanager
def an_sds_is_sidelined(stack):
    """It recovers at once, but its trial is an hour away."""
    c = stack.c
    for pool in POOLS:
        c.ashlar("pool", "set", pool, "--sideline-retry", "1h")
    with starved(c, "sds1", 0.12):
        wait_until("the sideline", 30, lambda: {d["pool"] for d in sidelined(c) if d["sds"] == "sds1"} == set(POOLS))
    wait_until("its primaries to move", 20, lambda: c.ashlar("pool", "show", "pool2")["sidelined_pgs"])
    yield
    c.ashlar(*advice(c.status()))
    assert not sidelined(c)


FAULTS = [sds_down_and_rotation, new_leader_with_wrong_clock, servers_crash_together, pools_were_full,
          mdms_are_restored, one_server_rots, data_loss_is_accepted]


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("seals", [False, True], ids=["mirrored", "sealed"])
def test_all_services_survive(make_cluster, fault, seals):
    stack = Stack(make_cluster, seals)
    stack.work()
    stack.start_migrations()
    with fault(stack):
        stack.work()
        stack.predict()
    stack.finish()


def test_all_services_survive_a_drill(make_cluster):
    test_all_services_survive(make_cluster, an_sds_is_drilled, seals=True)


def test_all_services_survive_an_operation(make_cluster):
    """It replaces a disk behind a write-back cache, and outlives a crash of all servers."""
    stack = Stack(make_cluster, seals=True)
    c = stack.c
    stack.work()
    stack.start_migrations()
    old, = c.ashlar("device", "list", "--sds", "sds2", "--pool", "pool2")["devices"]
    c.ashlar("device", "replace", old["name"], "--path", new_disk(c, "spare.img", 512 * MIB))
    with servers_crash_together(stack):
        stack.work()
    wait_state(c, 1, "succeeded")  # although the migrations are paused
    stack.finish()


@pytest.mark.long_only
def test_all_services_survive_a_sideline(make_cluster):
    test_all_services_survive(make_cluster, an_sds_is_sidelined, seals=True)


@pytest.fixture(name="private_network")
def fixture_private_network(monkeypatch):
    if os.geteuid() != 0 or not shutil.which("nft"):
        pytest.skip("needs root and nftables")
    monkeypatch.setenv("ASHLAR_LOCAL_SOCKET", "off")  # it bypasses packet filters
    with links.private_loopback():
        yield


@pytest.mark.long_only
@pytest.mark.parametrize("fault", [an_sds_is_drilled, *FAULTS])
def test_all_services_survive_with_demoted_paths(private_network, make_cluster, fault):
    """Each SDS has a second address, which loses packets from before the fault until the end."""
    stack = Stack(make_cluster, seals=True)
    c = stack.c
    for sds in c.ashlar("sds", "list", "--names")["sds"]:
        c.ashlar("sds-address", "add", "--sds", sds, "--address", "127.0.1.1")

    def demoted():
        for name in FRONT_ENDS:
            assert stack.read(name) == stack.data[name]
        return "PATH_DEMOTED" in {reason["code"] for reason in c.status()["reason_details"]}

    stack.work()
    stack.start_migrations()
    with links.dropping("ip daddr 127.0.1.1", 2):
        wait_until("a demotion", 90, demoted)
        with fault(stack):
            stack.work()
        stack.finish()


def test_all_services_survive_a_rolling_restart(make_cluster):
    test_all_services_survive(make_cluster, servers_restart_warm, seals=True)


@pytest.mark.long_only
@pytest.mark.parametrize("fault", FAULTS)
def test_all_services_survive_with_warm_caches(make_cluster, fault):
    """The fault meets the lines that a rolling restart has kept."""
    @contextlib.contextmanager
    def after_a_restart(stack):
        with servers_restart_warm(stack), fault(stack):
            yield
    test_all_services_survive(make_cluster, after_a_restart, seals=False)


def test_a_volume_has_one_front_end(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--targets", "1")
    c.volume("mapped", "1MiB")
    for protocol, host, other, other_host in (("iscsi", IQN, "nvme-tcp", NQN), ("nvme-tcp", NQN, "iscsi", IQN)):
        c.ashlar("volume", "create", protocol, "--size", "1MiB")
        publish(c, protocol, host)
        second = ("target", "publish", protocol, "--protocol", other, "--initiator", other_host)
        assert "is published" in refused(c, *second)
        assert "is published" in refused(c, "volume", "map", protocol, "sdc1")
        c.ashlar("host-group", "create", f"{protocol}-hosts", "--protocol", protocol)
        assert "is published" in refused(c, "target", "publish", protocol, "--host-group", f"{protocol}-hosts")
        assert "is mapped" in refused(c, "target", "publish", "mapped", "--host-group", f"{protocol}-hosts")
        assert "is mapped" in refused(c, "target", "publish", "mapped", "--protocol", protocol, "--initiator", host)
