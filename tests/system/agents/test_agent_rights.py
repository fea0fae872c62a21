# SPDX-License-Identifier: MIT
"""What the MDM gives to pending and accepted servers. The test takes the agent's part in the protocol."""
import contextlib
import hashlib
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from lib.access import PASSWORD, SECURE, Connection, Shell, audit, create_user, request
from lib.agents import (BUNDLE, CLAIM, ENABLE, FETCH, GATEWAY, INSPECT, JOIN, MDM, POLL, RELAY, RESTART, SDS, SDS_KIND,
                        STAGE, TOKEN, Server, new_key)
from lib.cluster import DevCluster
from lib.env import BIN
from lib.helper import Sandbox
from lib.wait import wait_until


@pytest.fixture(scope="module", name="secure")
def fixture_secure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    cluster = DevCluster(tmp_path_factory.mktemp("agents") / "cluster", *SECURE, "--mdm", "1")
    yield cluster
    cluster.down()


def script(cluster: DevCluster, role: str) -> Shell:
    path = pathlib.Path(cluster.logs, f"{role}.pem")
    if not path.exists():
        cluster.ashlar("security", "issue", role, "--role", role, "--out", path)
    return Shell(cluster, path)


def test_a_pending_server_gets_nothing(secure: DevCluster) -> None:
    server = Server(secure, "pending")
    requests: list[dict[str, Any]] = [
        {"get_map": {}}, {"query": {"what": "status"}}, {"query": {"what": "agents"}}, {"security_status": {}},
        {"backup": {}},
        {"sds_register": {"uuid": server.machine}}, {"agent": {"op": CLAIM, "key": server.key}},
        {"agent": {"op": RELAY, "order": {"verb": INSPECT}}},
        {"admin": {"command": {"agent": {"name": "pending", "key": server.key}}}}]
    for fields in requests:
        assert server.call(**fields).error.code == 10, fields
    assert all("not assigned" in server.token(role) for role in (SDS, MDM, GATEWAY))
    admin = Connection(secure, secure.env["ASHLAR_CREDENTIALS"])
    reply = admin.call(agent={"op": RELAY, "server": "pending", "order": {"verb": BUNDLE}})
    assert "not accepted" in reply.error.message
    assert "reserved for another kind" in admin.call(agent={"op": JOIN, "address": "127.0.0.1"}).error.message
    secure.ashlar("server", "forget", "pending")
    holders = secure.ashlar("security", "status")["credentials"]
    assert [row["state"] for row in holders if row["name"] == "pending"] == ["revoked"]


def test_acceptance_is_bound_to_the_key_and_the_role(secure: DevCluster) -> None:
    first = Server(secure, "bound")
    assert "already joined" in Server(secure, "bound").refusal
    assert "machine-id" in Server(secure, "clone", first.machine).refusal
    Shell(secure)("server", "accept", "--all", fails="--fingerprint")
    Shell(secure)("server", "accept", "bound", "--fingerprint", "0" * 64, fails="another fingerprint")
    first.accept("--no-mdm", shell=script(secure, "Administrator"), fails="permission denied")
    first.accept(shell=script(secure, "Security"), fails="SuperUser")
    first.accept("--no-mdm", shell=script(secure, "Security"))
    assert audit(secure, action="agent.accept", actor="script:Security", result="ok")
    assert not first.call(query={"what": "status"}).error.code
    assert not first.token(SDS) and first.token(MDM) and first.token(GATEWAY)

    second = Server(secure, "bound", first.machine, "--name", "bound")
    assert second.call(query={"what": "status"}).error.code and second.token(SDS)
    assert not [token for token in secure.ashlar("token", "list")["tokens"] if token["name"] == "bound"]
    first.accept(fails="another fingerprint")
    Server(secure, "sds1").accept(fails="an SDS is already called")


def credentials(cluster: DevCluster, name: str) -> list[tuple[str, bool]]:
    rows = cluster.ashlar("security", "status")["credentials"]
    return sorted((row["kind"], row["state"] == "revoked") for row in rows if row["name"] == name)


