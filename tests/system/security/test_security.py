# SPDX-License-Identifier: MIT
"""TLS, enrolment, revocation and CA rotation on real daemons."""
import concurrent.futures
import contextlib
import json
import pathlib
import resource
import select
import shutil
import socket
import ssl
import struct
import subprocess
import uuid

import pytest

from lib.access import Connection
from lib.cluster import DevCluster
from lib.env import BIN, LONG
from lib.mdms import Mdm, MdmCluster
from lib.wait import goes_on, wait_until


def secret_file(path, text):
    path.parent.mkdir(exist_ok=True)
    path.touch(mode=0o600)
    path.write_text(text)
    return str(path)


def run_as(c, credentials, *args, program="ashlar"):
    return subprocess.run([f"{BIN}/{program}", *map(str, args)], env={**c.env, "ASHLAR_CREDENTIALS": str(credentials)},
                          capture_output=True, text=True, timeout=120)


def refused(p, why):
    assert p.returncode == 1 and why in p.stderr, (p.returncode, p.stderr)


def token(c, kind, *args):
    return c.ashlar("token", "create", "--kind", kind, *args)["token"]


def join(c, text, directory, guid=None):
    path = secret_file(directory / "token", text)
    return run_as(c, "", "security", "join", "--token-file", path, "--state-dir", directory,
                  "--guid", guid or uuid.uuid4())


def issue(c, name, directory):
    c.ashlar("security", "issue", "--name", name, "--role", "Monitor", "--out", str(directory / name))
    return directory / name


def states(c, name):
    return [row["state"] for row in c.ashlar("security", "status")["credentials"] if row["name"] == name]


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    """An enforced cluster. An enrolled client verifies its I/O throughout, and must see no error."""
    top = tmp_path_factory.mktemp("secure")
    c = DevCluster(top / "cluster", "--secure", "--mdm", "3", "--sds", "3", "--pgs", "32", "--device-size", "512MiB")
    with contextlib.ExitStack() as stack:
        stack.callback(c.control, "down", "--keep")
        c.volume("v", "8MiB")
        c.ashlar("mapping", "set", "--volume", "v", "--sdc", "sdc1", "--iops-limit", "100")
        secret_file(top / "sdc1" / "join-token", token(c, "sdc", "--name", "sdc1"))
        load = subprocess.Popen([f"{BIN}/ashlar-load", "--volume", "v", "--state-dir", top / "sdc1", "--rw", "randrw",
                                 "--qd", "2", "--size", "1MiB", "--verify", "--runtime", "3600"],
                                env={**c.env, "ASHLAR_CREDENTIALS": ""})
        stack.callback(load.kill)
        wait_until("the client to write", 30, lambda: c.allocated("v"))
        yield c
        assert load.poll() is None
        load.terminate()
        assert load.wait(60) == 0


@pytest.fixture
def mdms(tmp_path, monkeypatch):
    """Makes a secure cluster of MDMs only, managed with the credentials of mdm1."""
    with contextlib.ExitStack() as stack:
        def make(count):
            c = MdmCluster(tmp_path, count)
            stack.callback(c.end)
            monkeypatch.setenv("ASHLAR_CREDENTIALS", str(tmp_path / "mdm1" / "credentials"))
            c.start()
            c.create()
            assert "Security is open" in c.run("status").stdout
            refused(c.run("security", "enable", "--fingerprint", "0" * 64), "no --fingerprint matches")
            pins = ["--fingerprint=" + pathlib.Path(m.log_path).read_text().split("fingerprint=")[1][:64]
                    for m in c.mdms]
            assert c.ashlar("security", "enable", *pins, "--timeout", "55")["mode"] == "permissive"
            assert c.ashlar("security", "enforce", "--force")["mode"] == "enforced"
            return c
        yield make


@pytest.mark.full
@pytest.mark.long
def test_commands_survive_the_retirement_of_a_ca(mdms):
    c = mdms(1)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        rotations = pool.submit(lambda: [c.ashlar("security", "rotate") for _ in range(20 if LONG else 6)])
        while not rotations.done():
            for done in pool.map(c.run, ["status"] * 12):
                assert done.returncode == 0, done.stderr
        rotations.result()


