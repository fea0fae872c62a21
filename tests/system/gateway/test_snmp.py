# SPDX-License-Identifier: MIT
"""ashlar-snmp behind a real snmpd, read over SNMPv3, with its traps received by snmptrapd."""
import pathlib
import re
import subprocess

import pytest

from lib.env import ROOT
from lib.gateway import SMALL, fio_argv, spawn
from lib.ports import free_ports
from lib.wait import wait_until

MIB = f"{ROOT}/gateway/snmp/ASHLAR-MIB.txt"
USER = "-v3 -l authPriv -u monitor -a SHA-256 -A auth-secret -x AES -X priv-secret".split()
CAPACITIES = ("raw", "spare", "usable", "provisioned", "used", "free")


class Snmp:
    def __init__(self, cluster, home):
        self.cluster, self.home = cluster, home
        self.port, trap_port = free_ports(2)
        cluster.env |= {"SNMP_PERSISTENT_DIR": f"{home}/persistent", "SNMPCONFPATH": str(home), "MIBS": ""}
        user = "createUser monitor SHA-256 auth-secret AES priv-secret\n"
        (home / "trapd").write_text(f"{user}authUser log monitor priv\n")
        (home / "master").write_text(f"{user}rouser monitor priv\nmaster agentx\nagentXSocket {home}/agentx\n"
                                     f"trapsess -Ci {' '.join(USER)} udp:127.0.0.1:{trap_port}\n")
        spawn(cluster, ["/usr/sbin/snmptrapd", "-f", "-C", "-c", f"{home}/trapd", "-n", "-m", MIB, "-OQs", "-Lf",
                        f"{home}/traps", f"udp:127.0.0.1:{trap_port}"])
        wait_until("snmptrapd", 30, lambda: (home / "traps").exists() and "NET-SNMP" in self.traps())
        token = home / "state" / "join-token"
        token.parent.mkdir()
        if cluster.data().get("secure"):
            token.touch(mode=0o600)
            token.write_text(cluster.ashlar("token", "create", "--kind", "gateway", "--name", "snmp")["token"])
        self.master = self.start_master()
        wait_until("snmpd", 30, (home / "agentx").exists)
        self.agent = spawn(cluster, [f"{cluster.bin}/ashlar-snmp", "--agentx", f"{home}/agentx", "--interval", "1s",
                                     "--state-dir", str(token.parent)])
        self.wait("ashlarHealth.0", "ok")

    def start_master(self):
        return spawn(self.cluster, ["/usr/sbin/snmpd", "-f", "-Le", "-C", "-c", f"{self.home}/master", "-I", "-smux",
                                    f"udp:127.0.0.1:{self.port}"])

    def run(self, program, *arguments):
        return subprocess.run([program, *USER, "-m", MIB, "-OQsU", f"udp:127.0.0.1:{self.port}", *arguments],
                              env=self.cluster.env, capture_output=True, text=True, timeout=60).stdout

    def walk(self, program="snmpwalk"):
        text = self.run(program, "ASHLAR-MIB::ashlarMIB")
        assert "Wrong Type" not in text, text
        return {name: value.strip('"') for name, value in re.findall(r"^(\S+) = (.*)$", text, re.M)}

    def wait(self, name, value):
        wait_until(f"{name} = {value}", 60, lambda: self.walk().get(name) == value)

    def traps(self):
        return (self.home / "traps").read_text()

    def wait_trap(self, pattern):
        wait_until(f"a trap with {pattern}", 60, lambda: re.search(pattern, self.traps()))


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
