# SPDX-License-Identifier: MIT
"""What tests may assume about a dev cluster: a started daemon serves, and fresh reports are complete."""
import pathlib
import socket
import subprocess

import nbd

from lib.env import DEVCLUSTER, compile_shim, preload
from lib.ports import listens

SMALL = ("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
SLOW_LISTEN = """
#include <sys/syscall.h>
#include <unistd.h>
int listen(int fd, int backlog) { usleep(300000); return syscall(SYS_listen, fd, backlog); }
"""


def test_start_waits_for_slow_daemons_and_names_those_that_exit(make_cluster, tmp_path, monkeypatch):
    c = make_cluster(*SMALL, "--gateway", "--targets", "1", "--sdr", "1")
    nodes = c.data()["nodes"]
    for name in ("mdm1", "sds1"):
        assert "event=slow_asserts_enabled" in pathlib.Path(nodes[name]["log"]).read_text()
    c.control("kill", "all")
    monkeypatch.setenv("LD_PRELOAD", preload(compile_shim(tmp_path, SLOW_LISTEN)))
    monkeypatch.setenv("LSAN_OPTIONS", "detect_leaks=0")  # Python inherits the preloaded runtime
    for name in ("gateway", "sdt1", "sdr1", "sds1", "mdm1"):  # none needs an MDM to start
        c.control("start", name)
        assert listens(nodes[name]["port"]), name

    c.control("kill", "gateway")
    with socket.create_server(("127.0.0.1", nodes["gateway"]["port"])):
        said = subprocess.run([DEVCLUSTER, "start", "--dir", c.dir, "gateway"], capture_output=True, text=True).stderr
    assert "gateway ended while starting" in said and "in use" in said


def test_fresh_reports_include_the_last_write(make_cluster):
    c = make_cluster(*SMALL, "--secure")
    c.volume("v", "16MiB")
    disk = nbd.NBD()
    disk.connect_uri(c.nbd("v").uri)
    for mib in range(1, 6):
        disk.pwrite(b"x" * (1 << 20), mib << 20)
        assert [device["used_bytes"] for device in c.fresh("device", "list")["devices"]] == [mib << 20] * 2