def test_an_agent_enrols_one_sds_which_goes_with_its_key(secure: DevCluster) -> None:
    server = Server(secure, "thief")
    secure.ashlar("protection-domain", "create", "gone")
    server.accept("--protection-domain", "gone")
    secure.ashlar("protection-domain", "remove", "gone")  # so the SDS stays pending
    secrets = [os.urandom(16) for _ in range(6)]
    for secret in secrets:
        assert not server.ask(op=TOKEN, role=SDS, token_hash=hashlib.sha256(secret).digest()).error.code

    def enrols(secret: bytes) -> bool:
        return not Connection(secure, "").call(enrol={
            "secret": secret, "key": new_key(pathlib.Path(secure.logs, "sds.pem")), "kind": SDS_KIND,
            "uuid": os.urandom(16)}).error.code

    assert [enrols(secret) for secret in secrets] == [False, False, True, False, False, False]
    assert credentials(secure, "thief") == [("sds", False), ("server", False)]
    secure.ashlar("security", "revoke", "--kind", "server", "--name", "thief")
    assert credentials(secure, "thief") == [("sds", True), ("server", True)]


def test_a_pending_server_is_claimed_once_and_invents_no_server(secure: DevCluster) -> None:
    server = Server(secure, "claimed", adopted=True)
    claims = [Connection(secure, f"{secure.dir}/{name}/state/credentials").call(agent={"op": CLAIM, "key": server.key})
              for name in ("sds1", "sds2")]
    assert not claims[0].error.code and "has claimed the server" in claims[1].error.message
    with Connection(secure, str(server.file), name="ashlar-gateway", machine={"id": 7, "hostname": "invented"}).socket:
        assert "invented" not in str(secure.ashlar("server", "list"))
    secure.ashlar("server", "forget", "claimed")


def test_a_new_address_needs_a_new_acceptance(secure: DevCluster) -> None:
    server = Server(secure, "moved", adopted=True)
    server.accept()
    assert server.ask(op=JOIN, address="127.0.0.99", adopted=True).agent.accepted
    reply = server.ask(op=JOIN, address="127.0.0.98", adopted=True)
    assert not reply.error.code and not reply.agent.accepted
    server.accept()
    rows = secure.ashlar("server", "agents")["agents"]
    assert [row["address"] for row in rows if row["name"] == "moved"] == ["127.0.0.98"]
    secure.ashlar("server", "forget", "moved")


def test_a_new_address_keeps_no_mdm_and_ends_the_tokens(secure: DevCluster) -> None:
    server = Server(secure, "sly")
    server.accept("--no-mdm")
    assert not server.token(SDS)
    assert not server.ask(op=JOIN, address="127.0.0.98").error.code
    assert not [token for token in secure.ashlar("token", "list")["tokens"] if token["name"] == "sly"]
    server.accept()
    rows = secure.ashlar("server", "agents")["agents"]
    assert [row["mdm_eligible"] for row in rows if row["name"] == "sly"] == [False]
    secure.ashlar("server", "forget", "sly")


def test_a_pending_server_has_the_limits_of_a_stranger(secure: DevCluster) -> None:
    server, large = Server(secure, "loud", adopted=True), {"what": "x" * 100000}
    connection = Connection(secure, str(server.file))
    with contextlib.suppress(OSError):
        connection.send(request(id=1, query=large))
        assert not connection.reader.read(1)
    server.accept()
    assert server.call(query=large).error.code
    secure.ashlar("server", "forget", "loud")


def test_the_agents_credentials_do_not_decide_who_gets_a_password(secure: DevCluster, box: Sandbox) -> None:
    create_user(secure, "alice", "Monitor")
    shutil.copy(f"{BIN}/ashlar", box.root)
    (box.root / "var/lib/ashlar").mkdir()

    def login_with(owner: str) -> subprocess.CompletedProcess[str]:
        box.run(f"rm -rf /var/lib/ashlar/* /tmp/home; mkdir /var/lib/ashlar/{owner} /tmp/home")
        shutil.copy(secure.env["ASHLAR_CREDENTIALS"], box.root / f"var/lib/ashlar/{owner}/credentials")
        return subprocess.run([*(word for word in box.enter if word != "--net"), "/ashlar", "login", "alice"],
                              env={"PATH": "/usr/bin", "HOME": "/tmp/home", "ASHLAR_MDM": secure.env["ASHLAR_MDM"]},
                              input=PASSWORD, capture_output=True, text=True, check=False)

    assert not login_with("mdm").returncode
    assert "--ca-fingerprint" in login_with("server").stderr


