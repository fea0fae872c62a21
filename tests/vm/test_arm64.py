# SPDX-License-Identifier: MIT
"""The programs and the module, cross-compiled for arm64 and emulated."""
import os
import platform
import re
import shutil
import subprocess

import pytest

from lib.devcluster import Cluster
from lib.env import BIN, ROOT
from lib.nbd_server import Nbd
from lib.ports import claim_base
from lib.vm import arm64, console

pytestmark = [pytest.mark.full, pytest.mark.skipif(platform.machine() != "x86_64", reason="compares with x86")]
BUILD = f"{ROOT}/build/arm64"


def output(*argv):
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, timeout=7200, check=True).stdout


def cross_build(*targets):
    return output(f"{ROOT}/tests/compat/build-arm64", *targets).strip()


@pytest.mark.parametrize("options", ["--runs 6", "--runs 3 --caches --layout mixed", "--runs 3 --capacity-only"])
def test_a_seed_gives_the_same_trace(options):
    emulated = ["qemu-aarch64", "-cpu", "cortex-a72", "-L", cross_build("ashlar-sim"), f"{BUILD}/bin/ashlar-sim"]
    x86, arm = (re.findall(r"hash=\w+", output(*program, *options.split()))
                for program in ([f"{BIN}/ashlar-sim"], emulated))
    assert x86 and arm == x86


def test_a_cluster_and_disks_that_move_between_architectures(tmp_path):
    system, out = cross_build("programs", "module"), tmp_path / "out"
    out.mkdir()
    first, second = os.urandom(16 << 20), os.urandom(5 << 20)
    (out / "from-x86").write_bytes(first)
    (out / "from-arm64").write_bytes(second)
    cluster = Cluster(tmp_path / "cluster")
    cluster.logs = tmp_path
    ports, base_port = claim_base()

    def copy(source, target):
        server = Nbd(cluster, "v1", f"{tmp_path}/socket", tmp_path / "nbd.log")
        try:
            output("nbdcopy", "--flush", source or server.uri, target or server.uri)
        finally:
            server.stop()

    cluster.up("--mdm", "1", "--sds", "2", "--pgs", "64", "--device-size", "512MiB", "--base-port", base_port)
    try:
        cluster.volume("v1", "16MiB")
        copy(out / "from-x86", None)
        cluster.control("stop", "all")
        output("tar", "--sparse", "-cf", out / "cluster.tar", cluster.dir)

        guest = arm64.Guest(str(out), system)
        script = ["python3", f"{ROOT}/tests/vm/inside/arm64.py", f"{BUILD}/kmod/ashlar_sdc.ko", cluster.dir]
        status = guest.run(script, 3600)
        assert (status, console.findings(guest.console())) == (0, []), guest.console()[-3000:]

        shutil.rmtree(cluster.dir)
        output("tar", "-xf", out / "cluster.tar", "-C", "/")
        cluster.control("start", "all")
        cluster.ashlar("wait", "healthy", "--timeout", "3m", timeout=200)
        copy(None, tmp_path / "back")
        assert (tmp_path / "back").read_bytes() == second + first[len(second):]
    finally:
        cluster.down()
        ports.close()
