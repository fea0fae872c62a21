# SPDX-License-Identifier: MIT
"""Drills and their schedules through the native API."""
import pytest

from lib import python_client, sealing
from lib.native_api import Native, problem
from lib.sealing import MakeCluster
from lib.wait import wait_until

SHAPE = ("--mdm", "1", "--sds", "3", "--pgs", "32", "--gateway")


@pytest.mark.ci
def test_a_drill_passes_and_another_is_aborted(make_cluster: MakeCluster) -> None:
    cluster = make_cluster(*SHAPE, "--secure")
    cluster.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    sealing.create(cluster, "db", sealing.noise(8))
    api = Native(cluster)
    rack = api.named("/fault-sets", "fs1")
    start = {"kind": "fault-set", "target_id": rack["id"], "baseline_seconds": 1}
    assert problem(api.post, "/drills", kind="mdm") == ("invalid", "kind")
    assert problem(api.post, "/drills", kind="sds", target_id=rack["id"]) == ("not_found", "target_id")
    assert problem(api.post, "/drills", kind="site", site="north") == ("not_found", "site")
    assert "no redundancy" in api.get("/drills/preview", **start)["description"]
    assert api.all("/drills") == [] and rack["last_drill_verdict"] is None

    key = {"Idempotency-Key": "one drill"}
    drill, repeat = (api.call("POST", "/drills", json=start, headers=key) for _ in range(2))
    assert (drill["id"], drill["operation_id"]) == (repeat["id"], repeat["operation_id"])
    assert api.get("/status")["drill_id"] == drill["id"]
    assert [each["id"] for each in api.all("/operations", kind="drill")] == [drill["operation_id"]]
    assert api.wait(drill)["state"] == "succeeded"
    report = api.get(f"/drills/{drill['id']}")
    assert (report["state"], report["started_by"], report["target_name"]) == ("passed", "user:admin", "fs1")
    assert report["rebuild_bytes"] > 0 and "failover" in [phase["phase"] for phase in report["phases"]]
    assert api.get(f"/drills/{drill['id']}/details")["policies"][0]["rebuild"]["policy"] == "limit-concurrent"
    assert api.get(f"/fault-sets/{rack['id']}")["last_drill_verdict"] == "passed"
    assert "SDS_DOWN" in [event["code"] for event in api.all("/events", drill_id=drill["id"])]

    ashlar_api, env = python_client.load(), cluster.env
    with ashlar_api.Client(api.url, user=env["ASHLAR_GATEWAY_USER"], password=env["ASHLAR_GATEWAY_PASSWORD"],
                           ca_file=env.get("ASHLAR_GATEWAY_CA")) as client:
        drill = client.create_drill(kind="fault-set", target_id=rack["id"], baseline_seconds=3600)
        wait_until("its alert", 10, lambda: api.all("/alerts", drill_id=drill["id"]))
        healthy = f"/operations/{api.get('/system/wait', until='healthy')['operation_id']}"
        waiting = api.get(healthy)
        assert waiting["state"] == "running" and f"drill {drill['id']} is running" in waiting["detail"]
        with pytest.raises(ashlar_api.OperationFailedError, match="aborted: requested by user:admin: wrong rack"):
            client.wait(client.abort_drill(drill["id"], reason="wrong rack"))
    assert [each["id"] for each in api.all("/drills", state="aborted")] == [drill["id"]]
    wait_until("health", 60, lambda: api.get(healthy)["state"] == "succeeded")


def test_schedules(make_cluster: MakeCluster) -> None:
    cluster = make_cluster(*SHAPE)
    sealing.create(cluster, "db", sealing.noise(1))
    api = Native(cluster)
    wanted = {"name": "nightly", "weekday": "sun", "at_seconds": 7200, "zone": "Europe/Berlin"}
    assert problem(api.post, "/drill-schedules", **wanted)[1] == "accept_no_redundancy"
    assert problem(api.post, "/drill-schedules", **wanted | {"zone": "Mars/Olympus"}) == ("invalid", "zone")
    made = api.post("/drill-schedules", **wanted, accept_no_redundancy=True, outage_seconds=600)
    assert wanted.items() <= made.items() and made["next_fault_set_id"] == api.named("/fault-sets", "fs1")["id"]
    path = f"/drill-schedules/{made['id']}"
    assert problem(api.patch, path, window_seconds=60) == ("invalid", "window_seconds")
    assert problem(api.patch, path, name="other") == ("invalid", "name")
    changed = api.patch(path, week_of_month=2, outage_seconds=None)
    differing = {name for name in made if made[name] != changed[name]}
    assert differing - {"next_unix_s"} == {"etag", "week_of_month", "outage_seconds"}
    assert changed["next_unix_s"] % 86400 in (0, 3600)
    api.delete(path)
    assert api.all("/drill-schedules") == []