def test_siblings_are_free_only_within_one_server(secure: DevCluster) -> None:
    def report(server: Server, *serials: str) -> None:
        server.report(*({"name": serial, "serial": serial} for serial in serials))

    def reasons() -> dict[str, str]:
        return {row["serial"]: row["reason"] for row in secure.ashlar("disk", "list", "--cached")["disks"]}

    near, far = (Server(secure, name, adopted=True) for name in ("near", "far"))
    near.accept()
    far.accept()
    report(near, "OLD", "SAN~00000001")
    secure.ashlar("disk", "exclude", "OLD")
    report(near, "OLD~00000001", "OLD~00000002", "NS~00000001", "NS~00000002", "SAN~00000001", "SAN~00000002")
    report(far, "SAN", "NS1")
    secure.ashlar("disk", "exclude", "NS~00000002")
    assert reasons() == {"NS~00000001": None, "NS1": None,
                         **dict.fromkeys(("OLD~00000001", "OLD~00000002", "NS~00000002"), "excluded"),
                         **dict.fromkeys(("SAN~00000001", "SAN~00000002", "SAN"), "duplicate-serial")}
    Shell(secure)("disk", "include", "OLD~00000001", fails="the exclusion of OLD")
    report(near, "NS")
    assert reasons()["NS"] == "excluded"
    for serial in ("OLD", "NS~00000002"):
        secure.ashlar("disk", "include", serial)
    assert reasons()["NS"] is None
    for name in ("near", "far"):
        secure.ashlar("server", "forget", name)


def test_orders_and_reports(secure: DevCluster) -> None:
    server = Server(secure, "orders")
    server.accept()
    assert server.ask(op=POLL).agent.wants_inventory
    disks = [{"name": "sda", "serial": "A\033[2J", "smart": {"health": 2, "detail": "bad"}},
             {"name": "sdb", "serial": "B", "smart": {"health": 1, "wear_known": True, "wear_pct": 90}},
             {"name": "sdc", "serial": "C", "smart": {"health": 1, "wear_known": True, "wear_pct": 89}}]
    order = server.ask(op=POLL, inventory={"disks": disks}).agent.order
    assert (order.verb, order.role) == (ENABLE, SDS)
    assert server.ask(op=POLL, result={"id": order.id + 1}).agent.order == order

    def warnings() -> set[tuple[str, str]]:
        return {(r["code"], r["object"]) for r in secure.ashlar("status")["reason_details"]
                if "orders" in (r["object"] or "")}

    assert warnings() == {("DISK_FAILING", "disk:orders/A?[2J"), ("DISK_WORN", "disk:orders/B")}
    secure.ashlar("disk", "exclude", "B")
    assert [row["reason"] for row in secure.ashlar("disk", "list", "--cached")["disks"]] == \
        ["failing", "excluded", None]

    def relay(role: str, verb: int) -> Connection:
        connection = Connection(secure, script(secure, role).credentials)
        connection.send(request(id=1, agent={"op": RELAY, "server": "orders", "order": {"verb": verb}}))
        return connection

    for role, verb in (("Monitor", INSPECT), ("SuperUser", RESTART),
                       *(("BackendConfig", verb) for verb in range(STAGE, FETCH + 1)),
                       ("SuperUser", ENABLE)):
        assert relay(role, verb).receive().error.code, (role, verb)
    waiting = relay("Administrator", BUNDLE)
    order = server.ask(op=POLL, result={"id": order.id, "code": 6, "message": "no systemd"}).agent.order
    assert order.verb == BUNDLE
    Connection(secure, str(server.file)).send(
        request(id=1, agent={"result": {"id": order.id, "code": 8, "message": "no"}}))
    refusal = waiting.receive().error
    assert (refusal.code, refusal.message) == (6, 'server "orders": no')
    wait_until("the failed setup", 10, lambda: ("AGENT_FAILING", "server:orders") in warnings())
    secure.ashlar("server", "forget", "orders")
    assert not warnings()


def test_the_sds_checks_blankness_under_its_lock(secure: DevCluster, tmp_path: pathlib.Path) -> None:
    path = tmp_path / "disk"
    with path.open("wb") as file:
        file.truncate(256 << 20)
        file.seek(3 << 20)
        file.write(b"data")
    before = path.stat()
    reply = Connection(secure, secure.env["ASHLAR_CREDENTIALS"]).call(
        admin={"sds": "sds1", "pool": "pool1",
               "command": {"device_add": {"path": str(path), "blank": True, "provisional": True}}})
    assert not reply.error.code
    wait_until("the refusal", 10, lambda: "no longer blank" in str(secure.ashlar("event", "list")))
    assert (path.stat().st_mtime_ns, path.stat().st_blocks) == (before.st_mtime_ns, before.st_blocks)
