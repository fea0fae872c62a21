# SPDX-License-Identifier: MIT
"""The agents and the running operation that 0.5.0 has stored continue under the new MDMs.

test_rolling.py upgrades the release's own packages and agents, in containers.
"""
import functools

from mixed import NEW

from lib.agents import StandIn
from lib.cluster import DevCluster
from lib.sealing import mixed


def test_a_rolling_restart_outlives_the_release_that_began_it(cluster_of):
    c, data = cluster_of("0.5.0"), mixed(4)
    c.up(mdms=3, sdss=3, secure=True, options=("--servers",))
    c.dev.logs, c.dev.leader = str(c.dir), functools.partial(DevCluster.leader, c.dev)
    c.volume("v")
    disk = c.connect("v")
    disk.pwrite(data, 0)

    def update(name):
        c.control("stop", name)
        c.launch(name, NEW)

    def identities(build):
        return [(row["name"], row["fingerprint"]) for row in c.ashlar("server", "agents", build=build)["agents"]]
    agents = [StandIn(c.dev, f"host{number}", update) for number in (1, 2, 3)]
    enrolled = identities(c.old)
    c.dev.ashlar("server", "restart", "--all", "--settle", "1", "--wait", "--timeout", "300", timeout=320)
    assert set(c.build.values()) == {NEW}

    c.upgrade()
    assert identities(NEW) == enrolled and len(enrolled) == 3
    assert [each["state"] for each in c.ashlar("operation", "list", build=NEW)["operations"]] == ["succeeded"]
    assert disk.pread(len(data), 0) == data
    for agent in agents:
        agent.close()
