# SPDX-License-Identifier: MIT
"""The routes behind the console, without a browser."""
import concurrent.futures
import json
import pathlib
import subprocess

import pytest

from lib.access import SECURE
from lib.clock import YEAR, restart_with_clock
from lib.gateway import SMALL, Api, Session, fio_argv, refusal
from lib.load import Threads
from lib.wait import wait_until


def start_slow_change(cluster, pool):
    """Returns the future of a snapshot that waits for dead SDSs until the MDM gives up."""
    api = Api(cluster)
    volume = api.volume("v")
    cluster.ashlar("volume", "map", "v", "sdc1")
    cluster.control("kill", "sds")
    snapshot = pool.submit(api.system, "snapshotVolumes", snapshotDefs=[{"volumeId": volume}])
    for sds in ("sds1", "sds2"):
        cluster.wait_down(sds)
    assert not snapshot.done()
    return snapshot


@pytest.mark.full
@pytest.mark.parametrize("clock_error_years", [0, -10, 10])
def test_a_slow_change_outlasts_the_old_ca(make_cluster, clock_error_years):
    """The gateway keeps its old MDM connection for that change, and serves other requests meanwhile."""
    c = make_cluster(*SECURE, "--gateway")
    # The gateway pings a leader that has a second address.
    c.ashlar("mdm", "add-address", "--name", c.leader(), "--address", "127.0.0.2")
    restart_with_clock(c, "gateway", offset_s=clock_error_years * YEAR)
    console = Session(c)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        snapshot = start_slow_change(c, pool)
        rotation = pool.submit(c.ashlar, "security", "rotate", "--force", "--timeout", "55")
        while not concurrent.futures.wait([snapshot], timeout=0.2).done:
            assert console.outage() is None
        assert "a snapshot needs all of them" in snapshot.exception().message
        assert console.outage() is None
        rotation.result()


@pytest.mark.full
def test_the_leader_hangs_while_the_old_connection_drains(make_cluster):
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    console = Session(c)
    assert console.outage() is None  # without any MDM, only a session that was in use continues
    credentials = pathlib.Path(c.dir, "gateway", "state", "credentials")
    old = credentials.read_bytes()
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        snapshot = start_slow_change(c, pool)
        pool.submit(c.run, "security", "rotate", "--force", "--timeout", "15")
        wait_until("the gateway to renew", 10, lambda: credentials.read_bytes() != old)
        c.control("pause", "mdm")
        wait_until("the outage", 20, console.outage)
        assert not snapshot.done(), "the console saw the outage only after the old connection had drained"
        login = console.raw("GET", "/api/login", auth=("stranger", "a password"))
        assert login.json()["message"] == "No answer from the MDM leader"  # without the MDM's address
        c.control("resume", "mdm")
    wait_until("the outage to end", 20, lambda: console.outage() is None)


def test_relay_and_roles(make_cluster):
    cluster = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    admin = Session(cluster)
    first = admin.post("state")
    pool = first["map"]["pools"][0]["id"]
    volume = admin.command(volume_add={"name": "db", "pool": pool, "size": 1 << 30, "thin": True})["id"]
    second = admin.post("state", have=first["hashes"])
    assert [each["id"] for each in second["map"]["volumes"]] == [volume]
    assert "domains" in first["map"] and "domains" not in second["map"]  # unlike devices, they never change unasked

    for kind, text, value in (("size", "2TB", 2 << 40), ("size", "1,5", None), ("seconds", "1d", 86400),
                              ("protection", "3M", None), ("protection", "7", None),
                              ("rate", "100Mbit", 12500000), ("latency", "2.5", 2500),
                              ("count", "50.000", None), ("zone", "../../../etc/passwd", None)):
        assert admin.post("parse", kind=kind, text=text).get("value") == value, text
    for request in ({"backup": {}}, {"login": {}}, {"query": {}, "delegation": {}}, {"query": {"what": 1}}, {}):
        assert refusal(admin.post, "mdm", **request)[0] == 400

    admin.post("mdm", access={"op": "ACCESS_USER_CREATE", "user": {"name": "mona", "role": 1},
                              "password": b"a password".hex()})
    monitor = Session(cluster, ("mona", "a password"))
    assert refusal(monitor.command, volume_delete={"volume": volume})[0] == 403
    assert refusal(monitor.post, "mdm", acknowledge={"code": "X"})[0] == 403
    terms = {"token": {"kind": 2, "uses_left": 1}, "ttl_ms": 60000}
    assert refusal(monitor.post, "token", **terms)[0] == 403
    assert admin.post("token", **terms)["token"] and len(cluster.ashlar("token", "list")["tokens"]) >= 1

    def sds_down():
        status = admin.post("state")["status"]
        return next((status | each for each in status["reason_details"] if each["code"] == "SDS_DOWN"), None)
    cluster.control("kill", "sds1")
    wait_until("the countdown", 30, lambda: sds_down() and 0 < sds_down()["pools"][0]["rebuild_in_s"] <= 60)
    admin.post("mdm", acknowledge={"code": "SDS_DOWN", "object": "sds:sds1"})
    assert sds_down()["acknowledged_by"] == "admin"
    cluster.control("start", "sds1")
    wait_until("the alert to end", 30, lambda: not sds_down())
    cluster.control("kill", "sds1")
    assert wait_until("a new alert", 30, sds_down)["acknowledged_by"] == ""


