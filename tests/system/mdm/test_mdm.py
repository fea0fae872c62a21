# SPDX-License-Identifier: MIT
"""MDM processes: creation of a system, fail-over, restarts, bad directories, garbage on the ports."""
import json
import os
import pathlib
import random
import shutil
import socket
import subprocess

import pytest

from lib.env import BIN, LONG
from lib.mdms import Mdm, MdmCluster, add_objects, domains
from lib.ports import free_ports
from lib.wait import wait_until


@pytest.mark.parametrize("count", [1, 3])
def test_state_survives_graceful_and_hard_restarts(make, count):
    c = make(count)
    add_objects(c)
    for m in c.mdms:
        assert m.stop() == 0, m.log()
    c.start()
    assert domains(c) == ["pd1"]
    # Names of odd lengths: entries of the log must come back whatever their size.
    names = ["p" * n for n in range(1, 18)]
    for n in names:
        c.ashlar("protection-domain", "create", "--name", n)
    for m in c.mdms:
        m.kill()
    c.start()
    assert sorted(domains(c)) == sorted(["pd1"] + names)
    assert c.ashlar("pool", "list")["pools"][0]["name"] == "pool1"


def test_another_mdm_leads_when_the_leader_is_killed(make):
    c = make(3)
    add_objects(c)
    for turn in range(3):
        old = c.leader()
        assert not old.tie_breaker
        old.kill()
        c.ashlar("protection-domain", "create", "--name", f"after{turn}")
        new = c.leader()
        assert new is not old and not new.tie_breaker
        old.start()
        wait_until("the killed one to catch up", 20, lambda: all(
            m["reachable"] for m in c.ashlar("mdm", "list")["mdms"]))
    assert [f"after{t}" for t in range(3)] == [d for d in domains(c) if d.startswith("after")]


def test_no_change_without_a_majority(make):
    c = make(3)
    for m in c.mdms[1:]:
        m.kill()
    # The survivor may have led: the first change then ends unknown. Later ones find no leader.
    p = c.run("protection-domain", "create", "--name", "pd1", "--timeout", "3")
    assert p.returncode == 3, p.stderr
    p = c.run("protection-domain", "create", "--name", "pd1", "--timeout", "3")
    assert p.returncode == 3, p.stderr
    assert all(m.address in p.stderr for m in c.mdms), p.stderr
    c.mdms[1].start()
    c.leader()
    c.ashlar("protection-domain", "create", "--name", "pd2")


def test_any_majority_that_returns_is_enough(make):
    """All die; whichever two of the three come back first, they go on where it was."""
    c = make(3)
    for turn in range(3):
        c.ashlar("protection-domain", "create", "--name", f"before{turn}")
        for m in c.mdms:
            m.kill()
        late = c.mdms.pop(turn)
        c.start()
        c.ashlar("protection-domain", "create", "--name", f"after{turn}")
        late.start()
        c.mdms.insert(turn, late)
    assert len(domains(c)) == 6


def test_the_tie_breaker_never_serves(make):
    c = make(3)
    p = c.run("protection-domain", "create", "--name", "pd1", "--timeout", "2", mdms=c.mdms[2].address)
    assert p.returncode in (0, 3)  # it names the leader, or nobody: it does not do it itself
    c.mdms[0].kill()
    c.mdms[1].kill()
    p = c.run("protection-domain", "create", "--name", "pd2", "--timeout", "2")
    assert p.returncode == 3


def test_creation_needs_every_mdm_and_may_be_repeated(make):
    c = make(3, create=False)
    c.mdms[1].kill()
    argv = ["system", "create", "--name", "sys1", "--timeout", "4", "--mdm", c.mdms[0].member, "--mdm", c.mdms[1].member,
            "--tb", c.mdms[2].member]
    assert c.run(*argv).returncode == 3
    c.mdms[1].start()
    c.create()
    add_objects(c)
    two = ["--mdm", c.mdms[0].member, "--mdm", c.mdms[1].member]
    p = c.run("system", "create", "--name", "sys1", *two)
    assert p.returncode == 1, p.stderr
    p = c.run("system", "create", "--name", "other", "--mdm", c.mdms[0].member)
    assert p.returncode == 1 and "sys1" in p.stderr, p.stderr


