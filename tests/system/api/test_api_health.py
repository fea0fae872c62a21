# SPDX-License-Identifier: MIT
"""The CLI, the console's route and the native API report the same states, relations and alerts."""
import pytest

from lib import replication
from lib.gateway import SMALL, Api, Session
from lib.native_api import Native
from lib.wait import wait_until

HOST = "iqn.2004-10.com.example:host1"
REAL = "SQL Data 01"


def story(alerts):
    """Without the texts that contain a countdown."""
    return sorted((alert["key"], alert["severity"], alert["title"], alert["acknowledged_by"] or None,
                   [(reason["code"], reason["role"], int(reason["object_id"] or 0)) for reason in alert["reasons"]])
                  for alert in alerts)


class Interfaces:
    def __init__(self, cluster):
        self.cluster, self.api, self.console = cluster, Native(cluster), Session(cluster)

    def agreed_alert(self, title):
        def agreed():
            alerts = self.api.all("/alerts")
            console = self.console.post("state")["alerts"]
            same = story(alerts) == story(self.cluster.status()["alerts"]) == story(console)
            return same and next((alert for alert in alerts if alert["title"] == title), None)
        return wait_until(f"the alert {title}", 60, agreed)

    def wait_states(self, state):
        def states():
            volumes = self.cluster.ashlar("volume", "list")["volumes"]
            console = self.console.post("state")["states"]["objects"]
            return ({volume["state"] for volume in volumes + self.api.all("/volumes")}
                    | {console.get(str(volume["id"]), "available") for volume in volumes})
        wait_until(f"every volume to be {state}", 60, lambda: states() == {state})


@pytest.mark.ci
def test_one_story_through_an_outage(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway", "--secure", "--targets", "1", "--sdr", "1")
    peer = make_cluster(*replication.SMALL, "--sdr", "1")
    replication.pair(c, peer)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1h")
    Api(c).volume(REAL)
    c.ashlar("volume", "create", "lun", "--size", "1GiB")
    c.ashlar("target", "publish", "lun", "--protocol", "iscsi", "--initiator", HOST, "--insecure")
    c.ashlar("snapshot-policy", "create", "weekly", "--every", "1w", "--keep", "2")
    c.ashlar("snapshot-policy", "add-volume", "weekly", "lun")
    c.ashlar("replication", "create", "g", "--peer", "dr", "--volume", REAL, "--rpo", "1h")
    replication.wait_group(c, state="replicating", seconds=120)
    all_three = Interfaces(c)
    all_three.wait_states("available")

    lun, source = (c.ashlar("volume", "show", name) for name in ("lun", REAL))
    assert (lun["publication"]["protocol"], lun["replication"], lun["snapshot_policy"]) == ("iscsi", None, "weekly")
    assert source["replication"].items() >= {"group": "g", "role": "source", "peer": "dr"}.items()
    assert peer.ashlar("volume", "show", REAL)["replication"]["role"] == "target"
    assert lun["publication"]["target"] in c.run("volume", "show", "lun").stdout
    assert all_three.api.get(f"/volumes/{lun['id']}")["publication_target"] == lun["publication"]["target"]
    assert all_three.api.get(f"/volumes/{source['id']}").items() >= {
        "name": source["name"], "display_name": REAL, "replication_role": "source",
        "replication_group_id": str(source["replication"]["group_id"])}.items()

    c.control("kill", "sds2")
    all_three.wait_states("degraded")
    alert = all_three.agreed_alert("SDS sds2 is down")
    assert [reason["role"] for reason in alert["reasons"]][:3] == ["cause", "part", "effect"]
    assert "[degraded] SDS sds2 is down" in c.run("status").stdout
    all_three.api.post(f"/alerts/{alert['id']}/actions/acknowledge")
    assert all_three.agreed_alert("SDS sds2 is down")["acknowledged_by"] == "admin"
    all_three.api.post(f"/alerts/{alert['id']}/actions/unacknowledge")
    assert all_three.agreed_alert("SDS sds2 is down")["acknowledged_by"] is None

    c.control("kill", "sds3")
    outage = all_three.agreed_alert("SDSs sds2 and sds3 are down")
    assert outage["id"] == alert["id"] and "Bring back sds3" in outage["next_step"]
    assert all_three.api.get("/status")["health"] == "failed"
    blocked = c.ashlar("volume", "list", "--state", "blocked")["volumes"]
    assert {volume["display_name"] for volume in blocked} >= {"lun", REAL}
    assert {volume["id"] for volume in blocked} == {
        int(volume["id"]) for volume in all_three.api.all("/volumes", state="blocked")}
    console = all_three.console.post("state")["states"]
    assert (c.ashlar("target", "list")["targets"][0]["state"], c.ashlar("target", "show", "lun")["state"],
            console["publications"][str(lun["id"])]) == ("blocked",) * 3
    assert c.status()["replication"][0]["state"] == replication.group(c)["state"] == "blocked"
    assert c.ashlar("replication", "list")["replication_groups"][0]["state"] == "blocked"
    assert console["objects"][str(source["replication"]["group_id"])] == "blocked"

    c.control("start", "sds2", "sds3")
    all_three.wait_states("available")
