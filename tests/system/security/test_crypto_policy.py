# SPDX-License-Identifier: MIT
"""Hosts whose system-wide GnuTLS policy forbids one of Ashlar's algorithms."""
import pathlib
from typing import Any

import pytest

from lib.cluster import DevCluster
from lib.data_protocol import Host
from lib.load import Load
from lib.sealing import MakeCluster, reasons
from lib.snapshots import refused
from lib.wait import wait_until

SMALL = ("--secure", "--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "512MiB")
VARIABLE = "GNUTLS_SYSTEM_PRIORITY_FILE"
EVENT = "event=cannot_encrypt"


def restart_under(c: DevCluster, rule: str, *daemons: str) -> pathlib.Path:
    policy = pathlib.Path(c.logs, "gnutls.config")
    policy.write_text(f"[overrides]\n{rule}\n", encoding="ascii")
    c.control("stop", *daemons)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, str(policy))
        c.control("start", *daemons)
    return policy


def harden(c: DevCluster, rule: str, *daemons: str) -> Load:
    """Restarts the daemons under `rule`, and returns the load of a client "hardened" that has it too."""
    policy, host = restart_under(c, rule, *daemons), Host(c, "hardened")
    wait_until("the SDSs to return", 30, lambda: all(d["state"] == "up" for d in c.ashlar("device", "list")["devices"]))
    c.wait_in_sync()
    c.ashlar("volume", "create", "busy", "--size", "16MiB")
    c.ashlar("volume", "map", "busy", "hardened", "--iops-limit", "1000")
    host.view.env[VARIABLE] = str(policy)
    return Load(host.view, "busy", 1, qd="8")


def status(c: DevCluster) -> Any:
    return c.ashlar("security", "status")["encryption"]


@pytest.mark.ci
def test_a_host_without_x25519_encrypts(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SMALL)
    load = harden(c, "tls-disabled-group = group-x25519", "sds2")
    c.ashlar("security", "encrypt", "required")
    load.progress("encrypted I/O")
    wait_until("the SDSs to report encrypted connections", 20, lambda: status(c)["encrypted_connections"])
    assert not status(c)["handshake_failures"]
    load.end()


@pytest.mark.full
def test_a_host_without_the_cipher_is_named_and_keeps_working(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SMALL, "--sdr", "1")
    load = harden(c, "tls-disabled-cipher = aes-128-gcm", "sds2", "sdr1")
    names = ('SDS "sds2"', 'SDC "hardened"', 'replication daemon "sdr1"')
    c.ashlar("security", "encrypt", "preferred")
    load.progress("I/O under preferred")
    load.wait("all three to be named", 30, lambda: all(f"{name} cannot encrypt" in str(status(c)["blockers"])
                                                       for name in names))
    assert "PLAINTEXT_CONNECTIONS" in reasons(c) and not status(c)["handshake_failures"]
    refusal = refused(c, "security", "encrypt", "required").partition("\n")
    assert all(name in refusal[0] for name in names) and EVENT in refusal[2]
    assert all(EVENT in pathlib.Path(c.data()["nodes"][name]["log"]).read_text() for name in ("sds2", "sdr1"))

    c.control("stop", "sds2", "sdr1")
    c.control("start", "sds2", "sdr1")
    load.wait("the client to be the last blocker", 30, lambda: len(status(c)["blockers"]) == 1)
    c.ashlar("security", "encrypt", "required", "--except", "hardened")
    load.progress("I/O with an exception")
    load.end()
    c.ashlar("security", "encrypt", "--remove-exception", "hardened", "--force")
    opening = load.cluster.run("--volume", "busy", "--runtime", "1", program="ashlar-load")
    assert f"{EVENT} why=" in opening.stderr and "the cluster requires encryption" in opening.stderr


@pytest.mark.full
def test_an_sds_that_is_hardened_under_required_is_named(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SMALL)
    c.ashlar("security", "encrypt", "required")
    restart_under(c, "tls-disabled-kx = ecdhe-psk", "sds2")
    wait_until("the warning", 20, lambda: "PLAINTEXT_REFUSED" in reasons(c))
    assert status(c)["blockers"] == [f'SDS "sds2" cannot encrypt; look for {EVENT} in its log']
    c.control("stop", "sds2")
    c.control("start", "sds2")
    c.wait_in_sync()
    assert "PLAINTEXT_REFUSED" not in reasons(c)