def test_a_creation_that_cannot_be_right_begins_nothing(make):
    """What one of them would refuse is seen before any of them has the list."""
    c = make(3, create=False)
    a, b, tb = c.mdms
    other = f"{b.address}/127.0.0.1:{b.raft_port}"
    for argv, words in ((["--mdm", a.member, "--mdm", f"x={other}", "--tb", tb.member], ["--name mdm2", "not x", b.address]),
                        (["--mdm", a.member, "--tb", b.member, "--tb", tb.member], ['"mdm2"', "without --tie-breaker", "--mdm"]),
                        (["--mdm", a.member, "--mdm", b.member, "--mdm", tb.member], ['"mdm3"', "with --tie-breaker", "--tb"])):
        p = c.run("system", "create", "--name", "sys1", *argv)
        assert p.returncode == 1 and all(w in p.stderr for w in words), p.stderr
    # Its own address for the others only it knows: it refuses the list.
    p = c.run("system", "create", "--name", "sys1", "--mdm", f"{a.name}={a.address}/127.0.0.1:{free_ports(1)[0]}", "--mdm", b.member,
              "--tb", tb.member)
    assert p.returncode == 1 and f"--raft 127.0.0.1:{a.raft_port}" in p.stderr, p.stderr
    c.create()


def test_the_lease_that_was_asked_for(make):
    c = make(3, create=False)
    argv = ["system", "create", "--name", "sys1", "--mdm", c.mdms[0].member, "--mdm", c.mdms[1].member, "--tb", c.mdms[2].member]
    c.ashlar(*argv, "--lease", "900")
    assert c.ashlar("system", "show")["lease_ms"] == 900
    c.ashlar(*argv, "--lease", "900")
    assert c.run(*argv).returncode == 1  # another one


def test_an_mdm_without_a_system_has_nothing_to_recover(make):
    c = make(1, create=False)
    p = c.run("mdm", "recover", "--address", c.mdms[0].address)
    assert p.returncode == 1 and "belongs to no system" in p.stderr, p.stderr
    c.create()


def test_a_creation_that_was_cut_off_is_finished(make):
    """By a power failure, after the log's first term and before its first entry."""
    c = make(1)
    m = c.mdms[0]
    assert m.stop() == 0
    log, identity = os.path.join(m.state_dir, "raft"), os.path.join(m.state_dir, "identity")
    for name in os.listdir(log):
        if not name.startswith("metadata"):
            os.unlink(os.path.join(log, name))
    with open(identity, encoding="utf-8") as f:
        text = f.read()
    with open(identity, "w", encoding="utf-8") as f:
        f.write(text.replace("has-log = yes\n", ""))
    m.start()
    add_objects(c)


def test_an_even_number_of_mdms_is_refused(make):
    c = make(3, create=False)
    p = c.run("system", "create", "--name", "sys1", "--mdm", c.mdms[0].member, "--mdm", c.mdms[1].member)
    assert p.returncode == 1 and '"sys1"' in p.stderr and "2 MDMs" in p.stderr and "1, 3 or 5" in p.stderr, p.stderr
    c.create()


def test_an_mdm_without_a_system_says_what_to_do(make):
    c = make(1, create=False)
    p = c.run("status", "--timeout", "10")
    assert p.returncode == 3 and "ashlar system create" in p.stderr, p.stderr


def refused(argv):
    p = subprocess.run([f"{BIN}/ashlar-mdm", *argv], capture_output=True, text=True, timeout=60)
    return p.returncode, p.stderr


