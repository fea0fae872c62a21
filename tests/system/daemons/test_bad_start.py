# SPDX-License-Identifier: MIT
"""Daemons and clients that cannot start: they name what is in the way and the way out, and touch nothing."""
import contextlib
import os
import signal
import socket
import subprocess

import pytest

from lib.env import BIN
from lib.mdms import Mdm
from lib.ports import free_ports
from lib.startup import Sds, refused
from lib.wait import wait_until

GUID = "6ba7b810-9dad-41d1-80b4-00c04fd430c8"


@contextlib.contextmanager
def mounted(path, options):
    path.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "ashlar-test", str(path)], check=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", "-l", str(path)], check=True)


@pytest.fixture
def sds(tmp_path):
    s = Sds(tmp_path)
    yield s
    s.end()


# ------------------------------------------------------------ data servers

def test_sds_with_a_directory_that_cannot_be_written(sds, tmp_path):
    with mounted(tmp_path / "ro", "ro,size=1M") as ro:
        refused(sds.with_("--state-dir", ro / "state"), 1, ro / "state", "Read-only", "--state-dir")
        refused(sds.with_("--run-dir", ro / "run"), 1, ro / "run", "Read-only", "--run-dir")
    with mounted(tmp_path / "full", "size=64k,nr_inodes=2") as full:
        refused(sds.with_("--state-dir", full / "a" / "b"), 1, full, "No space", "--state-dir")


def test_sds_whose_state_is_on_a_full_disk(sds, tmp_path):
    """It has started there before. Logs that fill /var must not take its disks away with the next boot."""
    with mounted(tmp_path / "var", "size=1M") as var:
        sds.state = str(var / "sds")
        sds.argv = sds.with_("--state-dir", sds.state)
        sds.start()
        sds.proc.kill()
        sds.proc.wait(60)
        os.truncate(var / "sds" / "lock", 0)  # as a file system leaves it that gives room back later
        with contextlib.suppress(OSError), open(var / "log", "wb", buffering=0) as log:
            while log.write(bytes(4096)):
                pass
        sds.start()
        sds.proc.kill()
        sds.proc.wait(60)


def test_sds_twice(sds, tmp_path):
    sds.start()
    other = Sds(tmp_path, "other")
    # Each of what only one can have: the identity, the name on this host, the port.
    refused(sds.with_("--run-dir", tmp_path / "run2"), 1, sds.state, f"process {sds.proc.pid}", "--state-dir")
    refused(sds.with_("--state-dir", tmp_path / "s2"), 1, sds.run, f"process {sds.proc.pid}", "--run-dir")
    refused([*other.with_("--listen", f"127.0.0.1:{sds.port}"), "--name", "other"], 1, f"127.0.0.1:{sds.port}",
            "process that uses it", "another port")
    assert sds.listens()


def test_sds_that_lost_its_identity_is_not_given_another(sds):
    os.makedirs(sds.state)
    with open(os.path.join(sds.state, "uuid"), "w", encoding="ascii") as f:
        f.write("what?\n")
    refused(sds.argv, 1, os.path.join(sds.state, "uuid"), "ashlar sds list", "remove the file")
    with open(os.path.join(sds.state, "uuid"), encoding="ascii") as f:
        assert f.read() == "what?\n"


@pytest.mark.parametrize("change,words", [
    (("--listen", "192.0.2.1:7072"), ["192.0.2.1:7072", "address of this host"]),
    (("--listen", "127.0.0.1:65536"), ["127.0.0.1:65536", "65535"]),
    (("--listen", "0.0.0.0:7072"), ["--advertise"]),
    (("--listen", ""), ["--listen"]),
    (("--mdm", "127.0.0.1:0x10"), ["127.0.0.1:0x10", "HOST:PORT"]),
    (("--mdm", ","), ['","', "no MDM address"]),
    (("--state-dir", "/" + "d" * 4000), ["--state-dir", "3000"]),
], ids=lambda x: "=".join(x)[:40] if isinstance(x, tuple) else "")
def test_sds_options(sds, change, words):
    code = 1 if change[1].startswith("192.0.2") else 2
    refused(sds.with_(*change), code, *words)


def test_settings_in_a_file(sds, tmp_path):
    conf = tmp_path / "sds.conf"
    for text, words in (("colour = blue\n", ["line 1", '"colour"', "--help"]), ("[x]\n= 3\n", ["line 2"]),
                        ("devices = 'd\n", ["line 1", "closing quote"]), (b"a\0b", ["binary"])):
        conf.write_bytes(text if isinstance(text, bytes) else text.encode())
        refused([*sds.argv, "--conf", str(conf)], 2, conf, *words)
    refused([*sds.argv, "--conf", str(tmp_path / "none")], 2, tmp_path / "none", "No such file")


# ------------------------------------------------------------ metadata managers

def test_a_name_that_is_not_known_yet(sds, tmp_path):
    """The name server may start later than this host. Its unit tries again after 1, and not after 2, which says that flags
    are wrong."""
    refused(sds.with_("--listen", "host.invalid"), 1, "--listen", "host.invalid")
    refused(["ashlar-mdm", "--name", "m", "--listen", "127.0.0.1", "--raft", "host.invalid", "--state-dir", tmp_path / "m"], 1, "host.invalid")


