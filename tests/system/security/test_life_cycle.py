# SPDX-License-Identifier: MIT
"""Rotations keep running holders and the last backup; ended logins lose their volumes; roles stay below themselves."""
import copy
import json
import pathlib
import signal
import uuid

import nbd
import pytest

from lib.access import PASSWORD, SECURE, Shell, audit, new_session
from lib.cluster import DevCluster
from lib.gateway import Api
from lib.native_api import Native, problem
from lib.nbd_server import Server
from lib.site import Site
from lib.wait import wait_until

BLOCK = 4096


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("life") / "cluster", *SECURE)
    yield made
    made.down()


def pending(c):
    return c.ashlar("security", "status")["pending"]


def issue(c, name, role="Monitor"):
    path = pathlib.Path(c.logs, f"{name}.pem")
    c.ashlar("security", "issue", name, "--role", role, "--out", str(path))
    return Shell(c, path)


def test_security_role_cannot_touch_superuser_scripts(cluster, tmp_path):
    officer, out = new_session(cluster, "officer", "Security"), ("--out", tmp_path / "x.pem")
    early = officer("token", "create", "--kind", "script", "--name", "job", "--role", "Monitor")
    job = issue(cluster, "job", "SuperUser")
    cluster.ashlar("token", "create", "--kind", "script", "--name", "planned", "--role", "SuperUser")
    token, = (t["id"] for t in cluster.ashlar("token", "list")["tokens"] if t["name"] == "planned")
    for command in (("security", "revoke", "--kind", "script", "--name", "job"),
                    ("security", "issue", "job", "--role", "Monitor", *out),
                    ("security", "issue", "planned", "--role", "Monitor", *out),
                    ("security", "rotate", "--force"), ("token", "delete", token)):
        officer(*command, fails="log in with one of: SuperUser")
    officer("security", "join", "--token-file", "-", *out, stdin=early, fails="has taken this name")
    assert "SuperUser" in job("whoami")
    job = issue(cluster, "job")
    assert "Monitor" in job("whoami")
    officer("security", "revoke", "--kind", "script", "--name", "job")


def export(c, shell, volume, guid, io_timeout="3s"):
    """An NBD connection to the volume, served under the shell's credentials."""
    as_user = copy.copy(c)
    as_user.env = c.env | {"ASHLAR_CREDENTIALS": shell.credentials}
    c.ashlar("volume", "create", volume, "--pool", "pool1", "--size", "8MiB")
    c.ashlar("volume", "map", volume, "--sdc", guid[:8])
    server = Server(as_user, volume, [volume], "--guid", guid, "--io-timeout", io_timeout, "--state-dir", c.logs)
    handle = server.connect(volume)
    handle.pwrite(bytes(BLOCK), 0)
    return handle


def can_write(handle):
    try:
        handle.pwrite(bytes(BLOCK), 0)
    except nbd.Error:
        return False
    return True


@pytest.mark.parametrize("ending", ["reset", *(pytest.param(e, marks=pytest.mark.full)
                                               for e in ("logout", "expiry", "demotion", "revocation", "failover"))])
def test_ended_login_loses_its_open_volume(cluster, ending):
    admin, guid = Shell(cluster), "a" + str(uuid.uuid4())[1:]
    cluster.ashlar("sdc", "add", "--name", guid[:8], "--guid", guid)
    bystander = export(cluster, new_session(cluster, f"{ending}-peer", "FrontendConfig"), f"{ending}-peer", guid, "60s")
    bob = (issue if ending == "revocation" else new_session)(cluster, ending, "FrontendConfig")
    if ending == "expiry":
        bob("login", ending, "--lifetime", "15", stdin=PASSWORD)
    handle = export(cluster, bob, ending, guid)
    if ending == "failover":  # the new leader never hears from the client
        cluster.servers[-1].proc.send_signal(signal.SIGSTOP)
        cluster.ashlar("mdm", "transfer")
    if ending in ("reset", "failover"):
        admin("user", "reset-password", ending, stdin="another horse")
        cluster.servers[-1].proc.send_signal(signal.SIGCONT)
    elif ending == "logout":
        bob("logout")
    elif ending == "demotion":
        admin("user", "set", ending, "--role", "Monitor")
    elif ending == "revocation":
        admin("security", "revoke", "--kind", "script", "--name", ending)
    wait_until("the writes to fail", 20, lambda: not can_write(handle))
    with pytest.raises(nbd.Error):
        handle.pread(BLOCK, 0)
    assert can_write(bystander)
    assert f"SDC \\\"{guid[:8]}\\\" has lost access" in admin("event", "list", "--json")
    wait_until("nothing to be pending", 20, lambda: not pending(cluster))


@pytest.mark.full
def test_forced_rotation_drops_only_absent_holders(make_cluster):
    c = make_cluster(*SECURE, "--gateway")
    issue(c, "idle")
    for _ in range(3):
        c.ashlar("mdm", "transfer")  # leaves the idle gateway on a follower
        c.ashlar("security", "rotate", "--force", "--timeout", "55")
        assert Api(c).all("StoragePool")
    dropped = [r["object"] for r in c.status()["reason_details"] if r["code"] == "CREDENTIAL_DROPPED"]
    assert "script:idle" in dropped and "gateway:gateway" not in dropped
    c.ashlar("security", "rotate", "--timeout", "55")

    api = Api(c)
    c.control("stop", "gateway")
    c.ashlar("security", "rotate", "--force", "--timeout", "55")
    assert 'gateway "gateway" missed a forced CA rotation' in c.run("status").stdout
    c.control("start", "gateway")
    reply = api.raw("GET", "/api/login", auth=api.login)
    assert reply.status_code == 503 and "credentials are not accepted" in reply.text
    token = pathlib.Path(c.dir, "gateway/state/join-token")
    token.write_text(c.ashlar("token", "create", "--kind", "gateway", "--name", "gateway")["token"])
    wait_until("the gateway to enrol", 30, lambda: api.raw("GET", "/api/login", auth=api.login).ok)
    assert 'gateway "gateway" missed' not in c.run("status").stdout


