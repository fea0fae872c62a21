# SPDX-License-Identifier: MIT
"""The console in Chromium: machines, holds and operations."""
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.access import SECURE, Connection
from lib.agents import POLL, RESTART, Server
from lib.browser import ENTER, Page, chromium
from lib.gateway import Api
from lib.machines import THREE_SERVERS, new_disk, servers, start_like, wait_known, wait_state
from lib.sealing import MakeCluster

pytestmark = pytest.mark.full
VIEWS = ((390, "dark"), (1280, "light"))


def test_a_server_is_held_and_another_replaced(make_cluster: MakeCluster) -> None:
    c = make_cluster(*THREE_SERVERS, "--gateway")
    c.volume("v", "8MiB")
    wait_known(c)
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Servers", "host2")
        page.do("Hold: host2", reason="new kernel")
        page.shows("new kernel")
        page.go("Servers", "host3", "Hold: host3")
        page.shows('"host3" cannot stop')
        problems = page.inspect("machines-refused", VIEWS)
        page.cancel()
        page.go("Dashboard")
        problems += page.inspect("machines-alert", VIEWS)
        page.go("Servers")
        page.do("Release: host2")
        assert not servers(c)["host2"]["held"]

        c.control("kill", "host3")
        start_like(c, "host3", "host4")
        page.shows("host4", 20)
        problems += page.inspect("machines", VIEWS)
        page.press("Replace server: host3")
        disk = {f"new{c.ashlar('device', 'show', 'sds3-d1')['id']}": f"{c.dir}/sds-host4/new.img"}
        page.fill(server="host4", confirmation="host3", **disk)
        problems += page.inspect("machines-replace", VIEWS)
        page.confirm()
        page.shows("No such file", 20)
        problems += page.inspect("operation", VIEWS)
        new_disk(c, "sds-host4/new.img")
        page.do("Resume")
        wait_state(c, 1, "succeeded")
        page.go("Operations")
        page.shows("Replacement of server host3")
        assert problems + page.inspect("operations", VIEWS) == []
        assert [entry for entry in driver.get_log("browser") if entry["source"] in ("javascript", "security")] == []


def test_a_server_is_maintained_and_removed_from_its_row(make_cluster: MakeCluster) -> None:
    c = make_cluster(*THREE_SERVERS, "--sds", "4", "--gateway")
    c.volume("v", "8MiB")
    wait_known(c)
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Servers", "Enter maintenance: host2")
        page.shows("once the operation has succeeded")
        problems = page.inspect("server-maintenance-dialog", VIEWS)
        page.confirm()
        page.shows("Start of the maintenance of server host2")
        wait_state(c, 1, "succeeded")
        assert servers(c)["host2"]["maintenance"]
        page.go("Servers")
        page.find("//tr[td='host2']/td[@data-label='State']/span[.='Maintenance']")
        problems += page.inspect("server-maintenance", VIEWS)
        page.press("Enter maintenance: host3")
        page.find("//dialog//button[@type='submit']").send_keys(ENTER)
        page.find("//dialog//*[@role='alert']")
        page.cancel()
        page.do("Exit maintenance: host2")
        wait_state(c, 2, "succeeded")
        assert not servers(c)["host2"]["held"]

        page.go("Servers", "Remove server: host4")
        page.find("//dialog//li[contains(., 'sds4')]")
        problems += page.inspect("server-removal-dialog", VIEWS)
        page.fill(confirmation="host4")
        page.confirm()
        page.shows("Removal of server host4")
        wait_state(c, 3, "succeeded")
        assert "sds4" not in [sds["name"] for sds in c.ashlar("sds", "list")["sds"]]
        assert problems == []


def play_agent(server: Server, stop: threading.Event) -> None:
    """Of a server that runs only its agent, which starts with an outdated program."""
    connection, restarts, result = Connection(server.cluster, str(server.file)), 0, None
    while not stop.is_set():
        service = {"role": "ROLE_AGENT", "running": True, "instance": str(restarts), "outdated": not restarts}
        order = connection.call(agent={"op": POLL, "inventory": {"services": [service]}, "result": result}).agent.order
        restarts += order.verb == RESTART
        result = {"id": order.id}


def test_servers_are_upgraded_and_restarted(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    server, stop = Server(c, "spare", adopted=True), threading.Event()
    server.accept()
    with chromium() as driver, ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        pool.submit(play_agent, server, stop)
        stack.callback(stop.set)
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Operations")
        page.do("Upgrade servers", settle_seconds="1s")
        page.shows("Upgrade of all servers")
        wait_state(c, 1, "succeeded")
        page.go("Operations", "Restart servers")
        problems = page.inspect("restart-dialog", VIEWS)
        page.confirm()
        page.shows("ust stay healthy for 60 s", 20)
        problems += page.inspect("restart", VIEWS)
        page.do("Cancel operation")
        wait_state(c, 2, "cancelled")
        assert problems == []
