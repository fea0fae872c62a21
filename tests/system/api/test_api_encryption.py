# SPDX-License-Identifier: MIT
"""Encryption in transit through the native API, and in the metrics."""
import pathlib
import re
import subprocess

import pytest

from lib.access import SECURE
from lib.alert_rules import firing_among
from lib.data_protocol import NO_AGENT, Connection, Host
from lib.gateway import Api, metric
from lib.load import Load
from lib.native_api import Native, problem
from lib.sealing import MakeCluster
from lib.wait import wait_until

ADD, REMOVE = (f"/encryption/actions/{verb}-exceptions" for verb in ("add", "remove"))


class Site:
    """A secure cluster with two clients: sdc1 encrypts, and `old` cannot."""

    def __init__(self, make_cluster: MakeCluster) -> None:
        self.c = c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
        self.api, self.scraper = Native(c), Api(c)
        c.volume("new", "16MiB")
        c.ashlar("mapping", "set", "new", "sdc1", "--iops-limit", "100")
        self.load = Load(c, "new", 1)
        host = Host(c, "old")
        c.ashlar("volume", "create", "old", "--size", "1MiB")
        c.ashlar("volume", "map", "old", "old")
        self.keys, self.session = host.client(), Connection(c)
        assert self.session.handshake(self.keys) == ""
        self.old = self.api.named("/sdcs", "old")["id"]
        wait_until("an SDS to report the old client", 20, lambda: [
            sender["obstacle"] for sender in self.api.get("/encryption")["senders"]] == ["unsupported"])

    def wait_sender(self, state: str) -> None:
        wait_until(f"the sender's state {state}", 20, lambda: (state != "refused" or Connection(self.c).handshake(
            self.keys)) and metric(self.scraper, "encryption_sender_state", sdc="old", state=state))

    def samples(self) -> list[str]:
        return [line for line in self.scraper.raw("GET", "/metrics").text.splitlines() if line.startswith(
            ("ashlar_encryption", "ashlar_sds_tls", "ashlar_system_health_reasons"))]


@pytest.mark.ci
def test_policy_exceptions_and_metrics(make_cluster: MakeCluster) -> None:
    s = Site(make_cluster)
    api, sdc1 = s.api, s.api.named("/sdcs", "sdc1")["id"]
    shown = api.get("/encryption")
    assert (shown["policy"], shown["trust_rdma"], shown["encrypted_connections"]) == ("off", False, 0)
    assert [(each["id"], each["kind"]) for each in shown["senders"]] == [(s.old, "sdc")]
    assert len(shown["blockers"]) == 1 and '"old" cannot encrypt' in shown["blockers"][0]
    assert problem(api.patch, "/encryption", policy="required")[0] == "wrong_state"
    assert problem(api.post, ADD, sdc_ids=["999999"])[1].startswith("sdc_ids")

    api.post(ADD, sdc_ids=[s.old])
    assert api.wait(api.patch("/encryption", policy="required", trust_rdma=True))["state"] == "succeeded"
    assert s.c.ashlar("security", "status")["encryption"].items() >= {
        "policy": "required", "trust_rdma": True, "exceptions": ["old"], "pending": []}.items()
    assert api.get("/encryption").items() >= {"exception_sdc_ids": [s.old], "blockers": []}.items()
    assert [sdc["name"] for sdc in api.all("/sdcs", plaintext_allowed=True)] == ["old"]
    assert {"ashlar_encryption_policy 2", "ashlar_encryption_trust_rdma 1"} <= set(s.samples())
    wait_until("encrypted paths", 20, lambda: {
        path["encrypted"] for path in api.all("/paths", from_id=sdc1, active=True)} == {True})
    wait_until("the counts", 20, lambda: (now := api.get("/encryption"))["plaintext_connections"] == 1 and [
        sum(metric(s.scraper, "sds_connections", sds=sds, encryption=kind) for sds in ("sds1", "sds2"))
        for kind in ("none", "tls")] == [1, now["encrypted_connections"]] and now["encrypted_connections"])

    assert problem(api.post, REMOVE, sdc_ids=[s.old])[0] == "wrong_state"
    api.wait(api.post(REMOVE, sdc_ids=[s.old], force=True))
    s.session.wait_closed()
    s.wait_sender("refused")
    assert metric(s.scraper, "sds_plaintext_refused_total", sds="sds1")
    assert api.get("/encryption")["refused_connections"]
    assert api.patch("/encryption", policy="off")["trust_rdma"]
    assert api.patch("/encryption", policy="required", force=True)["policy"] == "required"
    s.load.end()


@pytest.mark.full
def test_alerts(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    s, rules = Site(make_cluster), "Plaintext|Encryption|Tls|Agent"
    firing_among(tmp_path, rules, s.samples())
    s.api.patch("/encryption", policy="required", force=True)
    s.wait_sender("refused")
    wait_until("the plaintext connection to end", 20, lambda: "PLAINTEXT_CONNECTIONS" not in str(s.samples()))
    required = s.samples()
    subprocess.run(["promtool", "check", "metrics"], input=s.scraper.raw("GET", "/metrics").content, check=True)
    firing_among(tmp_path, rules, required, "AshlarPlaintextRefused")

    s.api.wait(s.api.patch("/encryption", policy="preferred"))
    session = Connection(s.c)
    assert session.handshake(s.keys) == ""
    wait_until("the warning", 30, lambda: "PLAINTEXT_CONNECTIONS" in (now := str(s.samples())) and "refused" not in now)
    firing_among(tmp_path, rules, s.samples(), "AshlarPlaintextInUse", "AshlarEncryptionWeakened", before=required)

    wait_until("the missing agent", 30, lambda: Connection(s.c).handshake(s.keys, features=NO_AGENT) == ""
               and "SDC_AGENT_MISSING" in str(s.samples()))
    intact = s.samples()
    damaged = [re.sub(r'(tls_damaged_records_total.*"sds1".*) 0$', r"\1 1", line) for line in intact]
    firing_among(tmp_path, "Tls|Agent", damaged, "AshlarSdcAgentMissing", "AshlarTlsRecordsDamaged", before=intact)
    s.load.end()
