# SPDX-License-Identifier: MIT
"""The Unix socket to an SDS on the same host."""
import subprocess

import pytest

from lib.load import Load
from lib.wait import wait_until


def accepted(cluster, name):
    """The number of local data connections that the SDS serves."""
    out = subprocess.check_output(["ss", "-xpH", "state", "established"], text=True)
    return sum("@ashlar-data-" in line and f"pid={cluster.pids()[name]}," in line for line in out.splitlines())


@pytest.mark.ci
def test_io_continues_through_failures(make_cluster, monkeypatch):
    monkeypatch.delenv("ASHLAR_LOCAL_SOCKET")
    c = make_cluster("--secure", "--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "512MiB")
    c.volume("v", "32MiB")
    load = Load(c, "v", 1, bs="64k")
    try:
        load.progress("I/O")
        wait_until("local connections to every SDS", 30,
                   lambda: all(accepted(c, name) for name in ("sds1", "sds2", "sds3")))
        for fault, repair in (("pause", "resume"), ("kill", "start")):
            c.control(fault, "sds1")
            c.wait_down("sds1")
            load.progress(f"I/O after the {fault}")
            c.control(repair, "sds1")
            c.wait_in_sync()
            wait_until("local connections", 30, lambda: accepted(c, "sds1"))
        load.end()
    finally:
        load.kill()
