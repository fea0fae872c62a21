# SPDX-License-Identifier: MIT
"""The maintenance and removal of whole servers, on real daemons. tests/unit/mdm has the leader change at each step."""
import pathlib
import re
import shlex
import signal
import uuid
from collections.abc import Callable

import pytest

from lib.access import Shell, messages, new_session
from lib.cluster import DevCluster
from lib.load import Load
from lib.machines import THREE_SERVERS, operation, servers, wait_known, wait_state
from lib.native_api import Native, problem
from lib.nbd_server import Server as Export
from lib.snapshots import refused
from lib.wait import wait_until

Make = Callable[..., DevCluster]


def follow(cluster: DevCluster, message: str) -> str:
    done = cluster.run(*shlex.split(re.findall(r"run `ashlar ([^`]+)`", message)[-1]), timeout=120)
    assert not done.returncode, done
    return str(done.stdout)


@pytest.mark.ci
def test_only_a_server_that_can_stop_is_safe_to_stop(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS)
    c.volume("v", "8MiB")
    wait_known(c)
    c.ashlar("mdm", "transfer", "--to", "mdm2")
    assert c.run("server", "enter-maintenance", "host2").stdout.endswith("\nsafe to stop\n")
    assert c.leader() == "mdm1" and servers(c)["host2"]["maintenance"]
    assert "cannot stop" in refused(c, "server", "enter-maintenance", "host3")
    assert "back in service" in follow(c, refused(c, "server", "release", "host2"))

    c.control("kill", "tb1")
    wait_until("the loss of tb1", 20, lambda: servers(c)["host3"]["state"] == "degraded")
    assert '"tb1" is unreachable' in refused(c, "server", "enter-maintenance", "host2")
    done = c.run("sds", "enter-maintenance", "sds2", "--wait")
    assert not done.returncode and "needed for the quorum" in done.stderr
    assert done.stdout.endswith("\nonly ashlar-sds is safe to stop\n")


@pytest.mark.full
def test_a_reboot_under_load_through_the_api(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS, "--secure", "--gateway", "--targets", "2")
    api = Native(c)
    c.volume("v", "16MiB")
    load = Load(c, "v", 1, qd="2")
    c.ashlar("volume", "create", "lun", "--size", "8MiB")
    c.ashlar("target", "publish", "lun", "--protocol", "iscsi", "--initiator", "iqn.2026-01.org.example:host",
             "--insecure")
    c.ashlar("target", "move", "lun", "--node", "sdt2")
    wait_known(c)
    new_session(c, "mo", "Monitor")("server", "enter-maintenance", "host2", fails="permission denied")
    new_session(c, "bob", "BackendConfig")("server", "remove", "host2", fails="permission denied")
    host2, host3 = (api.named("/servers", name)["id"] for name in ("host2", "host3"))
    api.wait(api.post(f"/servers/{host2}/actions/enter-maintenance", protected=True))
    assert api.named("/servers", "host2")["maintenance"]
    assert c.ashlar("sds", "show", "sds2")["maintenance"] == "protected"
    assert c.ashlar("target", "show", "lun")["owner"] == "sdt1"
    assert problem(api.post, f"/servers/{host3}/actions/enter-maintenance")[0] == "in_use"
    c.control("kill", "host2")
    c.wait_down("sds2")
    leaving = api.post(f"/servers/{host2}/actions/exit-maintenance")
    wait_until("the wait", 20, lambda: "is down" in str(c.ashlar("operation", "show", leaving["id"])["waiting"]))
    c.control("start", "host2")
    api.wait(leaving)
    c.ashlar("wait", "healthy", "--timeout", "50")
    c.ashlar("target", "move", "lun", "--node", "sdt2")
    load.end()


@pytest.mark.full
def test_a_fault_set_is_judged_as_a_whole(make_cluster: Make) -> None:
    """Each of its servers could stop alone."""
    c = make_cluster("--servers", "--sds", "4", "--pgs", "16", "--device-size", "256MiB")
    c.ashlar("sds", "set-fault-set", "sds2", "fs1")
    wait_known(c)
    done = c.run("fault-set", "enter-maintenance", "fs1", "--wait")
    assert "no MDM quorum" in done.stderr and done.stdout.endswith("\nonly ashlar-sds is safe to stop\n")
    c.ashlar("fault-set", "exit-maintenance", "fs1", "--wait")
    assert c.run("fault-set", "enter-maintenance", "fs3", "--wait").stdout.endswith("\nsafe to stop\n")


