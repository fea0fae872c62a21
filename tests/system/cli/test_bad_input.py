# SPDX-License-Identifier: MIT
"""Bad input from every side: a clear refusal that names the object, the limit and the way out; the daemons go on."""
import errno
import os
import pty
import random
import socket
import subprocess

import nbd
import pytest

from lib.cluster import DevCluster
from lib.env import BIN, ROOT
from lib.ports import free_ports
from lib.wait import wait_until

MIB = 1 << 20


@pytest.fixture(scope="module")
def plain(tmp_path_factory):
    """1 MDM, 2 SDSs; nothing in this file breaks it."""
    c = DevCluster(tmp_path_factory.mktemp("bad") / "cluster", "--mdm", "1", "--sds", "2", "--device-size", "512MiB",
                   "--pgs", "64")
    c.volume("taken", "16MiB")
    yield c
    c.down()


def refused(c, argv, code, *words):
    p = c.run(*argv)
    assert p.returncode == code, f"{argv}: exit {p.returncode}: {p.stdout}{p.stderr}"
    for word in words:
        assert word in p.stderr, f"{argv}: no {word!r} in: {p.stderr}"


COMMANDS = [
    ("volume frobnicate", 2, ["frobnicate", "verbs of volume", "create"]),
    ("disk add", 2, ["you may mean `ashlar device add`"]),
    ("disk replace x", 2, ["`ashlar device replace`"]),
    ("device wipe x", 2, ["`ashlar disk wipe`"]),
    ("server reboot x", 2, ["`ashlar server enter-maintenance`"]),
    ("host add x", 2, ["`ashlar token create --kind server`"]),
    ("client ls", 2, ["`ashlar sdc list`"]),
    ("volumes", 2, ["`ashlar volume list`"]),
    ("attach volume", 2, ["`ashlar volume map`"]),
    ("volume create --bogus 1", 2, ["--bogus", "--help"]),
    ("volume create --pool pool1 --name taken --size 16MiB", 1, ['"taken"', "another name"]),
    ("volume create --pool none --name v --size 16MiB", 1, ['"none"']),
    ("volume create --pool pool1 --name v --size 1000000", 1, ['"v"', "1000000", "1 MiB"]),
    ("volume create --pool pool1 --name v --size 0", 1, ['"v"']),
    ("volume create --pool pool1 --name v --size -5", 2, ["-5", "16GiB"]),
    ("volume create --pool pool1 --name v --size 1ZiB", 2, ["1ZiB", "1.5TiB"]),
    ("volume create --pool pool1 --name v --size 99999999999999999999", 2, ["99999999999999999999", "below 8192PiB"]),
    ("volume create --pool pool1 --name v --size 1025TiB", 1, ["size 1025 TiB", "limit of 1 PiB"]),
    ("volume create --pool pool1 --name v --size 100GiB --thick", 1, ['"v"', "100 GiB", "usable", "add devices"]),
    ("volume create --pool pool1 --name v/1 --size 16MiB", 2, ["v/1", "1 to 63"]),
    (["volume", "create", "--pool", "pool1", "--name", "ü\n", "--size", "16MiB"], 2, ["1 to 63"]),
    ("volume create --pool pool1 --size 16MiB --name " + "n" * 64, 2, ["1 to 63"]),
    (["volume", "create", "--pool", "pool1", "--name", "", "--size", "16MiB"], 2, ["--name", "is empty"]),
    ("volume delete --volume none", 1, ['"none"', "ashlar volume list"]),
    ("volume delete --volume taken", 1, ['"taken"', "sdc1", "unmap"]),
    ("volume map --volume taken --sdc none", 1, ['"none"']),
    ("pool create --protection-domain pd1 --name p2 --pg-count 100", 1, ["100", "power of two", "65536"]),
    ("pool create --protection-domain pd1 --name p2 --pg-count 131072", 2, ["131072", "65536"]),
    ("pool create --protection-domain pd1 --name p2 --spare 120%", 2, ["120%", "0% to 90%"]),
    ("protection-domain delete --name pd1", 1, ['"pd1"', "remove that first"]),
    ("sds remove --name sds1 --cancel", 1, ['"sds1"', "not being removed"]),
    ("sdc add --name x --guid 123", 2, ["123", "GUID"]),
    ("sdc add --name x --guid 00000000-0000-0000-0000-000000000000", 2, ["00000000", "GUID"]),
    ("sdc add --name sdc1 --guid 6ba7b810-9dad-41d1-80b4-00c04fd430c8", 1, ['"sdc1"', "another name"]),
    ("sdc remove --sdc sdc1", 1, ['"sdc1"', '"taken"', "unmap", "--force"]),
    ("sdc remove --sdc none", 1, ['"none"']),
    ("volume create --pool pool1 --name v --size 7PiB", 1, ['"v"', "7 PiB", "1 PiB", "several volumes"]),
    ("volume create --pool pool1 --name v --size 16MiB --size 32MiB", 2, ["--size", "twice"]),
    ("volume resize --volume taken --size 1000000", 1, ['"taken"', "1000000", "1 MiB"]),
    ("volume resize --volume taken --size 8MiB", 1, ['"taken"', "16 MiB", "8 MiB", "only grow"]),
    ("volume resize --volume none --size 16MiB", 1, ['"none"']),
    ("volume map --volume taken --sdc sdc1", 1, ['"taken"', '"sdc1"', "already"]),
    ("volume unmap --volume none --sdc sdc1", 1, ['"none"']),
    ("protection-domain create --name pd1", 1, ['"pd1"', "another name"]),
    ("fault-set create --protection-domain pd1 --name fs1", 1, ['"fs1"', "another name"]),
    ("fault-set create --protection-domain none --name f", 1, ['"none"', "ashlar protection-domain list"]),
    ("fault-set delete --fault-set fs1", 1, ['"fs1"', '"sds1"', "remove that first"]),
    ("pool create --protection-domain pd1 --name pool1", 1, ['"pool1"', "another name"]),
    ("pool create --protection-domain pd1 --name p2 --spare 95%", 1, ['"p2"', "95 %", "0..90 %"]),
    ("pool set --pool pool1", 2, ["nothing to change", "--help"]),
    ("pool set --pool none --spare 10%", 1, ['"none"']),
    ("pool set --pool pool1 --zero-padding on", 1, ['"pool1"', "no device", '"sds1-d1"']),
    ("pool set-rebuild-policy --pool pool1 --policy fast", 2, ["fast", "unlimited"]),
    ("pool set-rebuild-policy --pool pool1 --policy limit-concurrent --bandwidth 1MiB", 2, ["--bandwidth", "limit-concurrent"]),
    ("pool set-rebuild-policy --pool pool1 --policy favor-app --quiet-ms 5", 2, ["--quiet-ms", "favor-app"]),
    ("pool set-rebalance-policy --pool pool1 --policy favor-app --bandwidth 1KiB", 2, ["--bandwidth 1KiB", "128KiB"]),
    ("pool set-rebalance-policy --pool none --policy unlimited", 1, ['"none"']),
    ("pool set --pool pool1 --rebuild-grace 0", 2, ["--rebuild-grace 0", "1 to 86400 s"]),
    ("pool delete --pool pool1", 1, ['"pool1"', "remove that first"]),
    ("sds add --name sds1 --protection-domain pd1 --address 127.0.0.1:1", 1, ['"sds1"', "another name"]),
    ("sds add --name x --protection-domain pd1 --fault-set none --address 127.0.0.1:1", 1, ['"none"', '"pd1"', "ashlar fault-set list"]),
    ("sds add --name x --protection-domain pd1 --address no.such.host.invalid", 2, ["--address", "no.such.host.invalid", "resolve"]),
    ("sds add --name x --protection-domain pd1 --address 127.0.0.1:99999", 2, ["--address", "99999", "65535"]),
    ("sds add --name x --protection-domain pd1 --address 127.0.0.1:0", 2, ["--address", "port 0"]),
    ("sds remove --sds none", 1, ['"none"']),
    ("device add --sds none --pool pool1 --path /x", 1, ['"none"']),
    ("device add --sds sds1 --pool none --path /x", 1, ['"none"']),
    ("device remove --device none", 1, ['"none"']),
    ("device remove --device sds1-d1 --cancel", 1, ['"sds1-d1"', "not being removed"]),
    ("mdm remove --name none", 1, ['"none"', "there are mdm1"]),
    ("mdm remove --name mdm1", 1, ['"mdm1"', "ashlar mdm add"]),
    ("mdm transfer --to none", 1, ['"none"', "there are mdm1"]),
    ("system create --name x --mdm a=b", 2, ["a=b", "NAME=IP:PORT"]),
    ("system create --name x --mdm a=127.0.0.1:1/127.0.0.1:2 --mdm a=127.0.0.1:3/127.0.0.1:4", 2, ['"a"', "already"]),
    ("event list --limit 0", 2, ["--limit 0", "1 to 100000"]),
    ("status --timeout 0", 2, ["--timeout 0", "1 to 2592000 s"]),
    ("status --mdm 127.0.0.1:0x10", 2, ["127.0.0.1:0x10", "65535", "HOST:PORT"]),
    ("device add --sds sds1 --pool pool1 --path relative", 1, ['"relative"', "begin with /"]),
    ("device add --sds sds1 --pool pool1 --path /" + "d" * 255, 1, ["255"]),
]


