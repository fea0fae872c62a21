# SPDX-License-Identifier: MIT
"""Pool settings mean the same with the CLI and the MDM of either release."""
from lib.wait import wait_until
from mixed import NEW

COMMANDS = [
    "pool create POOL --protection-domain pd1 --pgs 16 --zero-padding",
    "pool set POOL --spare 0% --rebuild-grace 90 --slow-times 4 --undelete-retention 2d --overprovision 3",
    "pool set POOL --replicas 3 --sites none --media hdd --ram-cache off --require-encryption --auto-pgs off",
    "pool set POOL --max-errors 0 --zero-padding off",
    "pool set-rebuild-policy POOL --policy dynamic,app-iops=50 --app-bandwidth 10Mbit",
    "pool set-rebalance-policy POOL --policy latency-target --max-p99 5",
    "pool set-rebuild-policy POOL --policy unlimited",
    "scrub set POOL --days 3 --bandwidth 1Gbit",
]


def test_both_clis_set_the_same_with_both_mdms(cluster_of):
    c = cluster_of("0.3.0")
    c.up(mdms=1, sdss=2)

    def settings(pool):
        return {**c.ashlar("scrub", "show", pool), **c.ashlar("pool", "show", pool), "id": 0, "name": ""}

    def history(pool, cli):
        for command in COMMANDS:
            c.ashlar(*command.replace("POOL", pool).split(), build=cli)
            yield settings(pool)

    expected = list(history("a", c.old))
    assert list(history("b", NEW)) == expected
    shown = c.ashlar("pool", "show", "b", build=NEW)
    assert [key for key, value in c.ashlar("pool", "show", "b").items() if shown[key] != value] == []
    for name in c.nodes:
        c.restart(name, NEW)
    assert list(history("c", c.old)) == expected
    c.upgrade()
    assert list(history("d", NEW)) == expected


def test_the_share_policy_needs_the_upgrade_and_reads_as_unlimited(cluster_of):
    c = cluster_of("0.5.0")
    c.up(mdms=1, sdss=2)
    command = "pool set-rebuild-policy pool1 --policy share --percent 20".split()

    def disk_time():
        return c.ashlar("top", build=NEW)["system"][0]["disk_time_percent"]

    assert disk_time() is None
    for name in c.nodes:
        assert "system upgrade" in c.attempt(*command, build=NEW).stderr
        c.restart(name, NEW)
    c.upgrade()
    c.ashlar(*command, build=NEW)
    assert c.ashlar("pool", "show", "pool1")["rebuild"]["policy"] == "unlimited"
    assert c.ashlar("pool", "show", "pool1", build=NEW)["rebuild"]["policy"] == "share"
    wait_until("disk time", 30, lambda: disk_time() is not None)
    assert c.ashlar("top")["system"][0]["iops"] == 0
