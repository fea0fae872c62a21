# SPDX-License-Identifier: MIT
"""An MDM leader that runs for a tenth of the time still detects a dead target node."""
import os
import signal
import threading

import pytest

from lib.wait import wait_until


def starve(pid, done):
    while not done.wait(0.05):
        os.kill(pid, signal.SIGSTOP)
        done.wait(0.45)
        os.kill(pid, signal.SIGCONT)


@pytest.mark.ci
def test_a_slow_leader_replaces_a_dead_target_node(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--targets", "2", "--pgs", "16", "--device-size", "256MiB")
    c.ashlar("volume", "create", "v", "--size", "8MiB")
    c.ashlar("target", "publish", "v", "--protocol", "iscsi", "--insecure", "--initiator", "iqn.2026-01.com.example:a")
    wait_until("the volume to be served", 30, lambda: c.ashlar("target", "show", "v")["state"] == "served")
    owner = c.ashlar("target", "show", "v")["owner"]
    other, = {"sdt1", "sdt2"} - {owner}
    done = threading.Event()
    thread = threading.Thread(target=starve, args=(c.pids()["mdm1"], done))
    thread.start()
    try:
        c.control("kill", owner)
        wait_until("the takeover", 60, lambda: c.ashlar("target", "show", "v")["owner"] == other)
    finally:
        done.set()
        thread.join()
