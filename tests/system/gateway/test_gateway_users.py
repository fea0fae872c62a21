# SPDX-License-Identifier: MIT
"""The gateway of a secure cluster: cluster users, their roles and the audit log."""
import pathlib
import subprocess

import pytest

from lib.access import PASSWORD, SECURE, audit
from lib.cluster import DevCluster
from lib.gateway import Api, refusal, second_gateway
from lib.wait import wait_until

VOLUMES = "/api/types/Volume/instances"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("gateway") / "cluster", *SECURE, "--device-size", "16GiB", "--gateway")
    yield made
    made.down()


def test_idle_gateway_renews_for_a_rotation(cluster):
    before = cluster.ashlar("security", "status")["ca_fingerprint"]
    assert cluster.ashlar("security", "rotate", "--timeout", "55")["ca_fingerprint"] != before
    wait_until("the renewal", 30,
               lambda: all(row["state"] == "current" for row in cluster.ashlar("security", "status")["credentials"]))
    assert Api(cluster).all("StoragePool")


def test_changes_in_flight_survive_a_rotation(cluster):
    api, before = Api(cluster), cluster.ashlar("security", "status")["ca_fingerprint"]

    def change_users():
        """Password hashing keeps a creation in flight when the gateway installs new credentials."""
        for _ in range(4):
            api.act("User", api.create("User", name="brief", userRole="Monitor", password=PASSWORD), "removeUser")
        status = cluster.ashlar("security", "status")
        return status["ca_fingerprint"] != before and all(row["state"] == "current" for row in status["credentials"])
    cluster.ashlar("security", "rotate", "--no-wait")
    wait_until("the rotation", 90, change_users)


def test_roles_and_audit(cluster):
    admin = Api(cluster)
    user = admin.create("User", name="cinder", userRole="FrontendConfig", password=PASSWORD)
    assert refusal(admin.create, "User", name="cinder", userRole="Monitor", password=PASSWORD) == (500, 250)
    cinder = Api(cluster, login=("cinder", PASSWORD))
    cinder.volume("v")
    assert audit(cluster, actor="user:cinder", source="127.0.0.1", via="gateway", action="volume_add")
    assert refusal(cinder.create, "ProtectionDomain", name="pd2") == (403, 247)
    assert audit(cluster, actor="user:cinder", action="domain_add", result="denied")
    assert refusal(cinder.all, "User") == refusal(cinder.get, "/ashlar/audit") == (403, 247)
    admin.act("User", user, "setUserRole", userRole="Monitor")
    assert refusal(cinder.volume, "w") == (403, 247)
    assert cinder.raw("GET", "/metrics", auth=cinder.login).ok
    admin.act("User", user, "removeUser")
    assert refusal(cinder.get, VOLUMES) == (401, 248)
    assert refusal(admin.act, "User", user, "removeUser") == (500, 234)
    assert 429 in {admin.raw("GET", "/api/login", auth=("cinder", str(guess))).status_code for guess in range(10)}


def test_tokens_work_on_all_gateways_and_leaders(cluster):
    first, second = Api(cluster), Api(cluster, second_gateway(cluster)[1])
    token = second.token = first.token
    cluster.ashlar("mdm", "transfer")
    second.volume("shared")
    for at in range(1, len(token), 16):
        altered = token[:at] + ("1" if token[at] == "0" else "0") + token[at + 1:]
        assert refusal(second.get, VOLUMES, auth=("", altered)) == (401, 248)
    first.call("POST", "/ashlar/logout")
    assert refusal(second.get, VOLUMES) == (401, 248)
    third = Api(cluster)
    third.get("/api/logout")
    assert refusal(third.get, VOLUMES) == (401, 248)


def test_only_a_trusted_proxy_names_the_client(cluster):
    for proxy, source in (("::1,127.0.0.1", "127.0.0.42"), ("127.0.0.2", "127.0.0.1")):
        api = Api(cluster, second_gateway(cluster, "--trusted-proxy", proxy)[1])
        api.session.headers["X-Forwarded-For"] = "127.0.0.41, 127.0.0.42"
        api.create("ProtectionDomain", name=source)
        assert audit(cluster, source=source, detail=f"name={source}")


@pytest.mark.full
def test_migration_from_local_users(make_cluster):
    cluster = make_cluster("--sds", "2", "--pgs", "16", "--mdm", "1", "--gateway")
    local, mdm = Api(cluster), cluster.data()["nodes"]["mdm1"]
    cluster.env["ASHLAR_CREDENTIALS"] = f"{mdm['dir']}/state/credentials"
    cluster.ashlar("security", "enable", "--fingerprint",
                   pathlib.Path(mdm["log"]).read_text().split("fingerprint=")[1][:64])
    local.create("ProtectionDomain", name="before")
    subprocess.run(["ashlar", "user", "create", "new", "--role", "Configure"], input=PASSWORD, text=True,
                   env=cluster.env, check=True)

    def login():
        return local.raw("GET", "/api/login", auth=("new", PASSWORD))
    wait_until("the advice to enrol", 10, lambda: "not enrolled" in login().text)
    token = pathlib.Path(cluster.dir, "gateway/state/join-token")
    token.parent.mkdir(exist_ok=True)
    token.touch(mode=0o600)
    token.write_text(cluster.ashlar("token", "create", "--kind", "gateway", "--name", "gw")["token"])
    wait_until("the gateway to enrol", 30, lambda: login().ok)
    local.create("ProtectionDomain", name="after")
    cluster.ashlar("security", "enforce", "--force")
    wait_until("local users to be refused", 10, lambda: local.raw("GET", VOLUMES).status_code == 401)
    assert refusal(local.get, "/api/login", auth=local.login) == (401, 247)
    Api(cluster, login=("new", PASSWORD)).create("ProtectionDomain", name="enforced")


@pytest.mark.full
def test_idle_gateway_enrols_after_enforcement(make_cluster):
    cluster = make_cluster("--sds", "2", "--pgs", "16", "--mdm", "1", "--gateway")
    api = Api(cluster)
    cluster.env["ASHLAR_CREDENTIALS"] = f"{cluster.dir}/mdm1/state/credentials"
    assert cluster.run("security", "enable").returncode == 0
    cluster.ashlar("security", "enforce", "--force")
    token = pathlib.Path(cluster.dir, "gateway/state/join-token")
    token.parent.mkdir(exist_ok=True)
    token.touch(mode=0o600)
    token.write_text(cluster.ashlar("token", "create", "--kind", "gateway", "--name", "gw")["token"])
    subprocess.run(["ashlar", "user", "create", "new", "--role", "Monitor"], input=PASSWORD, text=True,
                   env=cluster.env, check=True)
    wait_until("the gateway to enrol", 20, lambda: api.raw("GET", "/api/login", auth=("new", PASSWORD)).ok)
