# SPDX-License-Identifier: MIT
"""The replication metrics of a real gateway, judged by Prometheus with the shipped alert rules."""
import os

import pytest

from lib.alert_rules import firing_among
from lib.gateway import Api
from lib.replication import BLOCK, SMALL, damage, pair, sync, verify, write
from lib.rot import forge
from lib.wait import wait_until

pytestmark = pytest.mark.full


def scrape(api, *expected):
    def look():
        lines = [line for line in api.raw("GET", "/metrics").text.splitlines() if line.startswith("ashlar_replication")]
        return set(expected) <= set(lines) and lines
    return wait_until(f"the metrics {expected}", 20, look, 0.3)


def assert_firing(directory, metrics, *alerts):
    firing_among(directory, "ashlar_replication", metrics, *alerts)


def test_alerts(make_cluster, tmp_path):
    main, dr = make_cluster(*SMALL, "--sdr", "1", "--gateway"), make_cluster(*SMALL, "--sdr", "1")
    pair(main, dr)
    api, labels = Api(main), '{group="g",peer="dr"}'
    main.ashlar("volume", "create", "a", "--size", "1MiB")
    main.ashlar("replication", "create", "g", "--peer", "dr", "--rpo", "1h", "--volume", "a")
    sync(main)
    assert_firing(tmp_path, scrape(api, f"ashlar_replication_stalled{labels} 0", "ashlar_replication_daemons 1"))

    block = os.urandom(BLOCK)
    write(main, "a", (0, block))
    sync(main)
    damage(dr, forge, block)
    verify(main)
    metrics = scrape(api, f"ashlar_replication_differing_bytes{labels} {BLOCK}",
                     f"ashlar_replication_point_damaged{labels} 0")
    assert_firing(tmp_path, metrics, "AshlarReplicationDiffers")
    verify(main)

    dr.control("kill", "sdr")
    main.ashlar("replication", "set", "g", "--rpo", "2s")
    metrics = scrape(api, f"ashlar_replication_rpo_violated{labels} 1", f"ashlar_replication_stalled{labels} 1",
                     'ashlar_replication_peer_connected{peer="dr"} 0')
    assert_firing(tmp_path, metrics, "AshlarReplicationRpoViolated", "AshlarReplicationStalled")

    main.ashlar("replication", "set", "g", "--rpo", "1h")
    dr.ashlar("replication", "promote", "g", "--force")
    dr.control("start", "sdr")
    assert_firing(tmp_path, scrape(api, f"ashlar_replication_conflict{labels} 1"), "AshlarReplicationConflict",
                  "AshlarReplicationStalled")
