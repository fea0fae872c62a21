# SPDX-License-Identifier: MIT
"""Daemons are killed under verified load: no error, no wrong block, nothing acknowledged is lost."""
import filecmp
import json
import os
import signal
import subprocess
import time

import pytest

from lib.env import BIN, LONG
from lib.load import Load
from lib.replicas import compare_copies
from lib.wait import goes_on, wait_until


def fio(server):
    """Goes on until it is told to end."""
    argv = ["fio", "--name=v", "--ioengine=nbd", f"--uri={server.uri}", "--rw=randrw", "--bsrange=512-1m", "--bs_unaligned=0",
            "--blockalign=512", "--iodepth=32", "--size=192m", "--verify=crc32c", "--verify_fatal=1", "--verify_backlog=1024",
            "--verify_state_save=0", "--time_based", "--runtime=3600", "--output-format=json", "--randrepeat=0", "--norandommap=0"]
    return subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def lose_and_return(cluster, victim, load):
    """The server dies under the load, is noticed, stays away while I/O goes on, and comes back up to date."""
    cluster.control("kill", victim)
    wait_until(f"the loss of {victim} to be noticed", 10, lambda: cluster.status()["degraded_pgs"] > 0)
    goes_on(load, 3)
    cluster.control("start", victim)
    cluster.wait_in_sync(60)


@pytest.mark.long
def test_fio_verify_while_servers_die(cluster):
    """One server at a time is killed while fio writes and verifies; it stays away for a while and returns."""
    cluster.volume("fio", "256MiB")
    server = cluster.nbd("fio")
    load = fio(server)
    start = time.monotonic()
    victims = ["sds2", "sds4"] if not LONG else ["sds1", "sds2", "sds3", "sds4"]
    for victim in victims:
        goes_on(load, 25 if LONG else 4)
        lose_and_return(cluster, victim, load)
    goes_on(load, 4)
    load.terminate()
    out, err = load.communicate(timeout=180)
    # 128 is how it says that it was told to end.
    assert load.returncode == 128, f"after {time.monotonic() - start:.0f} s: {err} {out[-2000:]}"
    job = json.loads(out[out.index("{"):])["jobs"][0]
    assert job["error"] == 0 and job["write"]["total_ios"] > 100 and job["read"]["total_ios"] > 100
    server.stop()


@pytest.mark.long
def test_mixed_operations_against_a_model(cluster):
    """Overlapping writes, trims, zeroes, FUA and flushes through libnbd against a model, a server killed in the middle."""
    cluster.volume("model", "128MiB")
    server = cluster.nbd("model")
    seconds = 60 if LONG else 4
    check = subprocess.Popen([f"{BIN}/ashlar-nbd-check", "--uri", server.uri, "--seconds", "3600", "--seed", "11"],
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    goes_on(check, seconds)
    lose_and_return(cluster, "sds1", check)
    goes_on(check, seconds)
    check.terminate()
    out, _ = check.communicate(timeout=180)
    assert check.returncode == 0, out[-3000:]
    server.stop()


@pytest.mark.long
def test_all_killed_at_once(make_cluster, tmp_path):
    """Every daemon dies at one moment under write load, again and again: each acknowledged write is there,
    two full reads are identical, and both copies of every block are equal."""
    c = make_cluster("--device-size", "1GiB", "--pgs", "256")
    c.volume("ack", "128MiB")
    for round_ in range(20 if LONG else 4):
        acks = str(tmp_path / f"acks{round_}")
        load = subprocess.Popen([f"{BIN}/ashlar-load", "--volume", "ack", "--rw", "randwrite", "--bs", "4k", "--qd", "32",
                                 "--runtime", "60", "--verify", "--ack-log", acks, "--seed", str(round_)],
                                env=c.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        wait_until("the load to have some acknowledged writes", 30,
                   lambda: os.path.exists(acks) and os.path.getsize(acks) > 64 << 10)
        c.control("kill", "all")
        os.kill(load.pid, signal.SIGKILL)
        load.communicate()
        c.control("start", "all")
        c.wait_in_sync(120)
        p = c.run("--volume", "ack", "--check", acks, program="ashlar-load", timeout=300)
        assert p.returncode == 0, p.stdout + p.stderr
    first, second = read_all(c, "ack", tmp_path / "first"), read_all(c, "ack", tmp_path / "second")
    assert os.path.getsize(first) == 128 << 20
    assert filecmp.cmp(first, second, shallow=False), "two full reads differ"
    compare_copies(c, tmp_path)


def read_all(c, volume, path):
    """Into a file and not a pipe: nbdcopy then has many reads in flight, as the servers' users do."""
    server = c.nbd(volume)
    try:
        subprocess.run(["nbdcopy", server.uri, str(path)], check=True, timeout=120)
    finally:
        server.stop()
    return path


def test_io_goes_on_without_mdms(cluster):
    """All metadata managers are killed under load: not one I/O fails, and none hangs."""
    cluster.volume("nomdm", "128MiB")
    load = Load(cluster, "nomdm", 1)
    try:
        cluster.control("kill", "mdm")
        for _ in range(5):  # whatever waited for the metadata managers would wait until they are started again
            load.progress("I/O to go on without metadata managers")
            goes_on(load.proc, 2)
        out, err = load.stop()
    finally:
        load.kill()
        cluster.control("start", "mdm")
    assert load.proc.returncode == 0, err + out
    result = json.loads(out)
    assert result["errors"] == 0 and result["mismatches"] == 0
    wait_until("the metadata managers to lead again", 60, lambda: cluster.run("status").returncode == 0)
