# SPDX-License-Identifier: MIT
"""Wrong and jumping wall clocks must not end a protection, and real jumps can be accepted."""
import datetime
import pathlib
import shutil
import time

import pytest

from lib.access import PASSWORD, Shell, new_session
from lib.clock import DAY, YEAR, restart_with_clock
from lib.gateway import Api, refusal
from lib.native_api import Native, problem
from lib.wait import wait_until

SMALL = ("--sds", "2", "--pgs", "16")
SLACK_S = 600


def protect(c, name, period="365d"):
    """Creates the secure snapshot NAME and the retained volume NAME-old."""
    c.ashlar("pool", "set", "pool1", "--undelete-retention", period)
    c.volume(f"{name}-base", "8MiB")
    c.volume(f"{name}-old", "8MiB")
    c.ashlar("snapshot", "create", name, "--volume", f"{name}-base", "--secure-for", period)
    c.ashlar("volume", "delete", f"{name}-old", "--force")


def unix_s(text):
    return datetime.datetime.fromisoformat(text.replace(" UTC", "Z")).timestamp()


def deadlines(c, name):
    """The dates until which both are protected; fewer if one is not."""
    deleted = c.ashlar("volume", "list-deleted")["deleted_volumes"]
    dates = [v["retained_until"] for v in deleted if v["name"] == f"{name}-old"]
    return [unix_s(d) for d in [c.ashlar("snapshot", "show", name)["secure_until"], *dates] if d]


def ends_in(c, name, seconds):
    return deadlines(c, name) == pytest.approx([time.time() + seconds] * 2, abs=SLACK_S)


def events(c):
    return [e["code"] for e in c.ashlar("event", "list", "--limit", "1000")["events"] if "CLOCK" in e["code"]]


def offset_metric(api):
    """The gateway's sample can be a second old."""
    return float(api.raw("GET", "/metrics").text.split("\nashlar_system_clock_offset_seconds ")[1].split()[0])


def wait_offset(c, seconds):
    def reached():
        return c.leader() and abs(c.ashlar("clock", "show")["offset_s"] - seconds) < 200
    wait_until(f"an offset of {seconds} s", 30, reached)


def test_leader_with_a_wrong_clock(make_cluster):
    c = make_cluster(*SMALL, "--gateway")
    protect(c, "vault")
    c.ashlar("snapshot-policy", "create", "daily", "--every", "1d", "--keep", "1")
    clock = restart_with_clock(c, "mdm2", offset_s=10 * YEAR)
    wait_until("mdm2 to lead", 30, lambda: c.run("mdm", "transfer", "mdm2") and c.leader() == "mdm2")
    wait_until("the event", 20, lambda: events(c) == ["CLOCK_SKEW"])
    assert '"mdm2" is 3650 days ahead of cluster time' in c.run("status").stdout
    api = Api(c)
    wait_until("the metric", 20, lambda: offset_metric(api) == pytest.approx(10 * YEAR), pause=0.2)
    assert "ahead of this host's" in c.run("clock", "accept").stderr
    protect(c, "fast", "1d")
    clock.set(-10 * YEAR)
    wait_offset(c, -10 * YEAR)
    protect(c, "slow", "1d")
    clock.set(0)
    wait_until("the end of the skew", 20, lambda: events(c) == ["CLOCK_SKEW", "CLOCK_SKEW_ENDED"])
    assert "CLOCK_SKEW" not in str(c.status()) and "SNAPSHOT_POLICY_FAILING" not in str(c.status())
    assert ends_in(c, "vault", YEAR) and ends_in(c, "fast", DAY) and ends_in(c, "slow", DAY)
    assert "secure" in c.run("snapshot", "delete", "vault").stderr
    c.ashlar("volume", "undelete", "vault-old")


