# SPDX-License-Identifier: MIT
"""The console in Chromium: RDMA portals, on a host without an adapter."""
import pytest

from lib.access import SECURE
from lib.browser import Page, chromium
from lib.gateway import Api
from lib.sealing import MakeCluster

pytestmark = pytest.mark.full
ADDRESS = "192.0.2.1"  # no interface has it, so the portal stays down
A, B = (f"nqn.2026-01.com.example:{name}" for name in "ab")


def test_rdma_portals_are_shown_and_not_offered_for_tls(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway", "--targets", "1", "--nvme-tls", "--nvme-rdma", ADDRESS)
    portal = f"{ADDRESS}:{c.data()['nodes']['sdt1']['nvme_port']}"
    c.ashlar("volume", "create", "v1", "--size", "8MiB")
    publish = ["target", "publish", "v1", "--protocol", "nvme-tcp", "--initiator"]
    c.ashlar(*publish, A, "--generate-tls-key")
    with chromium() as driver:
        page = Page(driver)

        def commands(host: str) -> str:
            return str(page.find(f"//textarea[@aria-label='Commands for {host}']").get_attribute("value"))
        page.sign_in(Api(c))
        page.go("Targets")
        page.shows(f"NVMe over RDMA {portal}", 20)
        page.shows(f"RDMA portal {portal} is down: no RDMA adapter has this address", 20)
        page.shows(f"{A} (TLS)")
        assert "RDMA portals" not in page.text()

        c.ashlar(*publish, B, "--insecure")
        page.shows("RDMA portals", 20)
        assert f"nvme connect -t rdma -a {ADDRESS}" in commands(B)
        assert "--tls" in commands(A) and "-t rdma" not in commands(A)
        assert page.inspect("rdma-portals") == []
