# SPDX-License-Identifier: MIT
"""Today's CLI derives states and alerts from the replies of a released MDM."""
import pytest
from mixed import NEW, wait_until


@pytest.mark.parametrize("version", ["0.1.0", "0.3.0"])
def test_an_outage_under_a_released_mdm(cluster_of, version):
    c = cluster_of(version)
    c.up(mdms=1, sdss=2)
    c.volume("v")
    shown = c.ashlar("volume", "show", "v", build=NEW)
    assert (shown["state"], shown["publication"], shown["replication"]) == ("available", None, None)
    for name in ("sds1", "sds2"):
        c.control("kill", name)
    wait_until("a blocked volume", 60,
               lambda: c.ashlar("volume", "show", f"id:{shown['id']}", build=NEW)["state"] == "blocked")
    status = c.ashlar("status", build=NEW)
    assert sum(len(alert["reasons"]) for alert in status["alerts"]) == len(status["reasons"])
    assert status["alerts"][0]["severity"] == "critical"
    assert version == "0.1.0" or status["alerts"][0]["title"].startswith("SDSs")
