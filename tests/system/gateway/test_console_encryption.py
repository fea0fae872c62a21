# SPDX-License-Identifier: MIT
"""The console in Chromium: encryption in transit, and NVMe/TCP with TLS."""
from collections.abc import Iterator

import pytest

from lib import nvme_tcp as nvme
from lib.access import PASSWORD, SECURE, create_user
from lib.browser import ENTER, Page, chromium
from lib.data_protocol import Connection, Host
from lib.gateway import Api
from lib.load import Load
from lib.nvme_tls import Psk
from lib.sealing import MakeCluster
from lib.wait import wait_until

pytestmark = pytest.mark.full
NQN = "nqn.2026-01.com.example:host"
SUBMIT = "//dialog//button[@type='submit']"


@pytest.fixture(name="page")
def fixture_page() -> Iterator[Page]:
    with chromium() as driver:
        yield Page(driver)


def test_policy_exceptions_paths_and_tls_hosts(make_cluster: MakeCluster, page: Page) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway", "--targets", "1", "--nvme-tls")
    c.volume("new", "16MiB")
    c.ashlar("mapping", "set", "new", "sdc1", "--iops-limit", "100")
    load = Load(c, "new", 1)
    host = Host(c, "old")
    for name in ("old", "published"):
        c.ashlar("volume", "create", name, "--size", "1MiB")
    c.ashlar("volume", "map", "old", "old")
    keys, session = host.client(), Connection(c)  # this client knows no TLS
    assert session.handshake(keys) == ""
    page.sign_in(Api(c))
    page.go("Clients", "sdc1")
    page.shows("Plaintext", 20)

    page.go("Access", "Change policy")
    page.fill(policy="Required")
    page.shows('SDC "old" cannot encrypt', 20)
    assert page.inspect("encryption-policy") == []
    page.find(SUBMIT).send_keys(ENTER)
    page.shows('would cut off SDC "old"')
    page.cancel()
    page.do("Add exceptions", clients=["old"])
    page.press("Change policy")
    page.fill(policy="Required")
    page.shows("cuts off no sender")
    page.confirm()
    assert c.ashlar("security", "status")["encryption"].items() >= {"policy": "required", "exceptions": ["old"]}.items()
    page.go("Clients", "sdc1")
    page.shows("Encrypted", 20)
    page.go("Clients", "old")
    page.shows("It may use plaintext")
    page.go("Access")
    page.do("End exception: old", force=True)
    session.wait_closed()
    page.wait("the refused client", lambda: Connection(c).handshake(keys) and "Cut off" in page.text(), 20)
    assert page.inspect("encryption") == []

    page.go("Volumes", "published")
    key = page.secret("Publish", protocol="NVMe", initiator=NQN, generate=True, tls=True)
    target = wait_until("the volume to be served", 20,
                        lambda: (shown := c.ashlar("target", "show", "published"))["state"] == "served" and shown)
    with nvme.Controller(f"nvme+tcp://{target['tls_portals'][0]}/{target['target']}", NQN, psk=Psk(key)):
        page.shows("2 sessions, 2 with TLS", 20)
        page.shows(f"{NQN} (TLS)")
    assert key not in page.driver.page_source

    create_user(c, "viewer", "Administrator")
    page.sign_in(Api(c), ("viewer", PASSWORD))
    page.go("Access")
    page.shows("Required")
    assert "Change policy" not in page.text()
    load.end()
