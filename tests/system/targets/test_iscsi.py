# SPDX-License-Identifier: MIT
"""iSCSI against libiscsi: conformance, access, ownership and takeovers."""
import concurrent.futures
import os
import pathlib
import re
import socket
import struct
import subprocess

import pytest

from lib import iscsi
from lib.cluster import DevCluster
from lib.counter import Counter
from lib.env import LONG
from lib.gateway import Api
from lib.wait import wait_until

HOSTS = ["iqn.2007-10.com.github:sahlberg:libiscsi:iscsi-test", "iqn.2007-10.com.github:sahlberg:libiscsi:iscsi-test-2"]
TAKEOVERS = int(os.environ.get("ASHLAR_TEST_TAKEOVERS", "50" if LONG else "10"))
# The only reasons for which iscsi-test-cu may skip a test, which it then counts as passed.
SKIPS = re.compile(r"ORWRITE|WRITEATOMIC|READDEFECTDATA|allow-sanitize|not removable|"
                   r"not write-protected|LBPPB < 2|WRITESAME.* does not support 0-blocks", re.I)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("iscsi") / "cluster", "--targets", "2", "--secure", "--pgs", "64")
    yield made
    made.down()


def publish(cluster, name, *options, size="64MiB"):
    cluster.ashlar("volume", "create", name, "--size", size)
    return cluster.ashlar("target", "publish", name, "--protocol", "iscsi",
                          *(options or ("--initiator", HOSTS[0], "--initiator", HOSTS[1], "--insecure")))


def served_by(cluster, name, other_than=None):
    shown = {}

    def served():
        shown.update(cluster.ashlar("target", "show", name))
        return shown["state"] == "served" and shown["owner"] != other_than
    wait_until(f"{name} to be served", 60, served)
    return shown["owner"]


def all_up(cluster):
    wait_until("all target nodes", 60,
               lambda: all(node["state"] == "up" for node in cluster.ashlar("target", "list-nodes")["nodes"]))


def discover(portal, initiator):
    return subprocess.run(["iscsi-ls", "-i", initiator, f"iscsi://{portal}"], capture_output=True, text=True,
                          check=True, timeout=30).stdout