def test_a_small_step_across_a_restart_shortens_no_protection(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1")
    protect(c, "vault", "4m")
    before = deadlines(c, "vault")
    restart_with_clock(c, "mdm1", offset_s=200)
    wait_until("later dates", 30, lambda: c.leader() and min(deadlines(c, "vault")) >= min(before) + 200)
    assert len(deadlines(c, "vault")) == 2


@pytest.mark.full
def test_single_mdm_across_restarts(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1")
    protect(c, "vault", "1d")
    for offset_s in (10 * YEAR, -10 * YEAR, 2 * DAY):
        restart_with_clock(c, "mdm1", offset_s=offset_s)
        wait_offset(c, offset_s)
        wait_until("the event", 20, lambda: events(c) == ["CLOCK_SKEW"])
        assert ends_in(c, "vault", DAY)

    protect(c, "meanwhile", "1d")
    c.ashlar("clock", "accept", "--force", "--elapsed")
    wait_until("the expiry", 10, lambda: not deadlines(c, "vault"))
    assert ends_in(c, "meanwhile", 3 * DAY)

    restart_with_clock(c, "mdm1")
    wait_offset(c, -2 * DAY)
    assert "omit --elapsed" in c.run("clock", "accept", "--elapsed").stderr
    for _ in range(2):
        c.ashlar("clock", "accept")
        assert ends_in(c, "meanwhile", DAY) and "CLOCK_SKEW" not in str(c.status())


@pytest.mark.full
def test_outage_that_all_hosts_confirm(make_cluster):
    c = make_cluster(*SMALL)
    protect(c, "vault", "1d")
    nodes = list(c.data()["nodes"])
    restart_with_clock(c, *nodes, offset_s=3 * DAY)
    wait_until("cluster time to resume", 30, lambda: c.leader() and "CLOCK_MOVED" in events(c))
    assert not c.ashlar("clock", "show")["skewed"] and ends_in(c, "vault", 4 * DAY)

    restart_with_clock(c, *nodes, offset_s=10 * YEAR)
    wait_until("the event", 30, lambda: c.leader() and events(c)[-1] == "CLOCK_SKEW")
    wait_until("the SDSs", 30, lambda: c.ashlar("clock", "show")["sds_agreeing"] == 2)
    assert c.ashlar("clock", "show")["skewed"] and ends_in(c, "vault", 4 * DAY)


@pytest.mark.ci
def test_api_keys_expire_by_cluster_time(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    short, long = (Native(c, token=c.ashlar("api-key", "create", name, "--role", "Monitor", "--expires", period)["key"])
                   for name, period in (("short", "1d"), ("long", "100d")))
    clock = restart_with_clock(c, "mdm1", offset_s=95 * DAY)
    wait_offset(c, 95 * DAY)
    wait_until("the gateway", 30, lambda: short.raw("GET", "/session").ok)
    assert "API_KEY_EXPIRING" not in str(c.status())
    for offset_s in (0, -95 * DAY):  # accepted by mistake, then corrected
        if offset_s:
            clock.set(0)
            wait_offset(c, offset_s)
        c.ashlar("clock", "accept", "--force")
        assert problem(short.get, "/session")[0] == "unauthenticated" and long.get("/session")
        assert 'API key "long" expires within 5 days' in c.run("status").stdout
    c.ashlar("api-key", "delete", "long")
    assert "API_KEY_EXPIRING" not in str(c.status())


@pytest.mark.full
def test_logins_and_tokens_under_a_wrong_clock(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    alice = new_session(c, "alice", "Administrator")
    copy = Shell(c, shutil.copy(alice.credentials, pathlib.Path(c.logs, "copy")))
    alice("logout")
    clock = restart_with_clock(c, "mdm1", offset_s=10 * YEAR)
    wait_offset(c, 10 * YEAR)
    alice("login", "alice", stdin=PASSWORD)
    alice("clock", "accept", "--force", fails="SuperUser")
    alice("logout")
    alice("login", "alice", "--lifetime", "60", stdin=PASSWORD)
    expires = unix_s(alice("whoami", "--json").split('"expires": "')[1].split('"')[0])
    assert expires == pytest.approx(time.time() + 60, abs=SLACK_S)
    c.ashlar("token", "create", "--kind", "sdc", "--ttl", "1h")
    clock.set(0)
    wait_offset(c, 0)
    copy("status", fails="expired or was ended")

    def token_expiry():
        return unix_s(c.ashlar("token", "list")["tokens"][0]["expires"])
    assert token_expiry() == pytest.approx(time.time() + 3600, abs=SLACK_S)

    # A wrong clock that was accepted by mistake, and its correction.
    clock.set(DAY // 2)
    wait_offset(c, DAY // 2)
    c.ashlar("clock", "accept", "--force")
    alice("login", "alice", "--lifetime", "600", stdin=PASSWORD)
    api = Api(c)
    c.ashlar("token", "create", "--kind", "sdc", "--ttl", "1h")
    clock.set(0)
    wait_offset(c, -DAY // 2)
    c.ashlar("clock", "accept")
    for shell in (alice, copy):
        shell("status", fails="expired or was ended")
    assert refusal(api.all, "Volume") == (401, 248)
    assert token_expiry() == pytest.approx(time.time() + 3600, abs=SLACK_S)
