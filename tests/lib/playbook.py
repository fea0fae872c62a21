# SPDX-License-Identifier: MIT
"""Runs a task file of the playbook on this machine, against a dev cluster."""
import json
import pathlib
import re
import subprocess
from typing import Any

from lib.devcluster import Cluster
from lib.env import BIN, ROOT

PLAYBOOKS = pathlib.Path(ROOT, "deploy", "ansible")


def play(cluster: Cluster, directory: pathlib.Path, tasks: str, **variables: Any) -> str:
    """Returns Ansible's verbose output, also if a task fails."""
    path = directory / "play.yml"
    path.write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "vars": variables,
                                 "tasks": [{"import_tasks": str(PLAYBOOKS / "tasks" / tasks)}]}]))
    env = cluster.env | {"PATH": f"{BIN}:{cluster.env['PATH']}", "ANSIBLE_HOME": str(directory),
                         "ANSIBLE_LIBRARY": str(PLAYBOOKS / "library"), "LC_ALL": "C.UTF-8",
                         "ANSIBLE_FILTER_PLUGINS": str(PLAYBOOKS / "filter_plugins")}
    return subprocess.run(["ansible-playbook", "-vvv", path], env=env, stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout


def changes(output: str) -> int:
    """The number of tasks that made a change in a run that succeeded."""
    recap = re.findall(r"changed=(\d+) +unreachable=0 +failed=0", output)
    assert recap, output
    return int(recap[-1])
