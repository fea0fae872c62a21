# SPDX-License-Identifier: MIT
"""ashlar-snmp behind a real snmpd, read over SNMPv3, with its traps received by snmptrapd."""
import pathlib
import re
import subprocess

import pytest

from lib.gateway import SMALL, fio_argv
from lib.snmp import MIB, Snmp
from lib.wait import wait_until

CAPACITIES = ("raw", "spare", "usable", "provisioned", "used", "free")


@pytest.fixture
def home(tmp_path_factory):
    """Short, because it holds a UNIX socket."""
    return tmp_path_factory.mktemp("s")


def column(values, name):
    return {key.partition(".")[2]: value for key, value in values.items() if key.startswith(f"{name}.")}


def expected(cluster):
    status = cluster.status()
    return {"ashlarSystemName.0": "dev", "ashlarHealth.0": status["health"], "ashlarPgs.0": str(status["pgs"]),
            "ashlarDegradedPgs.0": str(status["degraded_pgs"]), "ashlarFailedPgs.0": str(status["failed_pgs"]),
            **{f"ashlar{name.title()}Capacity.0": str(status["capacity"][name]) for name in CAPACITIES}}


def agrees(cluster, snmp):
    values, reasons = snmp.walk(), cluster.status()["reason_details"]
    alerts = zip(column(values, "ashlarAlertCode").values(), column(values, "ashlarAlertObject").values())
    return (values.items() >= expected(cluster).items()
            and sorted(alerts) == sorted((reason["code"], reason["object"] or "") for reason in reasons) and values)


def test_a_walk_agrees_with_the_status_and_a_dead_sds_sends_traps(make_cluster, home):
    cluster = make_cluster(*SMALL, "--secure")
    snmp = Snmp(cluster, home)
    cluster.volume("b64.U1FMIERhdGEgMDE", "64MiB")
    server = cluster.nbd("b64.U1FMIERhdGEgMDE")
    subprocess.run(fio_argv(server.uri, "--rw=randwrite", "--number_ios=300"), check=True, capture_output=True,
                   timeout=60)
    snmp.wait("ashlarIoWriteOperations.system.1", "300")
    values = wait_until("agreement", 30, lambda: agrees(cluster, snmp))
    assert int(values["ashlarUsedCapacity.0"]) > 0 and values["ashlarIoWriteBytes.system.1"] == str(300 * 4096)
    assert sorted(column(values, "ashlarSdsName").values()) == ["sds1", "sds2", "sds3"]
    assert list(column(values, "ashlarVolumeName").values()) == ["SQL Data 01"]
    assert list(column(values, "ashlarVolumeSize").values()) == [str(64 << 20)]
    assert list(column(values, "ashlarMdmIsLeader").values()).count("true") == 1
    assert snmp.walk("snmpbulkwalk").keys() == values.keys()
    assert "No Such Instance" in snmp.run("snmpget", "ASHLAR-MIB::ashlarPoolName.9999")

    cluster.control("kill", "sds2")
    snmp.wait_trap(r"ashlarAlertRaised.*Code\.\d+ = SDS_DOWN\s.*Severity\.\d+ = degraded.*= sds:sds2")
    snmp.wait_trap(r"ashlarHealthChanged.*ashlarHealth\.0 = degraded")
    snmp.wait_trap(r"ashlarEventLogged.*ashlarEventCode\.0 = SDS_DOWN")
    values = wait_until("agreement", 30, lambda: agrees(cluster, snmp))
    assert values["ashlarSdsUpCount.0"] == "2" and "down" in column(values, "ashlarDeviceState").values()
    readable = re.findall(r"^(\w+) OBJECT-TYPE\n(?: {4}.*\n){1,2} {4}MAX-ACCESS  read-only",
                          pathlib.Path(MIB).read_text(), re.M)
    assert {key.partition(".")[0] for key in values} == set(readable)

    cluster.control("start", "sds2")
    snmp.wait_trap(r"ashlarAlertCleared.*= SDS_DOWN\s.*= sds:sds2")
    snmp.agent.terminate()
    assert snmp.agent.wait(60) == 0


@pytest.mark.full
def test_outages_of_snmpd_and_of_the_mdms(make_cluster, home):
    cluster = make_cluster(*SMALL)
    snmp = Snmp(cluster, home)
    snmp.master.terminate()
    snmp.master.wait(60)
    cluster.control("kill", "sds1")
    cluster.wait_down("sds1")
    snmp.start_master()
    snmp.wait_trap(r"ashlarAlertRaised.*= SDS_DOWN\s.*= sds:sds1")

    for name in ("mdm1", "mdm2"):
        cluster.control("kill", name)
    snmp.wait_trap(r"ashlarAlertRaised.*ashlarHealth\.0 = unknown.*= MDM_NO_LEADER")
    snmp.wait("ashlarHealth.0", "unknown")
    values = snmp.walk()
    assert "ashlarUsedCapacity.0" not in values and "SDS_DOWN" in values.values()

    for name in ("mdm1", "mdm2"):
        cluster.control("start", name)
    snmp.wait_trap(r"ashlarAlertCleared.*= MDM_NO_LEADER")
    wait_until("agreement", 60, lambda: agrees(cluster, snmp))
    assert not re.search(r"ashlarAlertCleared.*= SDS_DOWN\s", snmp.traps())


@pytest.mark.full
def test_objects_from_before_and_after_a_recovery_have_distinct_rows(make_cluster, home):
    cluster = make_cluster(*SMALL, "--mdm", "3")

    def create(prefix):
        return {cluster.ashlar("volume", "create", f"{prefix}{n}", "--size", "1MiB")["id"]: f"{prefix}{n}"
                for n in range(3)}

    old = create("old")
    survivor = cluster.leader()
    cluster.control("kill", *{"mdm1", "mdm2", "tb1"} - {survivor})
    wait_until("the leader to step down", 20, lambda: not cluster.leader())
    cluster.ashlar("mdm", "recover", "--address", f"127.0.0.1:{cluster.data()['nodes'][survivor]['port']}")
    new = create("new")

    snmp = Snmp(cluster, home)
    rows = wait_until("the volume table", 30, lambda: column(snmp.walk(), "ashlarVolumeName"))
    assert rows == {**{str(number): name for number, name in old.items()},
                    **{str(number - (1 << 48) + (1 << 30)): name for number, name in new.items()}}
