# SPDX-License-Identifier: MIT
"""fio's engine for volumes (tests/bench/fio): data lands where other clients find it, jobs share a volume, errors end a run."""
import json
import os
import subprocess

import pytest

from lib.env import BIN, ROOT, preload
from lib.namespace import host_network
from lib.wait import wait_until


@pytest.fixture(name="fio", scope="module")
def fio_fixture():
    with host_network():  # for fio's source package
        p = subprocess.run([os.path.join(ROOT, "tests", "bench", "fio", "build"), os.path.dirname(BIN)],
                           capture_output=True, text=True, timeout=900, check=False)
    assert p.returncode == 0, p.stderr
    # fio is not sanitized, and does not free everything.
    return ["env", f"LD_PRELOAD={preload()}", "LSAN_OPTIONS=detect_leaks=0",
            "fio", "--name=j", f"--ioengine=external:{p.stdout.strip()}"]


@pytest.fixture(name="volume")
def volume_fixture(cluster):
    cluster.volume("vf", "64MiB")
    yield "vf"
    cluster.ashlar("volume", "delete", "--volume", "vf", "--force")


def run(cluster, fio, *options):
    """fio's JSON report of its first job; it must succeed."""
    p = subprocess.run([*fio, "--output-format=json", "--group_reporting", *options], env=cluster.env, capture_output=True,
                       text=True, timeout=120, check=False)
    assert p.returncode == 0, p.stdout + p.stderr
    job, = json.loads(p.stdout[p.stdout.index("{"):])["jobs"]
    assert job["error"] == 0
    return job


def test_another_client_reads_what_was_written(cluster, fio, volume):
    what = ["--rw=randwrite", "--bsrange=512-1M", "--blockalign=512", "--verify=crc32c", "--randseed=7", "--norandommap=0"]
    done = run(cluster, fio, "--volume=vf", "--iodepth=16", *what)
    assert done["write"]["io_bytes"] == done["read"]["io_bytes"] == 64 << 20  # it has read everything back
    server = cluster.nbd(volume)
    seen = run(cluster, ["fio", "--name=j", "--ioengine=nbd", f"--uri={server.uri}"], "--verify_only", *what)
    assert seen["read"]["io_bytes"] == 64 << 20
    server.stop()


def test_jobs_share_a_volume(cluster, fio, volume):
    """Else each would take it from the one before."""
    done = run(cluster, fio, "--volume=vf", "--rw=randwrite", "--bs=4k", "--iodepth=8", "--fsync=16", "--numjobs=3",
               "--size=4M", "--offset_increment=16M", "--sync=dsync", "--end_fsync=1")
    assert done["write"]["io_bytes"] == 3 * 4 << 20
    assert done["sync"]["total_ios"] >= 3 * 64
    assert cluster.allocated(volume) > 0
    run(cluster, fio, "--volume=vf", "--rw=trim", "--bs=1M")
    assert cluster.allocated(volume) == 0


def test_it_says_what_is_wrong(cluster, fio):
    for options, why in ((["--volume=nope"], 'no volume "nope"'), ([], "name a volume"), (["--volume=nope", "--guid=x"], "GUID")):
        p = subprocess.run([*fio, "--rw=read", *options], env=cluster.env, capture_output=True, text=True, timeout=60, check=False)
        assert p.returncode != 0 and why in p.stderr + p.stdout


def test_a_volume_that_is_taken_ends_the_run(cluster, fio, volume):
    p = subprocess.Popen([*fio, "--volume=vf", "--rw=randwrite", "--bs=4k", "--iodepth=8", "--time_based", "--runtime=3600"],
                         env=cluster.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        wait_until("fio to write", 60, lambda: p.poll() is not None or cluster.allocated(volume) > 0)
        assert p.poll() is None, p.stdout.read()
        taken = cluster.run("--volume", volume, "--rw", "read", "--runtime", "1", program="ashlar-load")
        assert taken.returncode == 0, taken.stderr
        out, _ = p.communicate(timeout=60)
    finally:
        if p.poll() is None:
            p.kill()
            p.wait()
    assert p.returncode != 0 and "transport endpoint shutdown" in out, out
