# SPDX-License-Identifier: MIT
"""Power cuts of a secure cluster whose disks have no volatile cache."""
import os
import re
import shlex
import signal

import nbd
import pytest

from lib import namespace
from lib.disk_image import BLOCK, DiskImage
from lib.site import MIB, PIECE, Site
from lib.wait import wait_until

pytestmark = [pytest.mark.full, pytest.mark.skipif(not namespace.is_possible(), reason="needs a mount namespace")]


def pool(s):
    return s.ashlar("pool", "show", "pool1")


def lose_journal_end(s):
    """All servers lose power after flushed write-zeroes, and the disk of sds1 loses their records."""
    server, disk = s.c.nbd("v"), nbd.NBD()
    disk.connect_uri(server.uri)
    victim = s.node("sds1")["pid"]

    def is_caught_unlabelled():
        for chunk in range(64):
            disk.pwrite(s.random.randbytes(PIECE), chunk * MIB)
        disk.flush()
        wait_until("a label", 20, lambda: not DiskImage(s.disk("sds1")).unlabelled_journal())
        for chunk in range(64):
            disk.zero(PIECE, chunk * MIB, nbd.CMD_FLAG_NO_HOLE)
        disk.flush()
        os.kill(victim, signal.SIGSTOP)
        if len(DiskImage(s.disk("sds1")).unlabelled_journal()) >= 32:
            return True
        os.kill(victim, signal.SIGCONT)
        return False
    wait_until("changes that the label does not cover", 60, is_caught_unlabelled)
    for pid in s.c.pids().values():
        os.kill(pid, signal.SIGKILL)
    s.control("kill", "--host", "all")
    server.proc.kill()
    s.contents["v"] = [bytes(PIECE)] * 64
    image = DiskImage(s.disk("sds1"))
    for at in image.unlabelled_journal():
        image.write(at, bytes(BLOCK))


def boot_first(s):
    s.control("start", "mdm")
    s.c.boot("sds1")
    wait_until("the wait", 30, lambda: pool(s)["delayed_pgs"] == 32)


def activate_as_advised(s):
    reason, = (each["message"] for each in s.c.status()["reason_details"] if each["code"] == "ACTIVATION_DELAYED")
    s.ashlar(*shlex.split(re.search("`ashlar (.*?)`", reason)[1]))
    assert not pool(s)["failed_pgs"] and s.c.messages("ACTIVATED_ALONE")


def test_what_nobody_has_used_is_redone_after_a_lone_activation(make_cluster):
    s = Site(make_cluster, "--secure", sdss=2)
    lose_journal_end(s)
    boot_first(s)
    activate_as_advised(s)
    s.c.boot("sds2")
    s.verify_without("sds2")
    wait_until("the event", 20, lambda: s.c.messages("CHANGES_REDONE"))


def test_a_write_minimum_prolongs_the_wait_and_keeps_the_redo(make_cluster):
    s = Site(make_cluster, "--secure", "--replicas", "3", mdms=3)
    s.ashlar("pool", "set", "pool1", "--min-write-replicas", "2", "--rebuild-grace", "10")
    lose_journal_end(s)
    boot_first(s)
    s.control("kill", s.c.leader())
    wait_until("the new leader's countdown", 30, lambda: re.search(
        "resume by themselves in [45] min", " ".join(s.c.run("status").stdout.split())))
    activate_as_advised(s)
    with s.opened("v") as disk:
        data = s.random.randbytes(BLOCK)
        writes = [disk.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)), chunk * MIB) for chunk in range(64)]
        wait_until("the event", 20, lambda: disk.poll(100) >= 0 and s.c.messages("WRITES_BLOCKED"))
        assert disk.aio_in_flight() == len(writes)
        s.c.boot("sds2")
        wait_until("the writes", 60, lambda: disk.poll(100) >= 0 and not disk.aio_in_flight())
        assert all(map(disk.aio_command_completed, writes))
    s.contents["v"] = [data.ljust(PIECE, b"\0")] * 64
    s.verify()


def test_a_replica_in_protected_maintenance_takes_part_in_the_restart(make_cluster):
    s = Site(make_cluster, "--secure")
    with s.c.turnstile("rebuild", "rebalance"):
        s.ashlar("sds", "enter-maintenance", "sds2", "--protected")
        lose_journal_end(s)
        s.control("start", "mdm")
        s.c.boot("sds")
        s.verify()
        assert not s.c.messages("ACTIVATED_ALONE")
    s.c.wait_in_sync()
    s.c.wait_balanced()
    s.stop("sds2")
    assert not pool(s)["last_replica_pgs"]
    s.verify()