@pytest.mark.full
def test_servers_leave_until_the_data_needs_the_rest(make_cluster: Make) -> None:
    c = make_cluster("--servers", "--mdm", "5", "--sds", "5", "--pgs", "16", "--device-size", "256MiB", "--secure",
                     "--gateway")
    api = Native(c)
    c.volume("v", "16MiB")
    load = Load(c, "v", 1, qd="2")
    wait_known(c)
    c.control("kill", "host5")
    c.wait_down("sds5")
    host5 = api.named("/servers", "host5")["id"]
    planned = api.post(f"/servers/{host5}/actions/plan-removal")["steps"]
    started = api.post(f"/servers/{host5}/actions/remove")
    assert [step["description"] for step in started["steps"]] == planned
    api.wait(started)
    assert "host5" not in servers(c) and len(c.ashlar("mdm", "list")["mdms"]) == 3

    def remove(name: str) -> None:
        c.ashlar("server", "remove", name, "--wait", "--timeout", "55")
        wait_until(f"{name} to be gone", 20, lambda: name not in servers(c))

    remove(next(name for name, server in servers(c).items() if not server["mdm"]))
    follow(c, refused(c, "server", "remove", max(servers(c))))
    first, second = sorted((name for name, server in servers(c).items() if not server["mdm"]), reverse=True)
    remove(first)
    operations = len(c.ashlar("operation", "list")["operations"])
    assert "fault unit" in refused(c, "server", "remove", second, "--wait")
    assert len(c.ashlar("operation", "list")["operations"]) == operations
    c.ashlar("wait", "healthy", "--timeout", "50")
    load.end()


@pytest.mark.full
def test_a_removal_that_cannot_succeed_is_refused_at_once(make_cluster: Make) -> None:
    c = make_cluster("--servers", "--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
    c.volume("v", "8MiB")
    wait_known(c)
    for options in ((), ("--dry-run",)):
        assert "fault unit" in refused(c, "server", "remove", "host2", *options)
    c.ashlar("server", "enter-maintenance", "host2")
    assert "fault unit" in refused(c, "server", "remove", "host2", "--wait")
    assert c.ashlar("sds", "show", "sds2")["maintenance"] == "instant"


@pytest.mark.full
def test_a_removal_spares_a_client_that_is_looking_for_the_leader(make_cluster: Make) -> None:
    c = make_cluster("--servers", "--sds", "4", "--pgs", "16", "--device-size", "256MiB", "--secure")
    guid = uuid.uuid4()
    c.ashlar("sdc", "add", "guest", "--guid", str(guid))
    token = c.ashlar("token", "create", "--kind", "sdc", "--name", "guest")["token"]
    state = f"{c.logs}/guest"
    Shell(c)("security", "join", "--token-file", "-", "--state-dir", state, "--guid", str(guid), stdin=token)
    c.ashlar("volume", "create", "v", "--size", "8MiB")
    c.ashlar("volume", "map", "v", "guest")
    c.env, own = c.env | {"ASHLAR_CREDENTIALS": "", "ASHLAR_MACHINE": "host4"}, c.env
    export = Export(c, "guest", ["v"], "--guid", str(guid), "--state-dir", state)
    c.env = own
    try:
        def is_recorded() -> bool:
            c.ashlar("mdm", "backup", f"{c.logs}/state")
            trailer = messages()["pb.SnapshotTrailer"].FromString(pathlib.Path(c.logs, "state").read_bytes()[12:])
            return any(each.key and each.id == sdc for each in trailer.secrets.servers.daemons)

        sdc = c.ashlar("sdc", "show", "guest")["id"]
        wait_until("the client's record", 30, is_recorded)
        export.proc.send_signal(signal.SIGSTOP)
        c.ashlar("mdm", "transfer")
        number = c.ashlar("server", "remove", "host4")["id"]
        wait_until("the revocation to wait", 10, lambda: "new MDM leader" in str(operation(c, number)["waiting"]))
        export.proc.send_signal(signal.SIGCONT)
        assert "it is still running" in str(wait_state(c, number, "succeeded"))
        export.connect("v").pwrite(bytes(512), 0)
    finally:
        export.proc.kill()