def test_tokens(secure, tmp_path):
    c, guid = secure, uuid.uuid4()
    short, once = token(c, "sdc", "--ttl", "1"), token(c, "sdc")
    refused(join(c, once, tmp_path / "a", c.env["ASHLAR_SDC_GUID"]), "needs a token that names it")
    shutil.copytree(tmp_path / "a", tmp_path / "lost-reply")
    for directory in ("a", "a", "lost-reply"):
        assert join(c, once, tmp_path / directory, guid).returncode == 0
    refused(join(c, once, tmp_path / "b"), "already been used")
    assert "already been used" in str(c.ashlar("audit", "list"))
    wait_until("the token to expire", 10, lambda: not c.ashlar("token", "list")["tokens"])
    refused(join(c, short, tmp_path / "b"), "expired")
    refused(join(c, token(c, "sdc", "--name", "sdc1"), tmp_path / "b"), "whose GUID is not")
    refused(join(c, token(c, "sds").replace(".sds.", ".sdc."), tmp_path / "b"), "of kind sds")
    deleted = c.ashlar("token", "create", "--kind", "sdc")
    c.ashlar("token", "delete", deleted["id"])
    refused(join(c, deleted["token"], tmp_path / "b"), "deleted")
    refused(join(c, once[:50], tmp_path / "b"), "does not hold a join token")
    assert not (tmp_path / "b" / "credentials").exists()
    c.ashlar("security", "revoke", "--kind", "sdc", c.ashlar("security", "status")["credentials"][-1]["name"])


def test_another_cluster_is_refused(secure, mdms, tmp_path):
    other, foreign = mdms(1), tmp_path / "mdm1" / "credentials"
    refused(run_as(secure, foreign, "status"), "another cluster")
    refused(join(secure, token(other, "sdc"), tmp_path / "a"), "another cluster")
    # A client that trusts both CAs gets as far as the MDM's own check.
    ca = "".join(pathlib.Path(secure.env["ASHLAR_CREDENTIALS"]).read_text().rpartition("-----BEGIN")[1:])
    refused(run_as(secure, secret_file(tmp_path / "both", foreign.read_text() + ca), "status"), "not from this cluster")
    assert "not from this cluster" in str(secure.ashlar("audit", "list"))


def test_raft_port_admits_members_only(secure, mdms, tmp_path):
    mdms(1)
    nodes = secure.data()["nodes"]
    address = f"127.0.0.1:{nodes['mdm2']['raft_port']}/{secure.ashlar('system', 'show')['uuid']}".encode()
    ca = "".join(pathlib.Path(secure.env["ASHLAR_CREDENTIALS"]).read_text().rpartition("-----BEGIN")[1:])

    def greet_as_mdm2(state_dir, tls=True):
        context = ssl.create_default_context(cadata=ca)
        context.check_hostname = False
        context.verify_flags = ssl.VERIFY_DEFAULT
        if state_dir:
            context.load_cert_chain(f"{state_dir}/credentials")
        s = socket.create_connection(("127.0.0.1", nodes["mdm1"]["raft_port"]), timeout=30)
        with context.wrap_socket(s) if tls else s as link:
            assert not tls or link.version() == "TLSv1.3"
            link.sendall(struct.pack("<QQQ64s", 1, 2, 64, address))
            with contextlib.suppress(ssl.SSLEOFError):
                return link.recv(1)
            return b""
    assert greet_as_mdm2(f"{secure.dir}/mdm2/state") == b"\0"
    assert greet_as_mdm2(None, tls=False) == b""
    for state_dir in (None, f"{secure.dir}/tb1/state", f"{secure.dir}/sds1/state", tmp_path / "mdm1"):
        assert greet_as_mdm2(state_dir) == b"", state_dir


def test_revoked_sds_returns_with_a_new_token(secure):
    c, home = secure, pathlib.Path(secure.dir, "sds3")
    c.ashlar("security", "revoke", "--kind", "sds", "sds3")
    c.wait_down("sds3")
    wait_until("the SDS to report it", 20, lambda: "are revoked" in (home / "log").read_text())
    secret_file(home / "state" / "join-token", token(c, "sds", "--name", "sds3"))
    wait_until("the SDS to enrol", 20, lambda: states(c, "sds3") == ["revoked", "current"])
    c.ashlar("wait", "healthy", "--timeout", "120", timeout=150)
    refused(c.run("security", "revoke", "--kind", "mdm", "mdm2"), "is a member")