class Pollers(Threads):
    def work(self, session):
        while not self.stop.is_set():
            session.post("state")


def test_the_status_shows_a_change_at_once_while_others_poll(make_cluster):
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    admin = Session(cluster)
    domain = admin.id_of("ProtectionDomain", "pd1")
    pollers = Pollers([Session(cluster), Session(cluster)])
    try:
        for count in range(2, 30):
            admin.create("StoragePool", name=f"pool{count}", protectionDomainId=domain, pgCount=16)
            assert len(admin.post("state")["status"]["pools"]) == count
    finally:
        pollers.finish()


@pytest.mark.full
def test_local_monitor_changes_nothing(make_cluster):
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    subprocess.run([f"{cluster.bin}/ashlar-gateway", "--credentials", f"{cluster.dir}/gateway/gateway.json",
                    "--set-user", "mona", "--role", "Monitor"], input=b"a password", check=True, timeout=60)
    admin = Session(cluster)
    wait_until("the new user", 10, lambda: admin.raw("GET", "/api/login", auth=("mona", "a password")).ok)
    monitor = Session(cluster, ("mona", "a password"))
    assert monitor.post("mdm", query={"what": "events"})["query"]["events"]
    for request in ({"admin": {"command": {"domain_add": {"name": "x"}}}}, {"acknowledge": {"code": "X"}},
                    {"mdm_change": {"op": "transfer"}}, {"access_query": {"list": "LIST_AUDIT"}}):
        assert refusal(monitor.post, "mdm", **request)[0] == 403
    assert refusal(admin.post, "mdm", access={"op": "ACCESS_USER_CREATE", "password": "00"})[0] == 403


@pytest.mark.full
@pytest.mark.parametrize("options", [(), ("--secure",)], ids=["open", "secure"])
def test_state_without_a_quorum(make_cluster, options):
    cluster = make_cluster(*SMALL, "--gateway", *options)
    cluster.volume("db", "1GiB")
    session = Session(cluster)
    session.post("state")
    cluster.control("kill", "mdm1", "mdm2")
    outage = wait_until("the outage", 40, session.outage)
    assert [mdm["state"] == "down" for mdm in outage["mdms"]] == [True, True, False]
    cluster.control("stop", "gateway")
    cluster.control("start", "gateway")
    wait_until("a restarted gateway to ask the tie-breaker", 40, session.outage)
    session.post("logout")
    assert refusal(session.post, "state")[0] == 401
    session.sign_in()
    assert [volume["name"] for volume in session.post("state")["map"]["volumes"]] == ["db"]
    cluster.control("kill", "tb1")
    wait_until("all MDMs to be reported down", 40,
               lambda: {mdm["state"] for mdm in (session.outage() or {"mdms": []})["mdms"]} == {"down"})
    cluster.control("start", "mdm")
    wait_until("the quorum", 40, lambda: session.outage() is None)


@pytest.mark.full
def test_history_survives_restarts(make_cluster):
    cluster = make_cluster(*SMALL, "--gateway")
    cluster.volume("db", "1GiB")
    session = Session(cluster)

    def points():
        history = session.post("history", seconds=3600)
        return [dict(zip(history["columns"], row)) for row in history["rows"]]

    def written():
        return [point for point in points() if point["writeIops"]]
    wait_until("a first sample", 30, points)
    subprocess.run(fio_argv(cluster.nbd("db").uri, "--rw=randwrite", "--rate_iops=200", "--time_based", "--runtime=16"),
                   check=True, capture_output=True, timeout=100)
    before = written()
    assert any(150 < point["writeIops"] < 250 and point["writeP99Us"] >= point["writeMeanUs"] > 0 for point in before)
    cluster.control("kill", cluster.leader())
    cluster.control("stop", "gateway")
    cluster.control("start", "gateway")
    wait_until("the new leader", 30, lambda: session.outage() is None)
    assert len(before) <= len(written()) <= len(before) + 1
    cluster.control("stop", "gateway")
    path = pathlib.Path(cluster.dir, "gateway/state/history")
    assert json.loads(path.read_text())["format"] == 1
    path.write_text(path.read_text()[:100])
    cluster.control("start", "gateway")
    wait_until("new samples", 30, points)
    assert not written()
