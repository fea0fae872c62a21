# SPDX-License-Identifier: MIT
"""MDMs that others disturb: what a dead leader left, members that forgot everything, strangers, too many clients."""
import contextlib
import os
import shutil
import socket
import struct

import pytest
from lib.mdms import MdmCluster, add_objects, domains
from lib.wait import wait_until


def test_an_entry_of_a_dead_leader_does_not_stop_the_cluster(make):
    """Power fails while a change is under way. Those that come back first elect a leader without it, and the MDM that has
    it comes later."""
    c = make(3)
    first, second, tb = c.mdms
    for turn in range(8):
        c.ashlar("mdm", "transfer", "--to", first.name)
        second.kill()
        tb.kill()
        c.run("protection-domain", "create", "--name", f"open{turn}", "--timeout", "1", mdms=first.address)
        first.kill()
        for m in (tb, second, first):
            m.start(wait=False)
        c.ashlar("protection-domain", "create", "--name", f"after{turn}", "--timeout", "20")
        wait_until("all to have it", 20, lambda: all(m["reachable"] for m in c.ashlar("mdm", "list")["mdms"]))


def test_creation_given_again_admits_nobody_who_forgot(make):
    """Two of three have lost their disks. What the third has is not overwritten."""
    c = make(3)
    add_objects(c)

    def knows():
        with open(os.path.join(c.mdms[2].state_dir, "identity"), encoding="utf-8") as f:
            return "has-log = yes" in f.read()
    wait_until("the third to have heard of it", 20, knows)
    for m in c.mdms[:2]:
        m.kill()
        shutil.rmtree(m.state_dir)
        m.start()
    p = c.run("system", "create", "--name", "sys1", "--mdm", c.mdms[0].member, "--mdm", c.mdms[1].member, "--tb", c.mdms[2].member)
    assert p.returncode == 1 and "mdm recover" in p.stderr, p.stderr


def test_an_mdm_that_was_given_to_another_system(make, tmp_path):
    """The others still know its address. Neither system is disturbed, and commands go where they were meant to."""
    c = make(3)
    for turn in range(3):
        c.ashlar("protection-domain", "create", "--name", f"old{turn}")
        m = c.leader()
        assert m.stop() == 0
        m.start()
    gone = c.mdms[1]
    gone.kill()
    shutil.rmtree(gone.state_dir)
    gone.start()
    other = MdmCluster(tmp_path, 0)
    other.mdms = [gone]
    p = other.run("system", "create", "--name", "lab", "--mdm", gone.member)
    assert p.returncode == 0, p.stderr
    for turn in range(5):
        other.ashlar("protection-domain", "create", "--name", f"new{turn}")
    c.mdms.remove(gone)
    try:
        for turn in range(20):
            c.ashlar("protection-domain", "create", "--name", f"more{turn}")
        assert all(m.running() for m in c.mdms), [m.log() for m in c.mdms]
        assert domains(other) == [f"new{t}" for t in range(5)]
    finally:
        gone.kill()


def introduce(m, number, address):
    """A connection to the port of its log, as versions make it that do not say of which system they are."""
    s = socket.create_connection(("127.0.0.1", m.raft_port), timeout=60)
    s.sendall(struct.pack("<QQQ", 1, number, 24) + address.encode().ljust(24, b"\0"))
    return s


def test_a_stranger_at_the_log_s_port(make):
    """It introduces itself as a member, and then sends what makes no sense."""
    m = make(1).mdms[0]
    with introduce(m, 9, "127.0.0.1:1") as s:
        with contextlib.suppress(ConnectionError):
            s.sendall(struct.pack("<QQ", 1, 8) + b"\xff" * 8)
        with contextlib.suppress(ConnectionResetError):
            assert s.recv(1) == b""
    assert m.running() and "event=raft_peer_refused" in m.log(), m.log()


def test_members_that_are_not_upgraded_yet_are_heard(make):
    """Those that the log names so; the others are refused, who come after them."""
    c = make(3)
    m = c.mdms[0]
    with open(os.path.join(m.state_dir, "identity"), encoding="utf-8") as f:
        members = [line.split() for line in f if line.startswith("member = ")]
    older = [introduce(m, int(number), raft) for _, _, number, _, _, _, raft in members[1:]]
    for number, address in ((members[1][2], members[2][6]), (9, members[1][6])):
        with introduce(m, int(number), address) as s:
            assert s.recv(1) == b""
    for s in older:
        s.setblocking(False)
        with pytest.raises(BlockingIOError):
            s.recv(1)
        s.close()


def test_clients_leave_descriptors_for_the_log(make):
    """They may have all but a few."""
    m = make(1).mdms[0]
    m.kill()
    m.start(prefix=["prlimit", "--nofile=64:"])
    held = [socket.create_connection(("127.0.0.1", m.port)) for _ in range(100)]
    wait_until("the MDM to have said that it takes no more", 20, lambda: "event=control_accept_failed" in m.log())
    assert len(os.listdir(f"/proc/{m.proc.pid}/fd")) <= 40
    for s in held:
        s.close()
