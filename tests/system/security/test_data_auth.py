# SPDX-License-Identifier: MIT
"""Authentication of data connections on an enforced cluster, next to a client that verifies its I/O."""
import pathlib
import subprocess
import uuid

import pytest

from lib.cluster import DevCluster
from lib.data_protocol import HELLO, OK, REFUSED, WRITE, Client, Connection, Host, fetch_keys
from lib.env import BIN
from lib.load import Load
from lib.ports import free_ports
from lib.wait import wait_until

SMALL = ("--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "512MiB")


def start_load(c, volume, sdc):
    c.ashlar("volume", "create", "--pool", "pool1", "--name", volume, "--size", "16MiB")
    c.ashlar("volume", "map", "--volume", volume, "--sdc", sdc.name, "--iops-limit", "1000")
    return Load(sdc.view, volume, 1, qd="4")


def is_retired(c, client):
    try:
        return b"no common key" in Connection(c).call(HELLO, client.hello())[1]
    except ConnectionError:  # the retirement closed it before the reply
        return False


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    c = DevCluster(tmp_path_factory.mktemp("auth") / "cluster", "--secure", *SMALL)
    try:
        c.tenant = Host(c, "tenant")
        c.load = start_load(c, "v", c.tenant)
        yield c
        c.load.progress("I/O at the end")
        c.load.end()
    finally:
        c.down()


def test_impersonation_and_replay_are_refused(secure):
    c, tenant, other = secure, secure.tenant.client(), Host(secure, "other")
    genuine = Connection(c)
    assert genuine.handshake(tenant) == ""
    with pytest.raises(PermissionError, match="belong to another node"):
        fetch_keys(c, other.credentials, c.tenant.guid)
    assert "proof does not match" in Connection(c).handshake(other.client(), sender=tenant.id)
    assert "authentication is required" in Connection(c).handshake(tenant, anonymous=True)
    for sds in ("sds1", "sds2"):
        replay = Connection(c, sds)
        assert [replay.call(*message)[0] for message in genuine.sent] == [OK, REFUSED]
    # All of these named its session, so admitting one would have closed it.
    genuine.call(*genuine.sent[0])
    assert Connection(c).handshake(tenant) == ""
    genuine.wait_closed()


def test_unverified_connections_hold_no_buffers(secure):
    stalled = [Connection(secure) for _ in range(200)]
    for i, connection in enumerate(stalled):
        connection.send_header(*((WRITE, 1 << 20) if i % 2 else (HELLO, 192)))
    stalled[1].wait_closed()
    assert "data before the handshake" in pathlib.Path(secure.dir, "sds1", "log").read_text()
    assert Connection(secure).handshake(secure.tenant.client()) == ""
    secure.load.progress("I/O next to stalled handshakes")


def test_revocation_under_load(secure):
    c, host = secure, Host(secure, "stolen")
    load, old, session = start_load(c, "w", host), host.client(), Connection(c)
    assert session.handshake(old) == ""
    c.ashlar("security", "revoke", "--kind", "sdc", host.name)
    session.wait_closed()
    assert all("revoked" in Connection(c, sds).handshake(old) for sds in ("sds1", "sds2", "sds3"))
    assert "revoked" in load.proc.communicate(timeout=60)[1] and load.proc.returncode
    host.enrol()
    assert host.view.run("--volume", "w", "--check", load.acks, program="ashlar-load").returncode == 0
    assert "revoked" in Connection(c).handshake(old)


def test_nbd_server_reports_revocation(secure, tmp_path):
    host, log = Host(secure, "exporter"), tmp_path / "log"
    secure.ashlar("volume", "create", "exported", "--size", "1MiB")
    secure.ashlar("volume", "map", "exported", host.name)
    with log.open("w") as stderr:
        server = subprocess.Popen([f"{BIN}/ashlar", "nbd", "--volume", "exported", "--socket", "sock"],
                                  env=host.view.env, cwd=tmp_path, stderr=stderr)
    try:
        wait_until("the export", 30, lambda: "nbd_ready" in log.read_text())
        secure.ashlar("security", "revoke", "--kind", "sdc", host.name)
        assert server.wait(timeout=60) == 1
    finally:
        server.kill()
    assert "ashlar nbd: the credentials of this SDC were revoked" in log.read_text()


def test_rotation_waits_for_connections_with_the_old_key(secure):
    c, old, session = secure, secure.tenant.client(), Connection(secure)

    def pending():
        return [line for line in c.ashlar("security", "status")["pending"] if "data secret" in line]
    assert session.handshake(old) == ""
    c.ashlar("security", "rotate", "--no-wait")
    wait_until("one straggler", 30, lambda: "".join(pending()).endswith('waits for SDC "tenant"'))
    assert "DATA_KEYS_PENDING" in str(c.status())
    c.load.progress("I/O with the new key")
    assert Connection(c, "sds2").handshake(old) == ""
    session.socket.close()
    wait_until("the rotation", 30, lambda: not pending())
    wait_until("the old key to fail", 10, lambda: is_retired(c, old))

    session = Connection(c)
    assert session.handshake(c.tenant.client()) == ""
    c.ashlar("security", "rotate", "--force", "--timeout", "55")
    session.wait_closed()


def test_revoked_script_loses_the_keys_it_borrowed(secure, tmp_path):
    secure.ashlar("security", "issue", "--name", "job", "--role", "FrontendConfig", "--out", str(tmp_path / "job"))
    borrowed = Client(secure, str(tmp_path / "job"), uuid.UUID(secure.env["ASHLAR_SDC_GUID"]))
    assert Connection(secure).handshake(borrowed) == ""

    def rotations():
        return str(secure.ashlar("event", "list", "--limit", "1000")).count("DATA_SECRET_ROTATED")

    def is_revoked():
        try:
            return "were revoked" in Connection(secure).handshake(borrowed)
        except ConnectionError:  # the revocation closed it during the handshake
            return False
    before = rotations()
    secure.ashlar("security", "revoke", "--kind", "script", "job")
    wait_until("its key to fail", 20, is_revoked)
    wait_until("the rotation", 20, lambda: rotations() > before)


@pytest.mark.full
def test_bench_and_network_test_need_no_extra_step(secure):
    secure.ashlar("network", "test", "--duration", "20ms", timeout=120)
    secure.ashlar("bench", "--size", "16MiB", "--runtime", "1", "--profile", "randread", timeout=300)


def test_plaintext_sessions_get_no_keys(secure):
    secure.ashlar("security", "relax")
    assert 4 not in fetch_keys(secure, None, uuid.UUID(secure.env["ASHLAR_SDC_GUID"]))
    secure.ashlar("security", "enforce", "--force")


def test_nbd_refuses_plaintext_beyond_loopback(secure):
    p = secure.tenant.view.run("nbd", "--volume", "v", "--listen", f"0.0.0.0:{free_ports(1)[0]}")
    assert p.returncode == 2 and "--insecure" in p.stderr, p.stderr
    secure.load.progress("I/O of the open that the refused server must not fence")
    secure.volume("public", "8MiB")
    with subprocess.Popen([f"{secure.bin}/ashlar", "nbd", "--volume", "public", "--insecure", "--read-only", "--listen",
                           f"0.0.0.0:{free_ports(1)[0]}", "--state-dir", secure.logs], env=secure.env,
                          stderr=subprocess.PIPE, text=True) as server:
        assert any("event=nbd_ready" in line for line in server.stderr)
        server.terminate()


def test_handshake_needs_no_mdm(secure):
    c, tenant = secure, secure.tenant.client()
    c.control("kill", "mdm")
    try:
        assert Connection(c).handshake(tenant) == ""
        assert "proof does not match" in Connection(c).handshake(tenant, sender=tenant.id + 1)
        c.load.progress("I/O without an MDM")
    finally:
        c.control("start", "mdm")