@pytest.mark.parametrize("line,code,words", COMMANDS, ids=[f"{i}" for i in range(len(COMMANDS))])
def test_a_command_is_refused(plain, line, code, words):
    refused(plain, line if isinstance(line, list) else line.split(), code, *words)


def add_device(c, path, *words):
    """It is refused with these words, and nothing of it stays: the same path can be given again."""
    devices = c.ashlar("device", "list")["devices"]
    refused(c, ["device", "add", "--sds", "sds1", "--pool", "pool1", "--path", str(path)], 1, str(path), *words)
    assert [d["name"] for d in c.ashlar("device", "list")["devices"]] == [d["name"] for d in devices]


def test_a_path_without_a_device(plain, tmp_path):
    add_device(plain, tmp_path / "none.img", "No such file")


def test_a_device_below_the_minimum(plain, tmp_path):
    path = tmp_path / "small.img"
    with open(path, "wb") as f:
        f.truncate(255 * MIB)
    add_device(plain, path, "256 MiB", "larger")


def test_a_directory_and_a_pipe_as_device(plain, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    add_device(plain, tmp_path, "neither a block device nor a file")
    add_device(plain, tmp_path / "pipe", "neither a block device nor a file")


def test_a_device_that_failed_and_is_still_listed(plain, tmp_path):
    """Who does not wait for the answer leaves the entry; the next attempt names it and the way out."""
    add = ["device", "add", "--sds", "sds1", "--pool", "pool1", "--path", str(tmp_path / "none.img")]
    plain.ashlar(*add, "--no-wait", "--name", "ghost")
    wait_until("the SDS to have said no", 10, lambda: any(
        d["name"] == "ghost" and d["state"] == "failed" for d in plain.ashlar("device", "list")["devices"]))
    refused(plain, add, 1, '"ghost"', "has failed", "device remove --device ghost")
    plain.ashlar("device", "remove", "--device", "ghost")


@pytest.mark.parametrize("program,argv", [("ashlar", ["event", "list", "--json"]), ("devcluster", ["ps"])])
def test_a_reader_that_has_seen_enough(plain, program, argv):
    """As in "| head -1": nobody complains."""
    reads, writes = os.pipe()
    os.close(reads)
    path = f"{BIN}/ashlar" if program == "ashlar" else f"{ROOT}/deploy/devcluster"
    p = subprocess.run([path, *argv], env=plain.env, stdout=writes, stderr=subprocess.PIPE, text=True, timeout=60)
    os.close(writes)
    assert not p.stderr and (p.returncode == 0 or program == "devcluster"), p


def until_closed(terminal):
    said = b""
    try:
        while more := terminal.read(4096):
            said += more
    except OSError as e:  # how Linux says that nobody has it open any more
        assert e.errno == errno.EIO
    return said.decode()


def test_a_device_of_a_server_that_does_not_run(plain, tmp_path):
    """On a terminal the command says what it waits for while it does."""
    plain.ashlar("sds", "add", "--name", "absent", "--protection-domain", "pd1", "--address", "127.0.0.1:1")
    master, terminal = pty.openpty()
    p = subprocess.run([f"{BIN}/ashlar", "device", "add", "--sds", "absent", "--pool", "pool1", "--path", "/x", "--timeout", "5"],
                       env=plain.env, stderr=terminal, timeout=60)
    os.close(terminal)
    with os.fdopen(master, "rb", buffering=0) as f:
        said = until_closed(f)
    assert p.returncode == 3 and '"absent" is not up' in said and "waiting" in said and "not formatted it" in said, said
    plain.ashlar("sds", "remove", "--sds", "absent")  # nothing has to move away first
    assert "absent-d1" not in [d["name"] for d in plain.ashlar("device", "list")["devices"]]


def test_a_device_with_a_file_system(plain, tmp_path):
    path = tmp_path / "ext4.img"
    with open(path, "wb") as f:
        f.truncate(300 * MIB)
    subprocess.run(["mke2fs", "-q", "-F", str(path)], check=True, timeout=60)
    add_device(plain, path, "ext", "--force")
    plain.ashlar("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", str(path), "--force")


def test_an_nbd_server_of_what_cannot_be_opened(plain, tmp_path):
    """It says why and ends; the volumes beside it are not served either."""
    plain.ashlar("volume", "create", "--pool", "pool1", "--name", "unmapped", "--size", "16MiB")
    path = str(tmp_path / "s")
    for volume, words in (("none", ['"none"']), ("unmapped", ['"unmapped"', "mapped"])):
        refused(plain, ["nbd", "--volume", "taken", "--volume", volume, "--socket", path], 1, *words)
        assert not os.path.exists(path)


def test_an_nbd_server_started_twice(plain):
    """The second one finds its address taken, and leaves the volume to the first."""
    server = plain.nbd("taken")
    h = nbd.NBD()
    h.connect_uri(server.uri)
    h.pwrite(b"1" * 4096, 0)
    refused(plain, ["nbd", "--volume", "taken", "--socket", server.socket], 1, server.socket, "in use", "another")
    h.pwrite(b"2" * 4096, 0)
    assert h.pread(4096, 0) == b"2" * 4096
    h.shutdown()
    server.stop()
    assert not os.path.exists(server.socket)


def test_a_device_of_another_system(plain, make_cluster):
    other = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16")
    path = other.ashlar("device", "list")["devices"][0]["path"]
    other.control("kill", "sds1")
    other.control("kill", "sds2")
    add_device(plain, path, "another Ashlar system", "--force")


def test_a_disk_that_cannot_be_read(make_cluster):
    """Of two servers one loses its disk: it can be removed at once, the broken one cannot be added again, a good one can."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16", "--breakable", "sds2")
    c.volume("v", "16MiB")
    device = next(d for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds2")
    c.control("disk", "fail", "sds2")
    fill = ["--volume", "v", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1"]
    assert c.run(*fill, program="ashlar-load").returncode == 0
    wait_until("the disk to have failed", 20, lambda: any(d["state"] == "failed" for d in c.ashlar("device", "list")["devices"]))
    c.ashlar("device", "remove", "--device", device["name"])
    add = ["device", "add", "--sds", "sds2", "--pool", "pool1", "--path", device["path"]]
    refused(c, add, 1, device["path"], "cannot be read", "replace the disk")
    c.control("disk", "well", "sds2")
    c.ashlar(*add)
    c.wait_in_sync()


def test_two_pools_of_one_name(plain):
    """Each protection domain may have one; which is meant has to be said."""
    plain.ashlar("protection-domain", "create", "--name", "pd2")
    plain.ashlar("pool", "create", "--protection-domain", "pd2", "--name", "pool1")
    for noun in ("pool", "scrub"):
        refused(plain, [noun, "show", "--pool", "pool1"], 1, '"pool1"', "--protection-domain")
        shown = plain.ashlar(noun, "show", "--pool", "pool1", "--protection-domain", "pd2")
        assert shown["protection_domain"] == "pd2"
    plain.ashlar("pool", "delete", "--pool", "pool1", "--protection-domain", "pd2")
    plain.ashlar("protection-domain", "delete", "--name", "pd2")


def test_a_pool_with_one_fault_unit(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--fault-sets", "1", "--device-size", "256MiB", "--pgs", "16")
    refused(c, ["volume", "create", "--pool", "pool1", "--name", "v", "--size", "16MiB"], 1, '"pool1"', "1 fault unit", "need two", "add devices")


@pytest.mark.parametrize("frame", ["random", "zeros", "ones", "cut", "huge", "http"])
def test_garbage_on_every_port(plain, frame):
    """Whatever comes in on a port: the connection ends, the daemon goes on, good clients notice nothing."""
    rng = random.Random(frame)
    text = {"random": rng.randbytes(65536), "zeros": bytes(65536), "ones": b"\xff" * 65536, "cut": rng.randbytes(7),
            "huge": b"\xff\xff\xff\x7f" + bytes(60), "http": b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"}[frame]
    before = plain.control("ps")
    for port in listening_ports(plain):
        for _ in range(3):
            with socket.create_connection(("127.0.0.1", port), timeout=10) as s:
                try:
                    s.sendall(text)
                    s.shutdown(socket.SHUT_WR)
                    s.settimeout(30)
                    while s.recv(65536):  # it may answer first; then it must end
                        pass
                except socket.timeout:
                    pytest.fail(f"port {port} holds a connection that sent garbage and said goodbye")
                except OSError as e:
                    assert e.errno in (errno.EPIPE, errno.ECONNRESET, errno.ENOTCONN), e
    assert pids(plain.control("ps")) == pids(before)
    plain.wait_in_sync()
    h = nbd.NBD()
    server = plain.nbd("taken")
    h.connect_uri(server.uri)
    h.pwrite(frame.encode().ljust(512), 0)
    assert h.pread(512, 0).startswith(frame.encode())
    h.shutdown()
    server.stop()


def test_silence_on_the_data_ports(plain):
    """Who connects and never says a word does not keep his place: places are limited by descriptors."""
    ports = [n["port"] for n in plain.data()["nodes"].values() if n["kind"] == "sds"]
    silent = [socket.create_connection(("127.0.0.1", p)) for p in ports for _ in range(3)]
    half = socket.create_connection(("127.0.0.1", ports[0]))
    half.sendall(b"\0" * 30)  # half a header
    for s in silent + [half]:
        s.settimeout(100)
        assert s.recv(1) == b""
        s.close()
    plain.wait_in_sync()


def listening_ports(c):
    """Of this cluster's daemons, as the kernel tells."""
    inodes = set()
    for pid in pids(c.control("ps")):
        for fd in os.listdir(f"/proc/{pid}/fd"):
            try:
                inodes.add(os.readlink(f"/proc/{pid}/fd/{fd}").removeprefix("socket:[").removesuffix("]"))
            except FileNotFoundError:
                pass
    with open("/proc/net/tcp", encoding="ascii") as f:
        rows = [line.split() for line in f.readlines()[1:]]
    ports = sorted(int(r[1].split(":")[1], 16) for r in rows if r[3] == "0A" and r[9] in inodes)
    assert len(ports) >= 4, f"two ports of the MDM and one of each SDS: {ports}"
    return ports


def pids(ps):
    return sorted(int(w) for line in ps.splitlines()[1:] for w in line.split()[:4] if w.isdigit() and int(w) > 100)


def test_a_full_disk_under_file_devices(make_cluster, tmp_path):
    """The file system below a device is full: what needs space says so or waits for a copy, nothing is lost."""
    small = tmp_path / "cluster0" / "sds1"  # where the first cluster of this test keeps that server's files
    small.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200M", "ashlar-test", str(small)], check=True)
    try:
        c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "1GiB", "--pgs", "64")
        c.volume("v", "512MiB")
        server = c.nbd("v")
        h = nbd.NBD()
        h.connect_uri(server.uri)
        written = {}
        for i in range(300):
            data = bytes([i % 251 + 1]) * MIB
            try:
                h.pwrite(data, i * MIB)
                written[i] = data
            except nbd.Error as e:
                assert e.errnum in (errno.ENOSPC, errno.EIO), e
        for i, data in written.items():
            assert h.pread(MIB, i * MIB) == data, f"MiB {i}"
        h.shutdown()
        server.stop()
        texts = [e["message"] for e in c.ashlar("event", "list")["events"]]
        assert any("No space" in t or "full" in t for t in texts), texts
    finally:
        subprocess.run(["umount", "-l", str(small)], check=True)


def test_an_mdm_directory_that_cannot_be_written(tmp_path):
    ro = tmp_path / "ro"
    ro.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "ro,size=1M", "ashlar-test", str(ro)], check=True)
    client, raft = free_ports(2)
    try:
        p = subprocess.run([f"{BIN}/ashlar-mdm", "--name", "m", "--state-dir", str(ro / "state"), "--listen",
                            f"127.0.0.1:{client}", "--raft", f"127.0.0.1:{raft}"], capture_output=True, text=True, timeout=60)
        assert p.returncode == 1
        assert str(ro / "state") in p.stderr and "Read-only" in p.stderr and "--state-dir" in p.stderr
    finally:
        subprocess.run(["umount", "-l", str(ro)], check=True)
