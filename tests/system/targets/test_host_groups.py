# SPDX-License-Identifier: MIT
"""The operator's side of host groups, suspended publications, reservations and generated secrets."""
import contextlib
import pathlib
import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from lib import iscsi, nvme_tcp as nvme, playbook, replication
from lib.cluster import DevCluster
from lib.gateway import SMALL, Api
from lib.native_api import Native, problem
from lib.snapshots import refused
from lib.wait import wait_until

A, B = "iqn.2026-01.com.example:a", "iqn.2026-01.com.example:b"
NQN = "nqn.2026-01.com.example:a"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    made = DevCluster(tmp_path_factory.mktemp("groups") / "cluster", *SMALL, "--gateway", "--secure", "--targets", "2")
    yield made
    made.down()


def create_group(c: DevCluster, name: str, *hosts: str) -> None:
    c.ashlar("host-group", "create", name, "--protocol", "iscsi")
    c.ashlar("host-group", "add-host", name, "--insecure", *(word for host in hosts for word in ("--initiator", host)))


def publish(c: DevCluster, volume: str, *options: str) -> dict[str, Any]:
    c.ashlar("volume", "create", volume, "--size", "4MiB")
    return c.ashlar("target", "publish", volume, *options)


def follow_advice(c: DevCluster, message: str) -> None:
    advice = re.search(r"run `ashlar ([^`]+)`", message)
    assert advice, message
    c.ashlar(*shlex.split(advice[1]))


def session(host: str, target: dict[str, Any], **secrets: tuple[str, str]) -> contextlib.closing[iscsi.Session]:
    return contextlib.closing(iscsi.connect(host, target, **secrets))


def test_a_group_is_managed_from_creation_to_deletion(cluster: DevCluster) -> None:
    c = cluster
    c.ashlar("host-group", "create", "esx", "--protocol", "iscsi", "--node", "sdt2")
    assert "enforces security" in refused(c, "host-group", "add-host", "esx", "--initiator", A)
    group = c.ashlar("host-group", "add-host", "esx", "--initiator", A, "--initiator", B, "--generate-secret",
                     "--generate-target-secret")
    secrets = [host[key] for host in group["initiators"] for key in ("secret", "target_secret")]
    assert len(set(secrets)) == 4 and {len(secret) for secret in secrets} == {16}
    assert (group["owner"], len(group["portals"])) == ("sdt2", 1)
    assert publish(c, "e1", "--host-group", "esx", "--lun", "7")["urls"][0].endswith(f"/{group['target']}/7")
    assert publish(c, "e2", "--host-group", "esx")["lun"] == 0
    with session(A, group, chap=(A, secrets[0]), target_chap=(group["target"], secrets[1])) as host:
        assert host.luns() == [0, 7]
        wait_until("the metrics", 10, lambda: {
            'ashlar_target_host_group_sessions{host_group="esx"} 1',
            'ashlar_target_host_group_volumes{host_group="esx"} 2'
        } <= set(Api(c).raw("GET", "/metrics").text.splitlines()), pause=0.2)
    with pytest.raises(iscsi.Disconnected):
        iscsi.Session(A, group["portals"][0], group["target"], chap=(A, secrets[2]))
    login = wait_until("the refusal", 10, lambda: c.ashlar("host-group", "show", "esx")["last_refused_login"])
    assert (login["initiator"], login["node"]) == (A, "sdt2")
    printed = c.run("host-group", "show", "esx").stdout + c.run("audit", "list").stdout
    assert "host_group=esx" in printed and not any(secret in printed for secret in secrets)

    for words, text in (
            (("target", "publish", "e1", "--protocol", "iscsi", "--initiator", A), "host-group add-host"),
            (("target", "publish", "e1", "--host-group", "esx", "--initiator", A), "belong to the host group"),
            (("target", "publish", "e1", "--host-group", "nope"), "does not exist"),
            (("target", "publish", "e1"), "--protocol is missing"),
            (("target", "unpublish", "e1", "--initiator", A), "host-group remove-host"),
            (("target", "move", "e1", "sdt1"), "host-group move"),
            (("target", "drain-node", "sdt2"), 'can take host group "esx"'),
            (("host-group", "move", "esx", "sdt1"), "that the host group uses"),
            (("host-group", "create", "esx", "--protocol", "iscsi"), "already exists"),
            (("host-group", "set", "esx", "--network", "192.0.2.0"), "is not a network"),
            (("host-group", "set", "esx", "--network", "192.0.2.0/24"), "among the group's nodes and networks"),
            (("host-group", "set", "esx", "--node", "sdc1"), "not a target node"),
            (("host-group", "add-host", "esx", "--initiator", NQN, "--insecure"), "not an iSCSI name"),
            (("host-group", "remove-host", "esx", "--initiator", A + "x"), "is not in host group")):
        assert text in refused(c, *words), words

    def warnings() -> list[str]:
        return [reason for reason in c.status()["reasons"] if "restricted to one target node" in reason]
    follow_advice(c, *warnings())
    assert not warnings()
    c.ashlar("host-group", "set", "esx", "--name", "prod", "--all-nodes", "--network", "127.0.0.0/8")
    assert not c.ashlar("host-group", "move", "prod", "sdt1")["note"]
    assert {(row["owner"], row["state"], row["host_group"], row["target"]) for row in c.ashlar("target", "list")[
        "targets"] if row["volume"] in ("e1", "e2")} == {("sdt1", "served", "prod", group["target"])}
    with session(B, c.ashlar("host-group", "show", "prod"), chap=(B, secrets[2])) as host:
        assert not c.ashlar("host-group", "remove-host", "prod", "--initiator", B)["note"]
        with pytest.raises(iscsi.Disconnected):
            host.read(0)
    for _ in range(2):
        follow_advice(c, refused(c, "host-group", "delete", "prod"))
    c.ashlar("host-group", "delete", "prod")


