# SPDX-License-Identifier: MIT
"""Password files, logins during a rotation, and credentials copied to a cloned host."""
import os
import pathlib
import shutil
import subprocess
import uuid

import pytest

from lib.access import PASSWORD, SECURE, Connection, Shell, new_session
from lib.cluster import DevCluster
from lib.gateway import spawn
from lib.ports import free_ports
from lib.wait import wait_until

BOM = "\ufeff"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("inputs") / "cluster", *SECURE, "--mdm", "1")
    yield made
    made.down()


def install_token(cluster, directory, *options):
    path = pathlib.Path(directory, "join-token")
    path.touch(mode=0o600)
    path.write_text(cluster.ashlar("token", "create", *options)["token"])


def holders(cluster):
    return {c["uuid"]: c["state"] for c in cluster.ashlar("security", "status")["credentials"]}


@pytest.mark.skipif(os.geteuid() != 0, reason="it needs a second user")
def test_root_follows_no_link_in_another_users_directory(cluster, tmp_path):
    """A daemon could otherwise have root save a copy of an MDM's or a script's key in its directory."""
    state, secret = tmp_path / "sdc", tmp_path / "script.pem"
    state.mkdir()
    install_token(cluster, tmp_path, "--kind", "script", "--name", "victim", "--role", "Monitor")
    cluster.ashlar("security", "join", "--token-file", tmp_path / "join-token", "--out", secret)
    for name, target in (("join-token", tmp_path / "join-token"), ("credentials.pending", secret)):
        (state / name).symlink_to(target)
    Shell(cluster, state / "credentials.pending")("status")
    os.chown(state, 1234, 1234)
    refusal = "a link in another user's directory"
    Shell(cluster)("security", "join", "--kind", "sdc", "--state-dir", state, fails=refusal)
    Shell(cluster, state / "credentials.pending")("status", fails=refusal)
    assert not (state / "credentials").exists()
    cluster.ashlar("security", "revoke", "--kind", "script", "--name", "victim")


def test_password_files(cluster, tmp_path):
    def create(name, line):
        return subprocess.run(["ashlar", "user", "create", name, "--role", "Monitor"], input=line, env=cluster.env,
                              capture_output=True, timeout=60)
    assert b"not UTF-8" in create("latin", b"caf\xe9 au lait\n").stderr
    spaced = create("space", b"trailing \n")
    assert spaced.returncode == 0 and b"white space" in spaced.stderr
    assert create("new", f"{BOM}{PASSWORD}\r\n".encode()).stderr == b""
    stored_by_0_2 = {"op": "ACCESS_USER_CREATE", "user": {"name": "old", "role": 1},
                     "password": (BOM + PASSWORD).encode()}
    assert not Connection(cluster, cluster.env["ASHLAR_CREDENTIALS"]).call(access=stored_by_0_2).error.code
    pin = ("--ca-fingerprint", cluster.ashlar("security", "status")["ca_fingerprint"])
    for name, line in (("new", PASSWORD), ("new", BOM + PASSWORD), ("old", BOM + PASSWORD), ("space", "trailing ")):
        Shell(cluster, tmp_path / "session")("login", name, *pin, stdin=line)


def test_cloned_client_enrols_as_itself(cluster, tmp_path):
    cluster.volume("v", "8MiB")
    template, clone, guid = tmp_path / "template", tmp_path / "clone", str(uuid.uuid4())
    template.mkdir()
    env = {k: v for k, v in cluster.env.items() if not k.startswith(("ASHLAR_SDC", "ASHLAR_CREDENTIALS"))}
    env["XDG_CONFIG_HOME"] = str(tmp_path)
    install_token(cluster, template, "--kind", "sdc", "--name", "sdc1")

    def export(directory):
        with (tmp_path / "log").open("w") as log:
            proc = subprocess.Popen(["ashlar", "nbd", "v", "--socket", directory / "s", "--state-dir", directory,
                                     *(["--sdc-name", "sdc1"] if directory == template else [])], env=env, stderr=log)
        try:
            wait_until("the export or its refusal", 30,
                       lambda: proc.poll() is not None or "event=nbd_ready" in (tmp_path / "log").read_text())
            return proc.poll() is None, (tmp_path / "log").read_text()
        finally:
            proc.terminate()
            proc.wait(60)
    assert export(template)[0]
    before = holders(cluster)
    shutil.copytree(template, clone)
    (clone / "guid").write_text(guid + "\n")
    assert f"{clone}/credentials is for" in export(clone)[1]
    install_token(cluster, clone, "--kind", "sdc")
    cluster.ashlar("sdc", "add", "--name", "clone", "--guid", guid)
    opened, log = export(clone)
    assert not opened and "needs a token that names it" in log and "delete" in log
    install_token(cluster, clone, "--kind", "sdc", "--name", "clone")
    opened, log = export(clone)
    assert not opened and "not mapped" in log
    assert holders(cluster) == before | {guid: "current"}
    cluster.ashlar("security", "revoke", "--kind", "sdc", "--name", "clone")
    cluster.ashlar("security", "revoke", "--kind", "sdc", "--name", "sdc1")


def test_cloned_sds_enrols_as_itself(cluster, tmp_path):
    identity, (port,) = str(uuid.uuid4()), free_ports(1)
    before = holders(cluster)
    shutil.copy(f"{cluster.dir}/sds1/state/credentials", tmp_path)
    (tmp_path / "uuid").write_text(identity + "\n")
    proc = spawn(cluster, [f"{cluster.bin}/ashlar-sds", "--name", "clone", "--state-dir", str(tmp_path), "--run-dir",
                           str(tmp_path), "--listen", f"127.0.0.1:{port}", "--reactors", "1"], port)
    log = pathlib.Path(f"/proc/{proc.pid}/fd/2")
    wait_until("the advice", 10, lambda: f"{tmp_path}/credentials is for" in log.read_text())
    install_token(cluster, tmp_path, "--kind", "sds", "--name", "clone")
    wait_until("the enrolment", 20, lambda: holders(cluster) == before | {identity: "current"})
    proc.terminate()
    proc.wait(60)
    cluster.ashlar("security", "revoke", "--kind", "sds", "--name", "clone")


def test_logins_during_and_after_a_pending_rotation(cluster, tmp_path):
    admin = Shell(cluster)
    admin("security", "issue", "idle", "--role", "Monitor", "--out", tmp_path / "idle.pem")
    alice = new_session(cluster, "alice", "Monitor")
    admin("security", "rotate", "--no-wait")
    wait_until("the new CA", 10, lambda: "idle" in str(cluster.ashlar("security", "status")["pending"]))
    for _ in range(2):
        alice("login", "alice", stdin=PASSWORD)
    alice("user", "passwd", stdin=f"{PASSWORD}\nanother horse\n")
    alice("logout")
    admin("security", "revoke", "--kind", "script", "--name", "idle")
    wait_until("the rotation", 30, lambda: not cluster.ashlar("security", "status")["pending"])
    alice("login", "alice", stdin="another horse")