def test_the_removal_of_an_mdm_does_not_undo_a_forced_rotation(make_cluster):
    c = make_cluster(*SECURE, "--mdm", "3")
    issue(c, "idle")
    c.ashlar("mdm", "transfer", "mdm1")
    c.ashlar("security", "rotate", "--force", "--no-wait")
    c.ashlar("mdm", "remove", "mdm2")
    wait_until("the revocation", 30, lambda: c.ashlar("event", "list", "--code", "CREDENTIAL_REVOKED")["events"])
    wait_until("both rotations", 60, lambda: not c.ashlar("security", "status")["pending"])


@pytest.mark.full
def test_a_login_right_after_the_start_of_a_rotation_learns_the_new_ca(make_cluster):
    c = make_cluster(*SECURE)
    alice = new_session(c, "alice", "Monitor")
    for _ in range(3):
        c.ashlar("security", "rotate", "--no-wait")
        alice("login", "alice", stdin=PASSWORD)
        wait_until("the rotation", 60, lambda: not pending(c))
    alice("login", "alice", stdin=PASSWORD)


def lose_mdms(s, backup):
    """Returns the restore command, for the MDM that imported the backup."""
    s.wipe("mdm1")
    s.succeeds("ashlar-mdm", "--state-dir", s.state("mdm1"), "--import-backup", backup)
    s.control("start", "mdm1")
    return "mdm", "restore", "--address", s.address("mdm1")


def blockers(c, restore):
    return json.loads(c.run(*restore, "--json", "--timeout", "2").stdout).get("blockers", ["no plan"])


@pytest.mark.ci
def test_a_restore_returns_api_keys_and_idempotency_keys_to_the_backup(make_cluster):
    s = Site(make_cluster, "--secure", "--gateway", sdss=2)
    c, backup = s.c, s.dir / "backup"

    def client(name):
        return Native(c, token=c.ashlar("api-key", "create", name, "--role", "Configure")["key"])

    def create(name):
        body = {"name": name, "pool_id": pool, "size_bytes": 1 << 20}
        return kept.call("POST", "/volumes", json=body, headers={"Idempotency-Key": name})["id"]
    kept, deleted = client("kept"), client("deleted")
    pool = kept.named("/pools", "pool1")["id"]
    before = create("before")
    c.ashlar("mdm", "backup", str(backup))
    later = client("later")
    c.ashlar("api-key", "delete", "deleted")
    create("after")
    s.write()
    last_read = max(record["seq"] or 0 for record in audit(c))
    restore = lose_mdms(s, backup)
    wait_until("every SDS to report", 30, lambda: not blockers(c, restore))
    assert "API keys" in str(c.ashlar(*restore, "--apply")["warnings"])
    wait_until("the gateway", 60, lambda: deleted.raw("GET", "/volumes").ok)
    assert problem(later.get, "/volumes")[0] == "unauthenticated"
    assert create("before") == before and problem(create, "after")[0] == "already_exists"
    assert c.ashlar("audit", "list", "--after", str(last_read))["audit"][0]["action"] == "restore"


@pytest.mark.full
def test_backup_restores_during_a_rotation(make_cluster):
    s = Site(make_cluster, "--secure")
    c, backup = s.c, s.dir / "backup"
    idle, busy = issue(c, "idle"), issue(c, "busy")
    c.ashlar("mdm", "backup", str(backup))
    s.stop("sds2")  # keeps its old certificate
    c.ashlar("security", "rotate", "--no-wait")
    wait_until("the others to renew", 30, lambda: busy("status") and pending(c) and not any(
        name in str(pending(c)) for name in ("busy", 'sds "sds1"', "being distributed")))
    assert "BACKUP_OUTDATED" not in str(c.status())
    restore = lose_mdms(s, backup)
    s.control("start", "sds2")
    wait_until("every SDS to report", 30, lambda: not blockers(c, restore))
    c.ashlar(*restore, "--apply")
    wait_until("a leader", 20, c.leader)
    c.wait_in_sync()
    s.verify()
    wait_until("the scripts to renew", 30, lambda: idle("status") and busy("status") and '"dev"' in str(pending(c))
               and "idle" not in str(pending(c)) and "busy" not in str(pending(c)))
    s.wait_rotated()
    assert idle("status") and busy("status") and "BACKUP_OUTDATED" in str(c.status())
    s.verify()


@pytest.mark.full
def test_backup_that_predates_a_rotation_is_named(make_cluster):
    s = Site(make_cluster, "--secure")
    c, old = s.c, s.dir / "old"
    c.ashlar("mdm", "backup", str(old))
    c.ashlar("security", "rotate", "--force", "--timeout", "55")
    assert "BACKUP_OUTDATED" in str(c.status())
    c.ashlar("mdm", "backup", str(s.dir / "new"))
    wait_until("the warning to end", 10, lambda: "BACKUP_OUTDATED" not in str(c.status()))
    wait_until("the SDSs to drop the old CA", 20, lambda: all(
        row["state"] == "current" for row in c.ashlar("security", "status")["credentials"] if row["kind"] == "sds"))
    restore = lose_mdms(s, old)
    wait_until("the plan to name the certificates", 10,
               lambda: sum("from a CA that the backup lacks" in b for b in blockers(c, restore)) == 3)
    assert "is not reporting" not in str(blockers(c, restore))