def test_a_suspended_volume_is_reverted_and_keeps_its_settings(cluster: DevCluster) -> None:
    c = cluster
    before = publish(c, "db", "--protocol", "nvme-tcp", "--initiator", NQN, "--generate-secret")
    secret = before["initiators"][0]["secret"]
    c.ashlar("mapping", "set", "db", before["owner"], "--iops-limit", "5000")
    with nvme.Multipath(before["urls"], NQN, secrets=(secret,)) as host:
        host.write(0, b"old." * 128)
        c.ashlar("snapshot", "create", "db-old", "--volume", "db")
        host.write(0, b"new." * 128)
        host.register(7)
    follow_advice(c, refused(c, "snapshot", "revert", "db-old", "--volume", "db"))
    assert c.ashlar("target", "show", "db")["state"] == "suspended"
    assert "TARGET_UNSERVED" not in [reason["code"] for reason in c.status()["reason_details"]]
    assert "is published" in refused(c, "volume", "map", "db", "sdc1") + refused(c, "volume", "delete", "db")
    c.ashlar("snapshot", "revert", "db-old", "--volume", "db")
    other = "sdt1" if before["owner"] == "sdt2" else "sdt2"
    assert not c.ashlar("target", "move", "db", other)["note"]
    follow_advice(c, refused(c, "target", "reservations", "db"))
    assert c.ashlar("mapping", "show", "db", other)["iops_limit"] == 5000
    assert c.ashlar("target", "show", "db")["uuid"] == before["uuid"]
    with nvme.Multipath(before["urls"], NQN, secrets=(secret,)) as host:
        assert (host.read(0, 512), host.report()) == (b"old." * 128, (0, {nvme.host_id(NQN): (7, False)}))


def test_reservations_are_shown_and_cleared(cluster: DevCluster) -> None:
    c, api = cluster, Native(cluster)
    create_group(c, "nodes", A, B)
    target = publish(c, "quorum", "--host-group", "nodes")

    def shown() -> tuple[str, set[tuple[str, str, bool]]]:
        state = c.ashlar("target", "reservations", "quorum")
        return state["reservation"], {(r["initiator"].split(",")[0], r["key"], r["holder"])
                                      for r in state["registrations"]}
    with session(A, target) as a, session(B, target) as b:
        assert a.reserve_out(iscsi.REGISTER, 0, 2**64 - 1) == b.reserve_out(iscsi.REGISTER, 0, 2) == iscsi.GOOD
        assert b.reserve_out(iscsi.RESERVE, 2, kind=1) == iscsi.GOOD
        wait_until("the report", 10, lambda: shown() == (
            "write-exclusive", {(A, "0xffffffffffffffff", False), (B, "0x2", True)}))
        state = api.get(f"/targets/{target['id']}/reservations")
        assert (state["type"], len(state["registrations"])) == ("write-exclusive", 2)
        assert a.write(0, bytes(512)) == iscsi.CONFLICT
        assert "either --initiator or --all" in refused(c, "target", "clear-reservations", "quorum")
        assert "not registered" in refused(c, "target", "clear-reservations", "quorum", "--initiator", B[:-1])
        c.ashlar("target", "clear-reservations", "quorum", "--initiator", B)
        assert shown() == ("none", {(A, "0xffffffffffffffff", False)}) and a.write(0, bytes(512)) == iscsi.GOOD
        api.post(f"/targets/{target['id']}/actions/clear-reservations")
        assert shown() == ("none", set()) and not a.keys()
    assert len(c.ashlar("event", "list", "--code", "RESERVATIONS_CLEARED")["events"]) == 2