def test_bad_state_directory(tmp_path):
    blocked = tmp_path / "file"
    blocked.write_text("not a directory")
    client, raft = free_ports(2)
    addresses = ["--listen", f"127.0.0.1:{client}", "--raft", f"127.0.0.1:{raft}", "--run-dir", str(tmp_path / "run")]
    code, said = refused(["--name", "m", "--state-dir", str(blocked / "mdm"), *addresses])
    assert code == 1 and str(blocked) in said and "--state-dir" in said
    m = Mdm(tmp_path, "mdm1")
    m.start()
    try:
        code, said = refused(["--name", "m", "--state-dir", m.state_dir, *addresses])
        assert code == 1 and "in use" in said
    finally:
        assert m.stop() == 0


def test_it_stays_who_it_is(make):
    """The others know it by name, role and address: started as another one it would be nobody they know."""
    c = make(3)
    tb = next(m for m in c.mdms if m.tie_breaker)
    other = free_ports(1)[0]
    base = ["--state-dir", tb.state_dir, "--run-dir", tb.run_dir, "--listen", f"127.0.0.1:{tb.port}"]
    raft = ["--raft", f"127.0.0.1:{tb.raft_port}"]
    assert tb.stop() == 0
    for argv, words in (([*raft, "--name", tb.name], ["with --tie-breaker"]),
                        ([*raft, "--name", "other", "--tie-breaker"], [f"--name {tb.name}", "--state-dir"]),
                        (["--raft", f"127.0.0.1:{other}", "--name", tb.name, "--tie-breaker"], [f"--raft 127.0.0.1:{tb.raft_port}"])):
        code, said = refused([*base, *argv])
        assert code == 1 and all(w in said for w in words), said
    tb.start()


@pytest.mark.parametrize("argv,word", [
    ([], "--name"), (["--name", "m"], "--listen"), (["--bogus"], "--help"),
    (["--name", "m", "--listen", "nonsense:x", "--raft", "127.0.0.1"], "nonsense"),
    (["--name", "-", "--listen", "127.0.0.1", "--raft", "127.0.0.1"], "MDM"),
])
def test_usage(argv, word):
    code, said = refused(argv)
    assert code == 2 and word in said


def test_garbage_on_both_ports(make):
    c = make(3)
    rng = random.Random(7)
    for m in c.mdms:
        for port in (m.port, m.raft_port):
            for _ in range(20):
                with socket.create_connection(("127.0.0.1", port), timeout=5) as s:
                    try:
                        s.sendall(rng.randbytes(rng.choice([1, 16, 300, 5000])))
                    except OSError:
                        pass  # it hung up already
    c.ashlar("protection-domain", "create", "--name", "pd1")
    assert all(m.running() for m in c.mdms)
    assert domains(c) == ["pd1"]


@pytest.mark.parametrize("what", ["0", "metadata"])
def test_a_damaged_log_is_not_repaired_silently(make, what):
    """Entries, or term and vote: the MDM says so, and what to do."""
    c = make(3)
    add_objects(c)
    m = next(x for x in c.mdms if not x.tie_breaker and x is not c.leader())
    assert m.stop() == 0
    raft = os.path.join(m.state_dir, "raft")
    damaged = sorted(f for f in os.listdir(raft) if f.startswith(what))[-1]
    with open(os.path.join(raft, damaged), "r+b") as f:
        f.seek(-32, os.SEEK_END)
        f.write(b"\xff" * 32)
    m.start(wait=False)
    assert m.proc.wait(60) == 1
    assert "damaged" in m.log() and "mdm replace" in m.log(), m.log()
    assert domains(c) == ["pd1"]


def open_segment(m):
    """The one that has entries."""
    return next(path for path in pathlib.Path(m.state_dir, "raft").glob("open-*") if any(path.read_bytes()[:8]))


