# SPDX-License-Identifier: MIT
"""The CLI's verbs that list or show, and a cluster with many objects for them."""
import re

from lib.devcluster import Cluster

GROUP_MAX = 1000


def verbs(cluster: Cluster) -> list[tuple[str, str]]:
    """(noun, verb) of each `list`, `list-...` and `show` that the CLI has."""
    return re.findall(r"^  ([a-z-]+) (list[a-z-]*|show) ", cluster.run("help", "--all").stdout, re.M)


def add_volumes(cluster: Cluster, first: int, end: int) -> None:
    """Creates the volumes many`first` and so on in pool1, and maps them to sdc1."""
    p = cluster.run("pool1", "sdc1", first, end, 64, program="ashlar-many-volumes", timeout=900)
    assert p.returncode == 0, p.stderr


def add_snapshots(cluster: Cluster, first: int, end: int, suffix: str) -> list[int]:
    """Snapshots those volumes as manyN-`suffix`. Returns the consistency groups."""
    groups = []
    for begin in range(first, end, GROUP_MAX):
        volumes = [word for i in range(begin, min(end, begin + GROUP_MAX)) for word in ("--volume", f"many{i}")]
        name = suffix if len(volumes) > 2 else f"many{begin}-{suffix}"
        groups.append(cluster.ashlar("snapshot", "create", "--name", name, *volumes)["group"])
    return groups