def test_clients_move_to_their_own_credentials(secure, tmp_path):
    """Two processes of one SDC start as the administrator, and then one of them gets a token."""
    c, guid = secure, str(uuid.uuid4())
    c.ashlar("sdc", "add", "--name", "host", "--guid", guid)
    secret_file(tmp_path / "ashlar" / "credentials", pathlib.Path(c.env["ASHLAR_CREDENTIALS"]).read_text())
    env = {**c.env, "ASHLAR_CREDENTIALS": "", "XDG_CONFIG_HOME": str(tmp_path), "ASHLAR_SDC_GUID": guid}
    homes = [tmp_path / "sdc", tmp_path / "agent"]

    def logged(text):
        return all(text in (home / "log").read_text() for home in homes)

    def is_attached():
        status = Connection(c, c.env["ASHLAR_CREDENTIALS"]).call(security_status={}).security
        return any(each.name == "host" and each.attached for each in status.credentials)
    with contextlib.ExitStack() as stack:
        for home in homes:
            home.mkdir()
            c.ashlar("volume", "create", "--name", home.name, "--size", "8MiB")
            c.ashlar("volume", "map", "--volume", home.name, "--sdc", "host")
            stack.callback(c.ashlar, "volume", "unmap", "--volume", home.name, "--sdc", "host")
            argv = [f"{BIN}/ashlar", "nbd", "--volume", home.name, "--socket", home / "s", "--state-dir", home]
            stack.callback(subprocess.Popen(argv, env=env, stderr=stack.enter_context(open(home / "log", "w"))).kill)
        wait_until("the exports", 20, lambda: logged("event=nbd_ready"))
        secret_file(homes[0] / "join-token", token(c, "sdc", "--name", "host"))
        wait_until("both to switch", 20, lambda: logged("reconnecting with new credentials"))
    wait_until("the leader to attach the credentials to their SDC", 20, is_attached)
    c.ashlar("sdc", "remove", "--sdc", "host")
    refused(run_as(c, homes[0] / "credentials", "status"), "are revoked")
    wait_until("the revocation", 20, lambda: states(c, "host") == ["revoked"])


def test_rotation_waits_for_stragglers(secure, tmp_path):
    c = secure
    late, lost, _ = (issue(c, name, tmp_path) for name in ("late", "lost", "unused"))
    before = c.ashlar("security", "rotate", "--no-wait")["ca_fingerprint"]
    c.ashlar("security", "revoke", "--kind", "script", "unused")
    wait_until("the nodes to renew", 30, lambda: c.ashlar("security", "status")["pending"] == [
        f'script "{name}" has not renewed its credentials' for name in ("late", "lost")])
    assert "CA_ROTATION_PENDING" in [reason["code"] for reason in c.status()["reason_details"]]
    assert run_as(c, late, "status").returncode == 0
    assert c.ashlar("security", "rotate", "--force", "--timeout", "55")["ca_fingerprint"] != before
    assert json.loads(run_as(c, late, "status", "--json").stdout)["security"] == "enforced"
    refused(run_as(c, lost, "status"), "missed a CA rotation")
    c.ashlar("security", "revoke", "--kind", "script", "late")
    refused(run_as(c, late, "status"), "are revoked")


def test_secrets_stay_private(secure, tmp_path):
    top = pathlib.Path(secure.dir)
    for path in (*top.rglob("credentials"), *top.glob("*/state/raft/*")):
        with contextlib.suppress(FileNotFoundError):  # a file that the MDM has renamed meanwhile
            assert not path.stat().st_mode & 0o077, path
    secret = (top / "sds1/state/join-token").read_text().split(".")[3][:32]
    assert not [log for log in top.glob("*/log") if secret in log.read_text()]
    text = (top / "credentials").read_text()
    refused(run_as(secure, secret_file(tmp_path / "copy", text[:-100]), "status"), "damaged")
    (tmp_path / "copy").chmod(0o644)
    refused(run_as(secure, tmp_path / "copy", "status"), "world-readable")


