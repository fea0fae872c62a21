# SPDX-License-Identifier: MIT
"""In Chromium, an administrator adds a server, replaces a failing disk and upgrades a cluster of containers."""
# pylint: disable=redefined-outer-name
import contextlib
import os
import pathlib
import shutil
from collections.abc import Iterator

import test_agents
from containers import Container
from lib import namespace
from lib.browser import ENTER, Page, build_console, chromium
from lib.inventory import nvme_health
from lib.wait import wait_until
from test_agents import Site, agents, ashlar, join, reasons, start_client
from test_rolling import verified_io

pytestmark, releases, site = test_agents.pytestmark, test_agents.releases, test_agents.site
VIEWS = ((390, "dark"), (1280, "light"))
PASSWORD = "correct horse"


@contextlib.contextmanager
def network_of(host: Container) -> Iterator[None]:
    own, other = namespace.current(), os.open(f"/run/netns/{host.netns}", os.O_RDONLY)
    namespace.call("setns", other, namespace.CLONE_NEWNET)
    try:
        yield
    finally:
        namespace.call("setns", own, namespace.CLONE_NEWNET)
        os.close(own)
        os.close(other)


def submit(page: Page, seconds: int) -> None:
    page.find("//dialog//button[@type='submit']").send_keys(ENTER)
    page.wait("the outcome", lambda: not page.all("//dialog//button[@aria-busy='true']"), seconds)


def add_server(page: Page, host: Container) -> list[str]:
    page.go("Servers")
    page.shows("Add servers", 30)
    fingerprint = ashlar(host, f"join {page.secret('Add servers')}")["fingerprint"]
    page.shows("Pending", 30)
    page.press(f"Accept: {host.name}")
    assert page.find("//dialog//textarea").get_attribute("value") == fingerprint
    problems: list[str] = page.inspect("life-accept", VIEWS)
    submit(page, 60)
    page.wait("its SDS", lambda: page.all(f"//tr[td='{host.name}'][contains(., 'SDS')]"), 120)
    page.lacks("Joining", 120)
    problems += page.inspect("life-servers", VIEWS)
    page.go("Devices")
    page.shows(f"{host.name}a", 60)
    page.press(f"Add: sda of {host.name}")
    submit(page, 60)
    page.shows(f"{host.name}-d1", 60)
    return problems


def replace_disk(page: Page) -> list[str]:
    page.press("Inspect")  # the agent reads the health only hourly
    submit(page, 60)
    page.go("Dashboard")
    page.shows("is failing", 60)
    problems: list[str] = page.inspect("life-alert", VIEWS)
    page.go("Devices")
    page.shows("SPARE", 60)
    problems += page.inspect("life-disks", VIEWS)
    page.press("Replace: host2-d1")
    page.fill(disk="sdb: SPARE")
    assert not page.all("//dialog//input[@name='path']")
    problems += page.inspect("life-replace", VIEWS)
    submit(page, 120)
    assert not page.all("//dialog//*[@role='alert']"), page.text()
    if page.all("//dialog"):
        page.confirm("Close")
    page.go("Operations")
    page.shows("Succeeded", 300)
    return problems


def upgrade(page: Page, files: list[pathlib.Path]) -> list[str]:
    page.go("Operations", "Upgrade servers")
    chooser = page.find("//dialog//input[@type='file']")
    chooser.send_keys("\n".join(str(file) for file in files if file.suffix != ".sig"))
    page.shows("Also choose MANIFEST.sig")
    chooser.clear()
    chooser.send_keys("\n".join(map(str, files)))
    page.wait("the version", lambda: page.all("//dialog//small[starts-with(., 'Release ')]"))
    page.fill(settle_seconds="2 s")
    problems: list[str] = page.inspect("life-upgrade", VIEWS)
    page.find("//dialog//button[@type='submit']").send_keys(ENTER)
    page.shows("Uploaded", 30)
    problems += page.inspect("life-upload", VIEWS)
    page.wait("the operation", lambda: not page.all("//dialog") and page.all("//a[@class='back']"), 300)
    page.shows("Upgrade of all servers")
    return problems + page.inspect("life-operation", VIEWS)


def test_a_server_a_disk_and_a_release(site: Site, releases: pathlib.Path, tmp_path: pathlib.Path) -> None:
    first, second, third, fourth = [site.add() for _ in range(4)]
    made = ashlar(first, "init")
    for host in (second, third):
        join(first, host, made["token"])
    ashlar(first, "device add --all --yes")
    ashlar(first, "wait healthy --timeout 5m")
    start_client(first)
    files = [releases / "2/MANIFEST", releases / "2/MANIFEST.sig", *releases.glob("2/*.deb")]
    altered = [pathlib.Path(shutil.copy(file, tmp_path)) for file in files]
    altered[1].write_bytes(bytes(64))
    build_console()

    with verified_io(first), network_of(first), chromium("10.0.0.1") as driver:
        page = Page(driver)
        driver.get(made["console"])
        page.fill(username="admin", password=made["password"] + ENTER)
        page.find("//input[@name='oldPassword']")
        page.fill(oldPassword=made["password"], newPassword=PASSWORD, repeated=PASSWORD + ENTER)
        page.shows("Dashboard", 30)
        problems = add_server(page, fourth)

        site.disks["host2"].set_health("sda", nvme_health(warning=4))
        site.disks["host2"].add("sdb", "SPARE")
        problems += replace_disk(page)
        site.disks["host2"].remove("sda")
        assert [row["path"][-9:] for row in ashlar(first, "device list")["devices"] if row["sds"] == "host2"] == \
            ["sdb_SPARE"]

        problems += upgrade(page, altered)
        page.shows("is not signed with the key", 120)
        assert {row["installed_version"][-2:] for row in agents(first).values()} == {"-1"}
        page.press("Cancel operation")
        submit(page, 60)
        problems += upgrade(page, files)
        page.shows("Succeeded", 1200)
        problems += page.inspect("life-upgraded", VIEWS)
        page.go("Operations", "Enable new features")
        page.shows("All features of the running release are enabled")
        assert [entry for entry in driver.get_log("browser") if entry["source"] == "javascript"] == []
    assert [(row["installed_version"][-2:], row["needs_restart"]) for row in agents(first).values()] == [("-2", [])] * 4
    wait_until("no warning", 120, lambda: not reasons(first))
    assert problems == []