@pytest.mark.parametrize("damage", ["flipped", "zeroed", "deleted"])
def test_damage_in_the_open_segment_is_told_from_a_torn_write(make, damage):
    c = make(1)
    m, = c.mdms
    mark = pathlib.Path(m.state_dir, "raft", "committed")

    def commit_and_crash(name):
        c.ashlar("protection-domain", "create", "--name", name)
        index = c.ashlar("mdm", "list")["mdms"][0]["applied"]
        wait_until("the commit mark", 10,
                   lambda: mark.exists() and int.from_bytes(mark.read_bytes()[:8], "little") >= index)
        m.kill()
        return open_segment(m), bytearray(open_segment(m).read_bytes())

    segment, data = commit_and_crash("before-the-tear")
    end = (len(data.rstrip(b"\0")) + 7) // 8 * 8
    data[end:end + 64] = b"\x01" * 64
    segment.write_bytes(data)
    m.start()
    assert domains(c) == ["before-the-tear"]

    segment, data = commit_and_crash("before-the-damage")
    at = data.index(b"before-the-damage")
    data[at:] = bytes(len(data) - at) if damage == "zeroed" else b"B" + data[at + 1:]
    segment.write_bytes(data)
    if damage == "deleted":
        segment.unlink()
    for _ in range(2):
        m.start(wait=False)
        assert m.proc.wait(60) == 1
    assert "are missing; the log is damaged" in m.log(), m.log()


def test_leadership_goes_to_an_mdm_that_is_just_back(make):
    """Who restarts MDMs one after the other need not know when the log has found the last one again."""
    c = make(3)
    for _ in range(3):
        old = c.leader()
        new = next(m for m in c.mdms if m is not old and not m.tie_breaker)
        new.kill()
        new.start()
        c.ashlar("mdm", "transfer", "--to", new.name)
        assert c.leader() is new
    old.kill()
    p = c.run("mdm", "transfer", "--to", old.name)
    assert p.returncode == 1 and f'"{old.name}" is not reachable' in p.stderr, p.stderr
    assert c.leader() is new


def test_a_disk_that_fills_ends_the_mdm_before_its_log(tmp_path):
    """Another one leads on; once there is room again it comes back, with all that was changed meanwhile."""
    disk = tmp_path / "mdm1"  # its state directory
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100M", "ashlar-test", str(disk)], check=True)
    c = MdmCluster(tmp_path, 3)
    try:
        c.start()
        c.create()
        m = c.mdms[0]
        if c.leader() is not m:
            c.ashlar("mdm", "transfer", "--to", m.name)
        free = shutil.disk_usage(disk).free
        (disk / "filler").write_bytes(bytes(free - (10 << 20)))
        assert m.proc.wait(60) == 4
        assert "event=disk_full" in m.log() and "16 MiB" in m.log() and "free space" in m.log(), m.log()
        c.ashlar("protection-domain", "create", "--name", "meanwhile")
        assert c.leader() is not m
        m.start(wait=False)
        assert m.proc.wait(60) == 1 and "32 MiB" in m.log() and str(disk) in m.log(), m.log()
        (disk / "filler").unlink()
        m.start()
        c.ashlar("mdm", "transfer", "--to", m.name)
        assert c.leader() is m
        assert domains(c) == ["meanwhile"]
    finally:
        c.end()
        subprocess.run(["umount", "-l", str(disk)], check=True)


@pytest.mark.parametrize("lost", ["all of it", "all but term and vote"])
def test_a_lost_log_is_not_begun_anew(make, lost):
    """Without its log an MDM would forget what it has promised; alone it would begin an empty system of the same name."""
    c = make(1)
    m = c.mdms[0]
    add_objects(c)
    assert m.stop() == 0
    log, kept = os.path.join(m.state_dir, "raft"), os.path.join(m.state_dir, "kept")
    shutil.copytree(log, kept)
    for name in os.listdir(log):
        if lost == "all of it" or not name.startswith("metadata"):
            os.unlink(os.path.join(log, name))
    if lost == "all of it":
        os.rmdir(log)
    m.start(wait=False)
    assert m.proc.wait(60) == 1
    assert log in m.log() and "is gone" in m.log(), m.log()
    shutil.rmtree(log, ignore_errors=True)
    os.rename(kept, log)
    m.start()
    assert domains(c) == ["pd1"]