@pytest.mark.full
@pytest.mark.parametrize("port, limit", [("port", 1024), ("raft_port", 64)])
def test_unauthenticated_connections_are_bounded(mdms, port, limit):
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    c, closed = mdms(1), select.poll()
    with contextlib.ExitStack() as stack:
        for _ in range(limit + 50):
            s = stack.enter_context(socket.create_connection(("127.0.0.1", getattr(c.mdms[0], port))))
            s.sendall(b"\x16")
            closed.register(s, select.POLLIN)
        wait_until("the oldest to be closed", 4, lambda: len(closed.poll(0)) >= 50)
        c.ashlar("protection-domain", "create", "--name", "pd")
        wait_until("the rest to time out", 40, lambda: len(closed.poll(0)) == limit + 50)


@pytest.mark.full
def test_replacement_cold_start_and_recovery(mdms, tmp_path):
    c = mdms(3)

    def rotated(since):
        status = c.ashlar("security", "status")
        return not status["pending"] and status["ca_fingerprint"] != since and status["ca_fingerprint"]
    ca = rotated(None)
    new = Mdm(tmp_path, "mdm4")
    new.start()
    c.mdms.append(new)
    replace = ("mdm", "replace", "--name", "mdm2", "--with", new.member)
    assert "--kind mdm --name mdm4" in c.run(*replace).stderr
    secret_file(tmp_path / "mdm4" / "join-token", token(c, "mdm", "--name", "mdm4"))
    wait_until("the MDM to enrol", 20, lambda: states(c, "mdm4") == ["current"])
    c.ashlar(*replace)
    ca = wait_until("the CA to rotate", 30, lambda: rotated(ca))
    assert states(c, "mdm2") == ["revoked"]

    c.end()
    del c.mdms[1]
    c.start()
    c.ashlar("protection-domain", "create", "--name", "pd")

    c.end()
    c.mdms[0].start()
    goes_on(c.mdms[0].proc, 1)
    recover = ("mdm", "recover", "--address", c.mdms[0].address)
    c.env = {}
    assert "only root on an MDM host" in run_as(c, "none", *recover, "--timeout", "3").stderr
    c.ashlar(*recover)
    wait_until("the CA to rotate", 30, lambda: rotated(ca))
    assert c.ashlar("status")["security"] == "enforced"
    logs = [path for path in (tmp_path / "mdm1").iterdir() if path.is_dir() and list(path.glob("metadata*"))]
    assert logs and not [path for path in logs if path.stat().st_mode & 0o077], "the Raft log has the CA key"


@pytest.mark.full
def test_lost_credentials_do_not_reopen_an_mdm(mdms, tmp_path):
    c = mdms(3)
    wait_until("mdm1 to apply the mode", 20, (tmp_path / "mdm1" / "secured").exists)
    c.end()
    (tmp_path / "mdm1" / "credentials").unlink()
    c.mdms[0].start()
    assert "only root" in c.run("mdm", "recover", "--address", c.mdms[0].address, "--timeout", "3").stderr


@pytest.mark.full
def test_single_mdm_reissues_its_credentials(mdms, tmp_path):
    c, path = mdms(1), tmp_path / "mdm1" / "credentials"
    c.end()
    path.unlink()
    c.start()
    wait_until("the new key to be enrolled", 30, lambda: path.exists() and states(c, "mdm1") == ["revoked", "current"])


@pytest.mark.full
def test_replacement_under_the_same_name(mdms, tmp_path):
    c = mdms(3)
    (tmp_path / "new").mkdir()
    twin = Mdm(tmp_path / "new", "mdm2")
    secret_file(tmp_path / "new/mdm2/join-token", token(c, "mdm", "--name", "mdm2"))
    twin.start()
    c.mdms.append(twin)
    wait_until("the refusal", 20, lambda: "a running member has this name" in twin.log())
    c.mdms[1].stop()
    wait_until("the MDM to enrol", 20, lambda: len(states(c, "mdm2")) == 2)
    c.ashlar("mdm", "replace", "--name", "mdm2", "--with", twin.member)
    wait_until("the CA to rotate", 30, lambda: not c.ashlar("security", "status")["pending"])
    c.ashlar("mdm", "transfer", "--to", "mdm2")
