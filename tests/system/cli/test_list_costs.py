# SPDX-License-Identifier: MIT
"""Every verb that lists or shows costs what it returns, or one linear pass. The verbs come from the CLI's help."""
import re
import uuid
from collections.abc import Callable

import pytest

from lib import listings
from lib.cluster import DevCluster
from lib.instructions import count_instructions
from lib.mdm_relay import Relay, relayed
from lib.wait import wait_until

MakeCluster = Callable[..., DevCluster]
OPTIONS = ("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "4GiB")
# What a verb is run with. Objects named "absent" need other daemons; the verb still asks the MDM, and fails.
ARGUMENTS = {
    "volume show": "many0", "snapshot show": "many0-s0", "snapshot-policy show": "hourly", "sdc show": "web",
    "mapping show": "many0 sdc1", "protection-domain show": "pd1", "fault-set show": "fs1", "sds show": "sds1",
    "pool show": "pool1", "device show": "sds1-d1", "scrub show": "pool1", "mdm show": "mdm1",
    "cache show": "--sds sds1", "tenant show": "absent", "class show": "absent",
    "peer show": "absent", "replication show": "absent", "target show": "absent", "host-group show": "absent",
    "backup-target show": "absent", "backup list": "--backup-target absent",
    "server show": "absent", "user show": "absent", "operation show": "999999", "drill show": "999999",
}
FILTERED = ("volume list --sdc web", "volume list --pool empty", "snapshot list many0", "mapping list --volume many0",
            "mapping list --sdc web", "status")
# These read every volume. All other verbs must cost the same whatever the number of volumes.
LINEAR = {"volume list", "volume list-deleted", "snapshot list", "mapping list", "sdc list", "snapshot-policy list",
          "snapshot-policy show hourly", "system show", "drill list"}
LOGS = {"event list", "audit list"}  # each volume adds records, up to a limit
SLACK_BYTES = 300  # longer numbers


def commands(cluster: DevCluster) -> list[str]:
    verbs = [" ".join(verb) for verb in listings.verbs(cluster)]
    assert len(verbs) > 50 and set(ARGUMENTS) <= set(verbs)
    return [f"{verb} {ARGUMENTS.get(verb, '')}".strip() for verb in verbs] + list(FILTERED)


def start(make_cluster: MakeCluster) -> DevCluster:
    c = make_cluster(*OPTIONS)
    for line in ("pool create empty --pg-count 16", f"sdc add web --guid {uuid.uuid4()}",
                 "volume create own --pool pool1 --size 1MiB", "volume map own web",
                 "snapshot-policy create hourly --every 1h --keep 3 --paused",
                 "snapshot-policy add-volume hourly own", "cache set --sds sds1 --ram 16MiB"):
        c.ashlar(*line.split())
    return c


def grow(cluster: DevCluster, first: int, end: int) -> None:
    """Each volume has a mapping and a snapshot."""
    listings.add_volumes(cluster, first, end)
    listings.add_snapshots(cluster, first, end, "s0")
    wait_until("the usage reports", 20, lambda: cluster.ashlar("volume", "show", "own")["allocated_bytes"] is not None)


def reply_bytes(cluster: DevCluster, relay: Relay, command: str) -> int:
    before = relay.reply_bytes
    done = cluster.run(*command.split(), "--json", "--mdm", relay.address)
    assert done.returncode in ((0, 1) if re.search("absent|999999", command) else (0,)), f"{command}: {done.stderr}"
    assert relay.reply_bytes > before, command
    return relay.reply_bytes - before


def test_replies_grow_only_with_what_is_listed(make_cluster: MakeCluster) -> None:
    c = start(make_cluster)
    with relayed(c) as relay:
        grow(c, 0, 20)
        small = {command: reply_bytes(c, relay, command) for command in commands(c)}
        grow(c, 20, 200)
        large = {command: reply_bytes(c, relay, command) for command in small}
        assert {command for command in small if large[command] > small[command] + SLACK_BYTES} - LOGS == LINEAR
        assert not [command for command in small if large[command] > 12 * small[command]], (small, large)

        # An MDM of an earlier release sends everything, and the output is the same.
        relay.hides_selections = True
        assert reply_bytes(c, relay, "volume show many0") > 5 * large["volume show many0"]
        for command in small:
            if command.startswith(("volume", "snapshot", "mapping", "sdc", "fault-set", "protection-domain")):
                assert c.ashlar(*command.split(), "--mdm", relay.address) == c.ashlar(*command.split()), command


def instructions(cluster: DevCluster, command: str) -> int:
    return count_instructions([f"{cluster.bin}/ashlar", *command.split(), "--json", "--timeout", "120"],
                              exit_codes=(0, 1), env=cluster.env, timeout=180)


@pytest.mark.full
def test_the_cli_does_linear_work(make_cluster: MakeCluster) -> None:
    """At the larger size the map has two pages. The instructions of a start, which hide growth, are subtracted."""
    c = start(make_cluster)
    grow(c, 0, 2)
    base = {command: instructions(c, command) for command in [*LINEAR, "volume show many0"]}
    grow(c, 2, 300)
    small = {command: instructions(c, command) - base[command] for command in base}
    grow(c, 300, 3000)
    large = {command: instructions(c, command) - base[command] for command in base}
    assert not [command for command in LINEAR if large[command] > 12 * small[command]], (small, large)
    assert large["volume show many0"] < base["volume show many0"] / 100
    names = c.ashlar("volume", "list", "--names")["volumes"]
    assert len(names) == len(set(names)) == 2 * 3000 + 1
