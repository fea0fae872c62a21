# SPDX-License-Identifier: MIT
"""API keys: rights, revocation, expiry and secrecy, through real gateways."""
import contextlib
import pathlib
import re
import tarfile

import pytest
import requests

from lib.access import PASSWORD, ROLES, SECURE, Shell, audit, new_session
from lib.cluster import DevCluster
from lib.gateway import Api, second_gateway
from lib.wait import wait_until

VOLUMES = "/ashlar/v1/volumes"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("keys") / "cluster", *SECURE, "--device-size", "16GiB", "--gateway")
    try:
        made.gateways = [made.env["ASHLAR_GATEWAY"], second_gateway(made)[1]]
        yield made
    finally:
        made.down()


def create(cluster, name, role, *options):
    return Shell(cluster)("api-key", "create", name, "--role", role, *options).strip()


def send(cluster, key, path=VOLUMES, body=None, gateway=0):
    with requests.Session() as session:
        session.trust_env = False
        return session.request("GET" if body is None else "POST", cluster.gateways[gateway] + path, json=body,
                               headers={"Authorization": f"Bearer {key}"}, timeout=60,
                               verify=cluster.env.get("ASHLAR_GATEWAY_CA", True))


def new_volume(cluster, key, name):
    pool = send(cluster, key, "/ashlar/v1/pools").json()["items"][0]["id"]
    return send(cluster, key, body={"name": name, "pool_id": pool, "size_bytes": 8 << 20})


def test_a_key_acts_with_its_role_until_it_is_deleted(cluster):
    key, reader = create(cluster, "csi", "FrontendConfig"), create(cluster, "reader", "Monitor")
    assert re.fullmatch("ashlar_key_[0-9a-f]{64}", key)
    Shell(cluster)("api-key", "create", "csi", "--role", "Monitor", fails="already exists")
    assert new_volume(cluster, key, "v").status_code == 201
    assert new_volume(cluster, reader, "w").status_code == 403
    assert audit(cluster, actor="api-key:csi", via="gateway", action="volume_add")
    assert audit(cluster, actor="api-key:reader", action="volume_add", result="denied")
    for path in ("/api/types/Volume/instances", "/metrics", "/api/logout", VOLUMES):
        assert send(cluster, key, path).status_code == send(cluster, key, path, gateway=1).status_code == 200
    assert Api(cluster).raw("GET", "/metrics", auth=("prometheus", reader)).ok
    password = {"oldPassword": PASSWORD, "newPassword": PASSWORD * 2}
    assert send(cluster, key, "/api/instances/User/action/setPassword", password).status_code == 403
    for wrong in (key[:-1], key + "0", key[:-1] + "x", key[:-1] + "01"[key[-1] == "0"], "T" + key[11:] + "0" * 64):
        assert send(cluster, wrong).status_code == 401
    cluster.ashlar("api-key", "delete", "csi")
    create(cluster, "csi", "FrontendConfig")
    for gateway in (0, 1):
        assert "unknown or was deleted" in send(cluster, key, gateway=gateway).json()["detail"]
    assert {"API_KEY_CREATED", "API_KEY_DELETED"} <= {e["code"] for e in cluster.ashlar("event", "list")["events"]}


def test_permissive_mode_adds_no_rights(cluster):
    key = create(cluster, "permissive", "Monitor")
    cluster.ashlar("security", "relax")
    try:
        assert new_volume(cluster, key, "w").status_code == 403
    finally:
        cluster.ashlar("security", "enforce", "--force")


@pytest.mark.parametrize("role, creates, deletes", [("Configure", (), ()), ("Administrator", ROLES[:4], ROLES[:4]),
                                                    ("Security", ("Monitor", "Security"), ROLES[:6])])
def test_nobody_creates_a_stronger_key(cluster, role, creates, deletes):
    user = new_session(cluster, role, role)
    for wanted in ROLES:
        name = f"{role}-{wanted}"
        user("api-key", "create", name, "--role", wanted, fails=None if wanted in creates else "permission denied")
        if wanted not in creates:
            create(cluster, name, wanted)
        user("api-key", "delete", name, fails=None if wanted in deletes else "permission denied")


def test_expiry(cluster):
    brief, lasting = create(cluster, "brief", "Monitor", "--expires", "1s"), create(cluster, "lasting", "Monitor",
                                                                                    "--expires", "90d")
    wait_until("the expiry", 30, lambda: "has expired" in send(cluster, brief).text)
    assert send(cluster, lasting).ok
    listed = {row["name"]: row for row in cluster.ashlar("api-key", "list")["api_keys"]}
    assert listed["brief"]["expired"] and listed["lasting"]["expires"] and not listed["lasting"]["expired"]
    assert "API_KEY_EXPIRING" not in str(cluster.status())


def test_a_key_ends_no_later_than_the_key_that_created_it(cluster):
    keys = "/ashlar/v1/api-keys"
    parent = create(cluster, "parent", "SuperUser", "--expires", "1h")
    end = send(cluster, parent, f"{keys}?name=parent").json()["items"][0]["expires_unix_s"]
    for name, asked in ("endless", {}), ("longer", {"lifetime_seconds": 7200}):
        made = send(cluster, parent, keys, {"name": name, "role": "SuperUser"} | asked).json()
        assert made["expires_unix_s"] == end and made["lifetime_seconds"] <= 3600
    made = send(cluster, made["key"], keys, {"name": "shorter", "role": "Monitor", "lifetime_seconds": 60}).json()
    assert made["expires_unix_s"] == made["created_unix_s"] + 60
    for name in "parent", "endless", "longer", "shorter":
        Shell(cluster)("api-key", "delete", name)


@pytest.mark.ci
def test_keys_survive_a_failover_and_a_rotation_and_are_stored_nowhere(cluster, tmp_path):
    key = create(cluster, "durable", "Configure")
    cluster.ashlar("mdm", "transfer")
    cluster.ashlar("security", "rotate", "--timeout", "55")
    assert new_volume(cluster, key, "durable").status_code == 201 and send(cluster, key, gateway=1).ok
    cluster.ashlar("mdm", "backup", f"{tmp_path}/backup")
    cluster.ashlar("support-bundle", f"{tmp_path}/bundle.tar.gz")
    files = [tmp_path / "backup", *pathlib.Path(cluster.dir).glob("mdm*/**/*"),
             *pathlib.Path(cluster.dir).rglob("*.log"), *pathlib.Path(cluster.logs).glob("*.log")]
    with tarfile.open(tmp_path / "bundle.tar.gz") as bundle:
        texts = [bundle.extractfile(member).read() for member in bundle if member.isfile()]
    for path in filter(pathlib.Path.is_file, files):
        with contextlib.suppress(FileNotFoundError):  # a temporary file that was renamed meanwhile
            texts.append(path.read_bytes())
    secret = key.removeprefix("ashlar_key_")
    assert any(b"durable" in text for text in texts)
    assert not any(secret.encode() in text or bytes.fromhex(secret) in text for text in texts)