class Pool:
    """MDMs of one system that may come and go, all of them running."""

    def __init__(self, c, directory):
        self.c, self.directory = c, directory
        self.by_name = {m.name: m for m in c.mdms}

    def more(self, *names):
        for name in names:
            m = Mdm(self.directory, name, tie_breaker=name.startswith("tb"))
            self.by_name[name] = m
            self.c.mdms.append(m)
            m.start()
        return [self.by_name[n] for n in names]

    def switch(self, to, come=(), go=(), **how):
        argv = ["mdm", "switch", "--to", str(to)]
        for m in self.more(*come):
            argv += ["--add-tb" if m.tie_breaker else "--add-mdm", m.member]
        for name in go:
            argv += ["--remove", name]
        return self.c.ashlar(*argv, **how)

    def whole(self):
        """The leader has nothing to say against the MDMs."""
        r = self.c.run("status", "--json", "--timeout", "5")
        return r.returncode == 0 and not [t for t in json.loads(r.stdout)["reasons"] if "MDM" in t]

    def members(self):
        return sorted(m["name"] for m in self.c.ashlar("mdm", "list")["mdms"])


def test_a_new_member_names_the_leader(make, tmp_path):
    """It hears from the leader before its log has the leader's address."""
    c = make(1)
    p = Pool(c, tmp_path)
    p.switch(3, come=("mdm2", "tb1"))
    for name in ("mdm2", "tb1"):
        c.ashlar("protection-domain", "create", "--name", f"through-{name}", mdms=p.by_name[name].address)


def test_one_three_five_and_back(make, tmp_path):
    c = make(1)
    add_objects(c)
    p = Pool(c, tmp_path)
    first = c.mdms[0]
    p.switch(3, come=["mdm2", "tb1"])
    first.kill()  # another one has everything, and leads
    assert domains(c) == ["pd1"]
    first.start()
    p.switch(5, come=["mdm3", "tb2"])
    assert p.members() == ["mdm1", "mdm2", "mdm3", "tb1", "tb2"]
    # The one that leads is among those that go.
    lead = c.leader()
    other = next(m for m in c.mdms if not m.tie_breaker and m is not lead)
    p.switch(3, go=[lead.name, "tb2"])
    assert len(p.members()) == 3 and c.leader() is not lead
    said = p.switch(1, go=[n for n in p.members() if n != other.name])
    assert said["mdm"] == other.address and p.members() == [other.name]
    assert domains(c) == ["pd1"] and p.whole()
    # Who knows only somebody that was removed is sent on, also after a restart of that one.
    for restart in (False, True):
        if restart:
            assert lead.stop() == 0
            lead.start()
        assert [d["name"] for d in c.ashlar("protection-domain", "list", mdms=lead.address)["protection_domains"]] == ["pd1"]
    # It may come back as what it was, without anybody emptying its directory.
    c.ashlar("mdm", "switch", "--to", "3", "--add-mdm", lead.member, "--add-tb", p.by_name["tb1"].member)
    c.ashlar("mdm", "transfer", "--to", lead.name)
    assert c.leader() is lead and domains(c) == ["pd1"]


def test_a_dead_mdm_is_replaced_while_two_of_three_are_left(make, tmp_path):
    c = make(3)
    add_objects(c)
    p = Pool(c, tmp_path)
    dead = c.leader()
    dead.kill()
    new = p.more("mdm9")[0]
    c.ashlar("mdm", "replace", "--name", dead.name, "--with", new.member)
    assert dead.name not in p.members() and "mdm9" in p.members()
    # Its disk was not lost after all: it is no member any more, changes nothing, and is taken in again when asked.
    dead.start()
    assert domains(c) == ["pd1"]
    new.kill()
    c.ashlar("mdm", "replace", "--name", "mdm9", "--with", dead.member)
    assert p.whole()
    # New hardware with the name and the addresses of the old.
    dead.kill()
    shutil.rmtree(dead.state_dir)
    dead.start()
    c.ashlar("mdm", "replace", "--name", dead.name, "--with", dead.member)
    c.ashlar("mdm", "transfer", "--to", dead.name)
    assert c.leader() is dead and domains(c) == ["pd1"]