def test_a_group_through_the_api(cluster: DevCluster) -> None:
    api = Native(cluster)
    first, second = (node["id"] for node in api.all("/target-nodes"))
    group = api.post("/host-groups", name="api", protocol="nvme-tcp", node_ids=[first])
    path = f"/host-groups/{group['id']}"
    secret = api.post("/targets/actions/generate-secret", protocol="nvme-tcp")["secret"]
    api.post(f"{path}/actions/add-hosts", initiators=[{"name": NQN, "secret": secret}])
    disk = api.post("/volumes", name="api", pool_id=api.named("/pools", "pool1")["id"], size_bytes=1 << 22)["id"]
    assert problem(api.post, "/targets", volume_id=disk, host_group_id=group["id"], lun=0) == ("invalid", "lun")
    target = api.post("/targets", volume_id=disk, host_group_id=group["id"])
    assert api.wait(target)["state"] == "succeeded"
    assert (target["lun"], target["node_id"], target["initiators"][0]["has_secret"]) == (1, first, True)
    assert len(api.patch(path, node_ids=[])["portals"]) == 2
    assert api.wait(api.post(f"{path}/actions/move", node_id=second))["state"] == "succeeded"
    assert api.wait(api.post(f"{path}/actions/suspend"))["state"] == "succeeded"
    assert api.get(f"/targets/{disk}")["state"] == "suspended"
    assert api.wait(api.post(f"/targets/{disk}/actions/resume", access="read-only"))["state"] == "succeeded"
    group = api.get(path)
    assert (group["volumes"], group["owner_id"], api.get(f"/targets/{disk}")["read_only"]) == (1, second, True)
    with nvme.Controller(f"nvme+tcp://{group['portals'][0]}/{group['target_name']}", NQN, (secret,)) as host:
        assert host.read(0, 512) == bytes(512)
    assert problem(api.delete, path)[0] == "in_use"
    api.post(f"{path}/actions/remove-hosts", initiators=[NQN])
    api.delete(f"/targets/{disk}")
    api.delete(path)


@pytest.mark.full
def test_a_failover_keeps_the_publications_of_both_sites(make_cluster: Callable[..., DevCluster]) -> None:
    main, dr = sites = [make_cluster(*replication.SMALL, "--sdr", "1", "--targets", "1") for _ in range(2)]
    replication.pair(main, dr)
    for c in sites:
        create_group(c, "hosts", A)
    here = publish(main, "db", "--host-group", "hosts", "--lun", "5")
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "db", "--rpo", "1h")
    replication.sync(main)
    there = dr.ashlar("target", "publish", "db", "--host-group", "hosts", "--lun", "5", "--read-only")
    dr.ashlar("target", "suspend", "db")
    for source, peer, old, new in ((main, dr, here, there), (dr, main, there, here)):
        data = old["uuid"].encode().ljust(512)
        with session(A, old) as host:
            assert host.at(5).write(0, data) == iscsi.GOOD
        follow_advice(source, refused(source, "replication", "failover", "g"))
        source.ashlar("replication", "failover", "g")
        replication.wait_group(peer, role="source", state="replicating")
        assert "add --read-only" in refused(source, "target", "resume", "db")
        peer.ashlar("target", "resume", "db", "--writable")
        assert peer.ashlar("target", "show", "db")["uuid"] == new["uuid"]
        with session(A, new) as host:
            assert host.at(5).read(0) == data


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("ansible-playbook"), reason="Ansible is not installed")
def test_the_playbook_converges_on_its_groups(cluster: DevCluster, tmp_path: pathlib.Path) -> None:
    secret = "from-the-vault-01"
    wanted: dict[str, Any] = {"protocol": "iscsi", "nodes": ["sdt1"],
                              "hosts": {A: {"secret": secret, "chap_user": "a"}, B: {"insecure": True}}}

    def changes() -> int:
        output = playbook.play(cluster, tmp_path, "host_groups.yml", ashlar_host_groups={"played": wanted})
        assert secret not in output
        return playbook.changes(output)
    assert (changes(), changes()) == (1, 0)
    del wanted["nodes"]
    assert changes() == 1
    group = cluster.ashlar("host-group", "show", "played")
    assert (group["nodes"], group["host_count"]) == ([], 2)
    with session(A, group, chap=("a", secret)) as host:
        assert host.luns() == []