def test_mdm_twice(tmp_path):
    m = Mdm(tmp_path, "mdm1")
    m.start()
    try:
        client, raft = free_ports(2)
        at = ["--listen", f"127.0.0.1:{client}", "--raft", f"127.0.0.1:{raft}"]
        refused(["ashlar-mdm", "--name", "x", "--state-dir", m.state_dir, "--run-dir", str(tmp_path / "r"), *at], 1,
                m.state_dir, f"process {m.proc.pid}", "--state-dir")
        refused(["ashlar-mdm", "--name", "mdm1", "--state-dir", str(tmp_path / "s"), "--run-dir", m.run_dir, *at], 1,
                m.run_dir, f"process {m.proc.pid}", "--run-dir")
        refused(["ashlar-mdm", "--name", "x", "--state-dir", str(tmp_path / "s"), "--run-dir", m.run_dir, "--listen", m.address,
                 "--raft", f"127.0.0.1:{raft}"], 1, m.address, "process that uses it", "another port")
    finally:
        assert m.stop() == 0


def test_mdm_without_room_for_its_log(tmp_path):
    """It says so when it is to join a system, and joins once there is room."""
    with mounted(tmp_path / "disk", "size=20M") as disk:
        m = Mdm(disk, "mdm1")
        m.start()
        try:
            create = ["ashlar", "system", "create", "--name", "s", "--mdm", m.member]
            refused(create, 1, os.path.join(m.state_dir, "raft"), "32 MiB", "--state-dir")
            subprocess.run(["mount", "-o", "remount,size=100M", str(disk)], check=True)
            p = subprocess.run([f"{BIN}/ashlar", *create[1:]], capture_output=True, text=True, timeout=60)
            assert p.returncode == 0, p.stderr
        finally:
            assert m.stop() == 0


def test_mdm_whose_raft_address_is_taken(tmp_path):
    """Told at once, not when it joins a system."""
    client = free_ports(1)[0]
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        s.listen()
        raft = f"127.0.0.1:{s.getsockname()[1]}"
        refused(["ashlar-mdm", "--name", "m", "--state-dir", str(tmp_path / "s"), "--run-dir", str(tmp_path / "r"), "--listen",
                 f"127.0.0.1:{client}", "--raft", raft], 1, raft, "process that uses it", "another port")


# ------------------------------------------------------------ clients

def nbd(tmp_path, *options):
    return ["ashlar", "nbd", "--volume", "v", "--mdm", "127.0.0.1:1", "--socket", str(tmp_path / "s"), *options]


def test_a_client_that_cannot_keep_its_guid(tmp_path):
    env = {"ASHLAR_SDC_GUID": "", "ASHLAR_SDC_NAME": ""}
    with mounted(tmp_path / "ro", "ro,size=1M") as ro:
        refused(nbd(tmp_path, "--state-dir", str(ro / "sdc")), 1, ro / "sdc", "Read-only", "--state-dir", "--guid", env=env)
    (tmp_path / "sdc").mkdir()
    (tmp_path / "sdc" / "guid").write_text("none\n")
    refused(nbd(tmp_path, "--state-dir", str(tmp_path / "sdc")), 1, tmp_path / "sdc/guid", "ashlar sdc list", env=env)
    assert (tmp_path / "sdc" / "guid").read_text() == "none\n"
    refused(nbd(tmp_path), 1, "$ASHLAR_SDC_GUID", '"5"', "not a GUID; example", env=dict(env, ASHLAR_SDC_GUID="5"))


def test_an_nbd_server_that_is_ended_while_it_opens(tmp_path):
    """No MDM is there. Told to end it ends at once, with its socket; nobody had been served."""
    path = str(tmp_path / "s")
    p = subprocess.Popen([f"{BIN}/ashlar", *nbd(tmp_path, "--guid", GUID)[1:]], stderr=subprocess.PIPE, text=True)
    wait_until("the socket", 20, lambda: os.path.exists(path))
    p.send_signal(signal.SIGTERM)
    assert p.wait(60) == 1
    assert not os.path.exists(path), p.stderr.read()
    p.stderr.close()


def test_an_nbd_server_that_cannot_listen(tmp_path):
    (tmp_path / "s").write_text("a file")
    refused(nbd(tmp_path, "--guid", GUID), 1, tmp_path / "s", "not a socket")
    assert (tmp_path / "s").read_text() == "a file"
    os.unlink(tmp_path / "s")
    refused(["ashlar", "nbd", "--volume", "v", "--socket", str(tmp_path / "none" / "s"), "--guid", GUID], 1,
            tmp_path / "none" / "s", "No such file", "--socket")
    long_path = str(tmp_path / ("s" * 120))
    refused(["ashlar", "nbd", "--volume", "v", "--socket", long_path, "--guid", GUID], 1, long_path, "107")
    refused(nbd(tmp_path, "--guid", GUID, "--volume", "v"), 2, "twice")
    refused(nbd(tmp_path, "--guid", GUID, "--listen", "127.0.0.1:x"), 1, "127.0.0.1:x", "port")
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        s.listen()
        at = f"127.0.0.1:{s.getsockname()[1]}"
        refused(nbd(tmp_path, "--guid", GUID, "--listen", at), 1, at, "process that uses it")
    assert not os.path.exists(tmp_path / "s"), "the socket of a server that could not start is left"