def test_a_change_of_members_that_cannot_end_well_is_refused(make, tmp_path):
    """Before anything is changed, and with the way out."""
    c = make(3)
    p = Pool(c, tmp_path)
    new, stranger = p.more("mdm4", "mdm5")
    c.run("system", "create", "--name", "another", "--mdm", stranger.member)
    known = ",".join(m.address for m in c.mdms[:3])
    nobody = f"mdm6=127.0.0.1:{free_ports(1)[0]}/127.0.0.1:9011"
    here = f"{new.address}/127.0.0.1:{new.raft_port}"
    for argv, words in ((["switch", "--to", "5", "--add-mdm", new.member], ["4 MDMs would be left, not 5", "--add-mdm"]),
                        (["switch", "--to", "1", "--remove", "mdm1", "--remove", "mdm2"], ["only tie-breakers"]),
                        (["remove", "--name", "mdm7"], ['no MDM "mdm7"', "mdm1, mdm2, mdm3"]),
                        (["replace", "--name", "mdm2", "--with", stranger.member], ["another system", '"another"', "empty"]),
                        (["replace", "--name", "mdm2", "--with", nobody], ["no MDM answers", "mdm6"]),
                        (["replace", "--name", "mdm2", "--with", f"mdm8={here}"], ["--name mdm4, not mdm8"]),
                        (["replace", "--name", "mdm3", "--with", new.member], ['"mdm4" was started without --tie-breaker']),
                        (["replace", "--name", "mdm2", "--with", c.mdms[0].member], ["given twice"])):
        for dry in ([], ["--dry-run"]):
            said = c.run("mdm", *argv, *dry, mdms=known)
            assert said.returncode in (1, 3) and all(w in said.stderr for w in words), f"{argv}: {said.stderr}"
    asked = c.run("mdm", "replace", "--name", "mdm2", "--with", new.member, "--dry-run", mdms=known)
    assert asked.returncode == 0, asked.stderr
    c.mdms.remove(stranger)
    stranger.kill()
    assert p.members() == ["mdm1", "mdm2", "mdm3"]
    # Two are left, and one of them is dead.
    follower = next(m for m in c.mdms[:2] if m is not c.leader())
    follower.kill()
    wait_until("the dead one to be noticed", 20, lambda: not all(m["reachable"] for m in c.ashlar("mdm", "list")["mdms"]))
    said = c.run("mdm", "remove", "--name", "mdm3")
    assert said.returncode == 1 and f'start "{follower.name}"' in said.stderr, said.stderr


@pytest.mark.long
def test_a_switch_survives_the_death_of_the_leader(make, tmp_path):
    """The leader is killed at any moment of it. The next one goes on, or nothing has begun: then it is asked for again."""
    c = make(3)
    add_objects(c)
    p, dice = Pool(c, tmp_path), random.Random(5)
    p.more("mdm4", "tb2")
    more = ["--to", "5", "--add-mdm", p.by_name["mdm4"].member, "--add-tb", p.by_name["tb2"].member]
    less = ["--to", "3", "--remove", "mdm4", "--remove", "tb2"]

    for turn in range(60 if LONG else 6):
        want, argv = (5, more) if turn % 2 == 0 else (3, less)
        lead = c.leader()
        env = dict(os.environ, ASHLAR_MDM=",".join(m.address for m in c.mdms))
        with subprocess.Popen([f"{BIN}/ashlar", "mdm", "switch", *argv, "--timeout", "60"], env=env,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as asked:
            try:
                asked.wait(dice.uniform(0, 0.8))
            except subprocess.TimeoutExpired:
                pass
            lead.kill()
            asked.communicate(timeout=120)
        lead.start()
        wait_until("the cluster to be whole", 60, p.whole)
        if len(p.members()) != want:
            c.ashlar("mdm", "switch", *argv)
        wait_until("the cluster to be whole", 60, p.whole)
        assert len(p.members()) == want and domains(c) == ["pd1"]
