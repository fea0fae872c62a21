# SPDX-License-Identifier: MIT
"""Sessions, users, API keys, security and the audit log through the native API."""
import pathlib
import socket

import pytest

from lib.access import PASSWORD, SECURE, Connection, Shell
from lib.cluster import DevCluster
from lib.native_api import Native, problem
from lib.wait import wait_until

LOGIN = "/session/actions/login"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("security") / "cluster", *SECURE, "--mdm", "1", "--gateway")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


def test_users_and_their_sessions(cluster, api):
    user = api.post("/users", name="alice", role="Monitor", password=PASSWORD, temporary_password=True)
    path, alice = f"/users/{user['id']}", Native(cluster, token="none")
    assert problem(api.post, "/users", name="alice", role="Monitor", password=PASSWORD) == ("already_exists", "name")
    assert problem(api.post, "/users", name="bob", role="Monitor", password="short") == ("invalid", "password")
    assert problem(alice.get, "/session")[0] == problem(alice.post, LOGIN, name="alice", password="wrong")[0] == \
        "unauthenticated"
    alice.token = alice.post(LOGIN, name="alice", password=PASSWORD, lifetime_seconds=600)["token"]
    assert alice.get("/session").items() >= {"id": user["id"], "kind": "user", "temporary_password": True}.items()
    assert problem(alice.get, "/volumes")[0] == "password_change_required"
    change = "/session/actions/change-password"
    assert problem(alice.post, change, old_password="wrong", new_password=PASSWORD * 2) == ("invalid", "old_password")
    alice.token = alice.post(change, old_password=PASSWORD, new_password=PASSWORD * 2)["token"]
    for secret in ("/users", path, "/api-keys", "/exceptions", "/audit-records", "/audit-records/recent"):
        assert problem(alice.get, secret)[0] == "forbidden"
    assert api.patch(path, role="Administrator")["role"] == alice.get("/session")["role"] == "Administrator"
    assert problem(alice.patch, path, role="SuperUser")[0] == "forbidden"
    alice.post("/session/actions/logout")
    assert problem(alice.get, "/session")[0] == "unauthenticated"
    api.post(f"{path}/actions/reset-password", password=PASSWORD)
    alice.token = alice.post(LOGIN, name="alice", password=PASSWORD)["token"]
    api.delete(path)
    assert problem(alice.get, "/session")[0] == "unauthenticated" and not api.all("/users", name="alice")


def test_a_user_name_with_an_at_sign(cluster, api):
    user = api.post("/users", name="carol@example.com", role="Monitor", password=PASSWORD)
    carol = Native(cluster, token=api.post(LOGIN, name=user["name"], password=PASSWORD)["token"])
    assert carol.get("/session")["name"] == api.named("/users", "carol@example.com")["name"]
    assert problem(api.post, "/users", name="a@b@c", role="Monitor", password=PASSWORD) == ("invalid", "name")
    assert problem(carol.post, "/session/actions/change-password", old_password=PASSWORD,
                   new_password=PASSWORD) == ("invalid", "new_password")
    api.delete(f"/users/{user['id']}")


def test_the_mdm_checks_the_tables_for_other_senders(cluster):
    connection = Connection(cluster, cluster.env["ASHLAR_CREDENTIALS"])
    for field, change in (("role", {"op": "ACCESS_USER_CREATE", "user": {"name": "dave", "role": 99}}),
                          ("port", {"op": "ACCESS_SYSLOG_ADD", "syslog": {"address": "127.0.0.1", "port": 1 << 16}})):
        error = connection.call(access=change).error
        assert error.field == field and f"'s {field} must be " in error.message


def test_api_keys(cluster, api):
    made = api.post("/api-keys", name="ops", role="Administrator", lifetime_seconds=3600)
    ops = Native(cluster, token=made.pop("key"))
    assert api.get(f"/api-keys/{made['id']}") == made and made["expires_unix_s"] == made["created_unix_s"] + 3600
    assert ops.get("/session").items() >= {"id": made["id"], "kind": "api-key", "name": "ops",
                                           "expires_unix_s": made["expires_unix_s"]}.items()
    assert "stays valid" in ops.post("/session/actions/logout")["note"]
    assert problem(ops.post, "/api-keys", name="more", role="Security")[0] == "forbidden"
    assert ops.post("/api-keys", name="less", role="Monitor").items() >= {
        "created_by": "api-key:ops", "expires_unix_s": made["expires_unix_s"]}.items()
    api.delete(f"/api-keys/{made['id']}")
    assert problem(ops.get, "/volumes")[0] == "unauthenticated"
    assert [row["name"] for row in cluster.ashlar("api-key", "list")["api_keys"]] == ["less"]


