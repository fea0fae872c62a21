# SPDX-License-Identifier: MIT
"""Restarts an SDS of a dev cluster with other reactor options."""
import json
import os
import pathlib
import re
import subprocess

import pytest

from lib.env import DEVCLUSTER
from lib.wait import wait_until

CPUS = sorted(os.sched_getaffinity(0))[:2]
needs_two_cpus = pytest.mark.skipif(len(CPUS) < 2, reason="needs two CPUs")


def auto_options():
    """The default behaviour, with room for two reactors on any host."""
    return ["--reactors", "auto", "--cpus", ",".join(map(str, CPUS))]


def restart_with(directory, name, options, wait_in_sync, while_stopped=None):
    """Returns the log of the new process, once the pool is in sync."""
    path = pathlib.Path(directory, "cluster.json")
    subprocess.run([DEVCLUSTER, "stop", "--dir", directory, name], check=True)
    if while_stopped:
        while_stopped()
    plan = json.loads(path.read_text())
    path.write_text(json.dumps(plan | {"sds_options": options}))
    log = pathlib.Path(plan["nodes"][name]["log"])
    start = len(log.read_text())
    subprocess.run([DEVCLUSTER, "start", "--dir", directory, name], check=True)
    wait_until("both devices to open", 60, lambda: log.read_text()[start:].count("event=device_open path=") >= 2)
    wait_in_sync()
    return log.read_text()[start:]


def owners(log):
    return sorted(map(int, re.findall(r"event=device_assigned .*reactor=(\d+)", log)))
