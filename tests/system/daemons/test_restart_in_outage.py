# SPDX-License-Identifier: MIT
"""Daemons and front ends that restart while no MDM leads resume by themselves once one does.

tests/system/manual/test_runbooks.py does the same to the agents, tests/vm to the kernel client's, and
tests/system/csi/test_csi_faults.py to the CSI driver.
"""
import os
import pathlib
import struct
import subprocess

import nbd
import pytest

from lib import iscsi, nvme_tcp, vhost
from lib.gateway import Api, spawn
from lib.nbd_server import Server
from lib.snmp import Snmp
from lib.wait import wait_until

IQN, NQN = "iqn.2026-01.com.example:a", "nqn.2026-01.com.example:a"
DATA = b"before the outage".ljust(512)


def launch(cluster, server):
    """As its unit would, without waiting for it."""
    with open(server.path, "ab") as log:
        server.proc = subprocess.Popen(server.proc.args, env=getattr(server, "env", cluster.env), stderr=log)


def test_a_vhost_server_listens_only_once_its_volume_is_open(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    c.volume("v", "8MiB")
    server = vhost.Server(c, "v", ["v"])
    guest = vhost.Client(server.socket("v"))
    c.control("kill", "mdm1")
    server.kill()
    pending = guest.submit(vhost.WRITE, 0, DATA)
    launch(c, server)
    wait_until("the removal of the dead socket", 30, lambda: not os.path.exists(server.socket("v")))
    second = c.run("vhost", "v", "--socket", server.socket("v"))
    assert second.returncode == 1 and "in use by another server" in second.stderr
    with pytest.raises(FileNotFoundError):
        guest.connect()

    c.control("start", "mdm1")
    server.wait_log("event=vhost_ready", 2)
    guest.connect()
    guest.check(pending)
    assert guest.read(0, 512) == DATA
    assert server.end() == 0 and not list(pathlib.Path(server.dir).glob("*.lock"))


@pytest.mark.full
def test_everything_restarts_during_a_long_outage(make_cluster, tmp_path_factory):
    c = make_cluster("--secure", "--pgs", "16", "--targets", "1", "--sdr", "1", "--gateway")
    for name in ("nbd", "vhost"):
        c.volume(name, "8MiB")
    shown = {}
    for protocol, host in (("iscsi", IQN), ("nvme-tcp", NQN)):
        c.ashlar("volume", "create", protocol, "--size", "8MiB")
        c.ashlar("target", "publish", protocol, "--protocol", protocol, "--initiator", host, "--insecure")
        shown[protocol] = c.ashlar("target", "show", protocol)
    session = iscsi.connect(IQN, shown["iscsi"])
    assert session.write(0, DATA) == session.command(struct.pack("B9x", 0x35)) == iscsi.GOOD
    session.close()
    wait_until("the publication", 20, lambda: nvme_tcp.discover(shown["nvme-tcp"]["urls"][0], NQN))
    initiator = nvme_tcp.Multipath(shown["nvme-tcp"]["urls"], NQN)
    initiator.write(0, DATA)
    exports = Server(c, "nbd", ["nbd"]), vhost.Server(c, "vhost", ["vhost"])
    exports[0].connect("nbd").pwrite(DATA, 0, nbd.CMD_FLAG_FUA)
    guest = vhost.Client(exports[1].socket("vhost"))
    guest.write(0, DATA)
    snmp = Snmp(c, tmp_path_factory.mktemp("s"))

    nodes = c.data()["nodes"]
    mdms = [name for name, node in nodes.items() if node["kind"] == "mdm"]
    others = [name for name in nodes if name not in mdms]
    c.control("kill", *mdms)
    c.control("kill", *others)
    for process in (snmp.agent, *(export.proc for export in exports)):
        process.kill()
        process.wait(60)
    c.control("start", *others, mdms[0])  # one MDM of three is no quorum
    snmp.agent = spawn(c, snmp.agent.args)
    for export in exports:
        launch(c, export)
    for export in exports:  # they give up after 30 s
        assert export.proc.wait(120) == 3, export.log()
        launch(c, export)
    with pytest.raises(FileNotFoundError):
        guest.connect()

    c.control("start", *mdms[1:])
    c.wait_in_sync()
    exports[0].wait_log("event=nbd_ready", 2)
    exports[1].wait_log("event=vhost_ready", 2)
    guest.connect()
    session = iscsi.connect(IQN, shown["iscsi"])
    assert exports[0].connect("nbd").pread(512, 0) == guest.read(0, 512) == DATA
    assert session.read(0) == initiator.read(0, 512) == DATA
    session.close()
    initiator.close()
    wait_until("the gateway", 60, lambda: Api(c).raw("GET", "/metrics").ok)
    wait_until("the replication daemon", 60, lambda: "active" in str(c.ashlar("replication", "daemons")))
    snmp.wait("ashlarHealth.0", "ok")