def test_tokens_enrolment_and_revocation(cluster, api):
    unused = api.post("/join-tokens", kind="sdc", uses_left=3, lifetime_seconds=60)
    assert [row["id"] for row in cluster.ashlar("token", "list")["tokens"]] == [unused["short_id"]]
    api.delete(f"/join-tokens/{unused['id']}")
    assert problem(api.post, "/join-tokens", kind="script", name="nagios") == ("invalid", "role")
    assert problem(api.post, "/join-tokens", kind="gateway") == ("invalid", "name")
    token = api.post("/join-tokens", kind="script", name="nagios", role="Monitor")["token"]
    script = Shell(cluster, pathlib.Path(cluster.logs, "nagios.pem"))
    Shell(cluster)("security", "join", "--token-file", "-", "--out", script.credentials, stdin=token)
    assert script("status") and not api.all("/join-tokens")
    path = f"/credentials/{api.named('/credentials', 'nagios')['id']}"
    assert api.wait(api.post(f"{path}/actions/revoke"))["state"] == "succeeded"
    assert api.get(path)["state"] == "revoked"
    assert cluster.run("security", "status").stdout.count("revoked") == 1
    mdm, = api.all("/credentials", kind="mdm")
    assert problem(api.post, f"/credentials/{mdm['id']}/actions/revoke")[0] == "in_use"


def test_modes_and_exceptions(cluster, api):
    sdc = api.named("/sdcs", "sdc1")["id"]
    by_role = api.post("/exceptions", address="::ffff:127.0.0.8", role="Monitor")
    by_sdc = api.post("/exceptions", address="127.0.0.8", sdc_id=sdc)
    assert cluster.ashlar("exception", "list")["exceptions"] == [
        {"address": "127.0.0.8", "role": "Monitor", "sdc": None}, {"address": "127.0.0.8", "role": None, "sdc": "sdc1"}]
    assert problem(api.post, "/exceptions", address="host", role="Monitor") == ("invalid", "address")
    assert problem(api.post, "/exceptions", address="127.0.0.9") == ("invalid", "role")
    for made in (by_role, by_sdc):
        api.delete(f"/exceptions/{made['id']}")
    assert not api.all("/exceptions")
    api.post("/security/actions/relax")
    Shell(cluster, "none")("volume", "list")
    status = api.get("/security")
    assert status["mode"] == "permissive" and "anonymous requests" in str(status["blockers"])
    assert problem(api.post, "/security/actions/enforce")[0] == "wrong_state"
    api.post("/security/actions/enforce", force=True)
    assert cluster.ashlar("security", "status")["mode"] == "enforced"


def test_audit_and_syslog(cluster, api):
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(30)
        made = api.post("/syslog-servers", address="127.0.0.1", port=server.getsockname()[1], protocol="udp")
        assert (made["protocol"], made["facility"]) == ("udp", 16)
        while b"syslog_add" not in server.recv(4096):
            continue
        api.delete(f"/syslog-servers/{made['id']}")
    assert not cluster.ashlar("syslog", "list")["servers"]
    records = api.all("/audit-records", limit=3)
    assert [int(r["id"]) for r in records] == list(range(1, len(records) + 1))
    assert api.all("/audit-records", action="access.syslog_remove", limit=1) == [api.get(
        f"/audit-records/{records[-1]['id']}")]
    problem(api.post, LOGIN, name="mallory", password=PASSWORD)
    last, = api.get("/audit-records/recent", limit=1)["items"]
    assert (last["id"], last["actor"], last["denied"]) == (None, "user:mallory", True)


@pytest.mark.ci
def test_rotation(cluster, api):
    before = api.get("/security")["ca_fingerprint"]
    started = api.post("/security/actions/rotate")
    assert [item["id"] for item in api.all("/operations", kind="rotation")] == [started["operation_id"]]
    wait_until("the rotation", 90, lambda: cluster.status() and api.get(
        f"/operations/{started['operation_id']}")["state"] == "succeeded")
    assert before != api.get("/security")["ca_fingerprint"] == cluster.ashlar("security", "status")["ca_fingerprint"]


def test_an_open_cluster(make_cluster):
    cluster = make_cluster("--sds", "2", "--pgs", "16", "--mdm", "1", "--gateway")
    api = Native(cluster)
    assert api.get("/session")["kind"] == "gateway-user"
    assert api.get("/security").items() >= {"mode": "open", "ca_fingerprint": None}.items()
    for path, body in (("/api-keys", {"name": "k", "role": "Monitor"}), ("/join-tokens", {"kind": "sds"}),
                       ("/users", {"name": "u", "role": "Monitor", "password": PASSWORD})):
        assert problem(api.post, path, **body)[0] == "wrong_state" and not api.all(path)
    assert "security enable" in cluster.run("api-key", "create", "k", "--role", "Monitor").stderr
    assert problem(Native(cluster, token="ashlar_key_" + "0" * 64).get, "/volumes")[0] == "unauthenticated"
    body = {"name": "v", "pool_id": api.named("/pools", "pool1")["id"], "size_bytes": 1 << 20}
    assert len({api.call("POST", "/volumes", json=body, headers={"Idempotency-Key": "k"})["id"] for _ in range(2)}) == 1
    api.post("/session/actions/logout")
    assert problem(api.get, "/session")[0] == "unauthenticated"