def test_only_named_and_authenticated_initiators_get_in(cluster, tmp_path):
    (tmp_path / "host").write_text("host-secret-0123\n")
    (tmp_path / "target").write_text("target-secret-01\n")
    pub = publish(cluster, "chap", "--initiator", HOSTS[0], "--chap-user", "u", "--secret-file", tmp_path / "host",
                  "--target-secret-file", tmp_path / "target")
    owner, other = pub["portals"]
    good = {"chap": ("u", "host-secret-0123"), "target_chap": (pub["target"], "target-secret-01")}
    assert pub["target"] in discover(other, HOSTS[0]) and pub["target"] not in discover(other, HOSTS[1])
    for initiator, wrong in ((HOSTS[1], {}), (HOSTS[0], {"chap": None, "target_chap": None}),
                             (HOSTS[0], {"chap": ("u", "host-secret-0124")}),
                             (HOSTS[0], {"target_chap": (pub["target"], "target-secret-02")})):
        with pytest.raises(iscsi.Disconnected):
            iscsi.Session(initiator, owner, pub["target"], **good | wrong)
    session = iscsi.Session(HOSTS[0], owner, pub["target"], **good)
    data = os.urandom(4 << 20)
    assert session.write(8, data) == iscsi.GOOD and session.read(8, len(data) // 512) == data

    host, port = owner.split(":")
    with socket.create_connection((host, int(port)), timeout=20) as garbage:
        garbage.sendall(b"\xff" * 2048)
        assert garbage.recv(1) == b""
    cluster.ashlar("volume", "resize", "chap", "--size", "128MiB")
    wait_until("the resize", 20, lambda: session.send(bytes(6)) == iscsi.CHECK_CONDITION)
    assert session.sense == (iscsi.UNIT_ATTENTION, 0x2a09) and session.size() == 128 << 20

    refused = cluster.run("target", "publish", "chap", "--protocol", "iscsi", "--initiator", HOSTS[1])
    assert "enforces security" in refused.stderr
    for command in (("volume", "map", "chap", "sdc1", "--shared"), ("volume", "unmap", "chap", pub["owner"]),
                    ("volume", "remove", "chap", "--force")):
        assert "ashlar target unpublish chap" in cluster.run(*command).stderr
    assert "reservations" not in cluster.run("volume", "list").stdout
    texts = [cluster.run("target", "show", "chap").stdout, cluster.run("audit", "list", "--json").stdout,
             *(log.read_text() for log in pathlib.Path(cluster.dir).glob("*/log"))]
    assert not any("secret-01" in text for text in texts)
    cluster.ashlar("target", "unpublish", "chap")
    with pytest.raises(iscsi.Disconnected):
        session.read(0)
    cluster.ashlar("volume", "remove", "chap")


def test_options_and_secrets_from_a_windows_host(cluster, tmp_path):
    host, secret, mutual = "iqn.1991-05.com.microsoft:büro", tmp_path / "host", tmp_path / "target"
    options = ("--initiator", host, "--secret-file", secret, "--target-secret-file", mutual)
    mutual.write_text("target-secret-01")
    pubs = []
    for number, more in enumerate(((), ("--naa", "3", "--physical-block", "4096"))):
        secret.write_bytes(b"\xef\xbb\xbfcorrecthorse1%d\r\nsecond line\r\n" % number)
        pubs.append(publish(cluster, f"windows{number}", *options, "--target-chap-user", "array", *more))
    for number, (pub, naa, exponent) in enumerate(zip(pubs, (6, 3), (0, 3), strict=True)):
        chap = {"chap": (host, f"correcthorse1{number}"), "target_chap": ("array", "target-secret-01")}
        iscsi.Session(host, pub["portals"][0], "", **chap).close()
        session = iscsi.connect(host, pub, **chap)
        assert session.vital_data(0x83)[8] >> 4 == naa
        assert session.query(struct.pack(">BB8xIxx", 0x9e, 0x10, 32), 32)[13] == exponent
        session.close()

    portal, wrong = pubs[0]["portals"][0], (host, "a-wrong-secret")
    iscsi.Session(host, portal, "", chap=wrong).close()  # libiscsi also offers None
    with pytest.raises(iscsi.Disconnected, match="Authentication failure"):
        iscsi.Session(host, portal, "", chap=wrong, target_chap=("array", "target-secret-01"))
    with pytest.raises(iscsi.Disconnected, match="Authentication failure"):
        iscsi.Session(host, portal, pubs[0]["target"], chap=wrong)
    refused = wait_until("the refusal", 10, lambda: cluster.ashlar("target", "show", "windows0")["last_refused_login"])
    assert refused["reason"] == "authentication failed"

    def again(*more):
        return cluster.run("target", "publish", "windows0", "--protocol", "iscsi", *options, *more).stderr
    assert "unpublish windows0" in again("--naa", "3")
    assert "not an iSCSI name" in again("--initiator", host + "\u200b")
    for content, words in (("correcthorse12".encode("utf-16"), "UTF-16"), (b"\ncorrecthorse12", "is empty"),
                           (b"correcthorse12 \n", "white space")):
        secret.write_bytes(content)
        assert words in again()


def test_aborts_and_lock_renewals_do_not_wait_for_a_qos_limit(cluster):
    pub = publish(cluster, "limited")
    cluster.ashlar("mapping", "set", "limited", pub["owner"], "--iops-limit", "10")
    # The owner learns of the limit asynchronously, but its successor has it when it opens the volume.
    cluster.ashlar("target", "move", "limited", "sdt2" if pub["owner"] == "sdt1" else "sdt1")
    served_by(cluster, "limited", other_than=pub["owner"])
    pub = cluster.ashlar("target", "show", "limited")
    session = iscsi.connect(HOSTS[0], pub)

    def backlog():
        session.statuses.clear()
        tasks = [session.queue_read(8) for _ in range(120)]
        assert session.command(bytes(6)) == iscsi.GOOD
        return len(session.statuses) < 60 and tasks
    session.read(0)
    session.abort(wait_until("a backlog", 60, backlog)[-1])
    assert session.compare_and_write(0, bytes(512), b"x" * 512) == iscsi.GOOD
    iscsi.connect(HOSTS[1], pub).reset()
    session.command(bytes(6))
    assert session.statuses.count(iscsi.GOOD) < 110 and session.statuses.count(iscsi.TASK_ABORTED) > 0
    session.close()
    cluster.ashlar("target", "unpublish", "limited")


@pytest.mark.parametrize("kind, unmapped, provisioning", [((), 1, 2), (("--thick",), 2, 1)])
def test_provisioning_is_reported(cluster, kind, unmapped, provisioning):
    name = f"provisioned{provisioning}"
    cluster.ashlar("volume", "create", name, "--size", "8MiB", *kind)
    pub = cluster.ashlar("target", "publish", name, "--protocol", "iscsi", "--initiator", HOSTS[0], "--insecure")
    session = iscsi.connect(HOSTS[0], pub)
    assert session.vital_data(0xb2)[6] == provisioning and session.lba_status(0) == unmapped
    for flags, status in ((0, 0), (0x08, unmapped)):  # WRITE SAME of zeros, then the same with UNMAP
        assert session.command(struct.pack(">BBQIxx", 0x93, flags, 0, 2048), bytes(512)) == iscsi.GOOD
        assert session.lba_status(0) == status
    session.close()
    cluster.ashlar("target", "unpublish", name)


@pytest.mark.ci
def test_a_node_ignores_the_identity_of_the_hosts_client(cluster, monkeypatch):
    cluster.control("kill", "sdt1")
    wait_until("sdt1 to be down", 10, lambda: cluster.ashlar("target", "list-nodes")["nodes"][0]["state"] == "down")
    monkeypatch.setenv("ASHLAR_SDC_GUID", "5b0e7b3e-9f3c-4c59-9d6e-0d1f6a4b8c21")
    monkeypatch.setenv("ASHLAR_SDC_NAME", "sdc1")
    cluster.control("start", "sdt1")
    all_up(cluster)


@pytest.mark.ci
def test_libiscsi_discovers_many_volumes(cluster):
    host, names = "iqn.2026-01.com.example:many", [f"many{i}" for i in range(80)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        pubs = list(pool.map(lambda name: publish(cluster, name, "--initiator", host, "--insecure", size="8MiB"),
                             names))
        listed = re.findall(r"Target:(\S+)", discover(pubs[0]["portals"][0], host))
        list(pool.map(lambda name: cluster.ashlar("target", "unpublish", name), names))
    assert set(listed) == {pub["target"] for pub in pubs}


@pytest.mark.full
@pytest.mark.parametrize("family", ["SCSI", "iSCSI"])
def test_conformance(cluster, family):
    pub = publish(cluster, f"conformance-{family.lower()}", size="1GiB")
    path = pathlib.Path(cluster.logs, f"iscsi-test-cu-{family}.log")
    with path.open("wb") as out:
        subprocess.run(["stdbuf", "-oL", "iscsi-test-cu", "--dataloss", "-v", "-t", family, *pub["urls"]], stdout=out,
                       stderr=subprocess.STDOUT, timeout=1800, check=False)
    log = path.read_text(encoding="utf-8")
    total, ran, passed, failed = map(int, re.search(r"^ +tests +(\d+) +(\d+) +(\d+) +(\d+)", log, re.M).groups())
    assert total == ran == passed and not failed, re.findall(r"^ +\d+\. \S+\.c:\d+.*", log, re.M)
    assert {reason for reason in re.findall(r"\[SKIPPED\] (.*)", log) if not SKIPS.search(reason)} == set()


@pytest.mark.full
def test_metrics(tmp_path, request):
    small = DevCluster(tmp_path / "cluster", "--targets", "2", "--gateway", "--mdm", "1", "--pgs", "32")
    request.addfinalizer(small.down)
    session = iscsi.connect(HOSTS[0], publish(small, "v"))
    small.control("kill", "sdt2")
    expected = {'ashlar_target_node_up{node="sdt1"} 1', 'ashlar_target_node_up{node="sdt2"} 0',
                'ashlar_target_volume_served{volume="v"} 1', 'ashlar_target_sessions{node="sdt1",protocol="iscsi"} 1',
                'ashlar_target_logins_total{node="sdt1",protocol="nvme-tcp"} 0'}
    api = Api(small)
    wait_until("the metrics", 20, lambda: expected <= set(api.raw("GET", "/metrics").text.splitlines()), pause=0.2)
    session.close()


def fail_over(cluster, name, number):
    owner = served_by(cluster, name)
    fault, repair = ("pause", "resume") if number % 5 == 4 else ("kill", "start")
    cluster.control(fault, owner)
    served_by(cluster, name, other_than=owner)
    cluster.control(repair, owner)
    all_up(cluster)


@pytest.mark.full
@pytest.mark.long
def test_no_increment_is_lost_and_a_preempted_initiator_stays_fenced(cluster):
    counter = Counter(publish(cluster, "counter"), HOSTS)
    fenced = publish(cluster, "fenced")
    winner, loser = (iscsi.connect(host, fenced) for host in HOSTS)
    assert winner.reserve_out(iscsi.REGISTER, 0, 1) == loser.reserve_out(iscsi.REGISTER, 0, 2) == iscsi.GOOD
    assert loser.reserve_out(iscsi.RESERVE, 2, kind=iscsi.WRITE_EXCLUSIVE_REGISTRANTS) == iscsi.GOOD
    assert winner.reserve_out(iscsi.PREEMPT_AND_ABORT, 1, 2, iscsi.WRITE_EXCLUSIVE_REGISTRANTS) == iscsi.GOOD
    with counter.counting():
        for number in range(TAKEOVERS):
            counter.wait_for_progress()
            cluster.ashlar("target", "move", "fenced", served_by(cluster, "counter"))
            fail_over(cluster, "counter", number)
            for host, status in zip(HOSTS, (iscsi.GOOD, iscsi.CONFLICT), strict=True):
                session = iscsi.connect(host, fenced)
                assert session.write(0, bytes(512)) == status and session.keys() == [1]
                session.close()
    print(f"{TAKEOVERS} takeovers: {counter.check()} increments")


@pytest.mark.full
def test_ownership_in_an_unhealthy_cluster(cluster):
    first, second = (node["volumes"] for node in cluster.ashlar("target", "list-nodes")["nodes"])  # of earlier tests
    pubs = [publish(cluster, f"spread{i}") for i in range(abs(first - second) + 4)]
    assert {pub["owner"] for pub in pubs} == {"sdt1", "sdt2"}
    data = os.urandom(512)
    assert iscsi.connect(HOSTS[0], pubs[0]).write(0, data) == iscsi.GOOD

    cluster.ashlar("target", "drain-node", "sdt1")
    assert {pub["owner"] for pub in cluster.ashlar("target", "list")["targets"]} == {"sdt2"}
    assert "no other target node" in cluster.run("target", "drain-node", "sdt2").stderr
    cluster.ashlar("target", "resume-node", "sdt1")
    cluster.control("stop", "sdt2")
    assert {pub["owner"] for pub in cluster.ashlar("target", "list")["targets"]} == {"sdt1"}
    cluster.control("start", "sdt2")
    all_up(cluster)

    leader, owner = cluster.leader(), served_by(cluster, "spread0")
    cluster.control("kill", "sds1", leader, owner)
    served_by(cluster, "spread0", other_than=owner)
    assert iscsi.connect(HOSTS[0], pubs[0]).read(0) == data
    cluster.control("start", "sds1", leader, owner)

    def balanced():
        first, second = (node["volumes"] for node in cluster.ashlar("target", "list-nodes")["nodes"])
        return abs(first - second) <= 1
    wait_until("the volumes to be spread again", 90, balanced)
