# SPDX-License-Identifier: MIT
"""A kernel client without its agent reaches the MDM through an SDS. tests/vm/test_kmod_tls.py has the real module."""
from lib.data_protocol import NO_AGENT, Connection, Host
from lib.sealing import MakeCluster, reasons
from lib.wait import wait_until

CODE = "SDC_AGENT_MISSING"


def test_status_and_one_event_name_the_client(make_cluster: MakeCluster) -> None:
    c = make_cluster("--secure", "--mdm", "1", "--sds", "2", "--pgs", "32", "--device-size", "512MiB")
    waiting, other = Host(c, "waiting").client(), Host(c, "other").client()
    assert Connection(c).handshake(other) == ""
    assert "authentication failed" in Connection(c).handshake(waiting, sender=other.id, features=NO_AGENT)
    for sds in ("sds1", "sds2"):
        assert Connection(c, sds).handshake(waiting, features=NO_AGENT) == ""

    def events() -> list[str]:
        return [e["object"] for e in c.ashlar("event", "list", "--limit", 1000)["events"] if e["code"] == CODE]
    wait_until("the warning and its event", 30, lambda: CODE in reasons(c) and events())
    warning, = (reason for reason in c.status()["reason_details"] if reason["code"] == CODE)
    assert warning["object"] == "sdc:waiting" and "restart ashlar-sdc" in warning["message"]
    assert events() == ["sdc:waiting"]
