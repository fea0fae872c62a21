# SPDX-License-Identifier: MIT
"""Pool settings mean the same with the CLI and the MDM of either release."""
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
