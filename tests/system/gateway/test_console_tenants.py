# SPDX-License-Identifier: MIT
"""Tenants in the console, in Chromium: their management, and what a tenant is shown."""
import uuid

import pytest

from lib.access import PASSWORD, SECURE, create_user
from lib.browser import ENTER, Page, chromium
from lib.gateway import Api
from lib.native_api import Native

pytestmark = pytest.mark.full
OPTIONS = (*SECURE, "--mdm", "1", "--gateway")
RECORD_REFUSALS = """
window.refused = [];
const real = fetch;
window.fetch = async (...request) => {
    const response = await real(...request);
    if (response.status === 403) refused.push(response.url);
    return response;
};
"""


@pytest.fixture(name="page")
def fixture_page():
    with chromium() as driver:
        yield Page(driver)


def texts(page, selector):
    return page.driver.execute_script("return [...document.querySelectorAll(arguments[0])]"
                                      ".filter((each) => each.checkVisibility())"
                                      ".map((each) => each.name || each.innerText)",
                                      selector)


def fields(page, button):
    page.press(button, scope="//main")
    page.find("//dialog//*[@name]")
    names = set(texts(page, "dialog [name]"))
    page.cancel()
    return names


def test_the_operator_manages_a_tenant(make_cluster, page):
    cluster = make_cluster(*OPTIONS)
    api = Native(cluster)
    cluster.ashlar("volume", "create", "old", "--size", "8MiB")
    page.sign_in(Api(cluster))
    page.go("Volumes")
    assert "tenant_id" not in fields(page, "Create volume")
    page.go("Tenants")
    page.do("Create tenant", name="k8s", max_volumes="5")
    page.do("Add quota", quota_bytes="64M")
    page.do("Assign", volume_ids=["old"], sdc_ids=["sdc1"])
    page.shows("8 MiB of 64 MiB provisioned")
    page.do("Change: pool1", quota_bytes="32M")
    page.do("Settings", max_volumes="", max_snapshots="7", charge_snapshots=True)
    page.shows("0 of 7")
    page.shows("Count like clones")
    assert page.inspect("tenant") == []
    page.go("Volumes")
    page.do("Create volume", name="new", size_bytes="8M", tenant_id="k8s")
    page.go("Access")
    page.do("Create user", name="dev", role="FrontendConfig", newPassword=PASSWORD, repeated=PASSWORD, tenant_id="k8s")
    page.secret("Create API key", name="csi", role="FrontendConfig", tenant_id="k8s")
    tenant = api.named("/tenants", "k8s")
    assert (tenant["max_volumes"], tenant["quotas"][0]["quota_bytes"]) == (None, 32 << 20)
    for path, name in (("/volumes", "new"), ("/sdcs", "sdc1"), ("/users", "dev"), ("/api-keys", "csi")):
        assert api.named(path, name)["tenant_id"] == tenant["id"]
    page.do("Delete: dev")
    page.do("Delete: csi")
    for title in ("Volumes", "Tenants"):
        page.go(title)
        assert page.inspect(f"tenants-{title.lower()}") == []
    page.go("Tenants", "k8s")
    cluster.ashlar("sdc", "add", "hv", "--guid", uuid.uuid4(), "--common")
    cluster.ashlar("volume", "map", "new", "hv")
    page.press("Release", scope="//main")
    page.fill(volume_ids=["old", "new"], sdc_ids=["sdc1"])
    page.find("//dialog//button[@type='submit']").send_keys(ENTER)
    page.shows("may be using volume")
    page.fill(keep_access=True)
    page.confirm()
    assert tenant["charge_snapshots"] and cluster.ashlar("volume", "show", "new")["mapped_to"]
    page.do("Remove: pool1")
    page.shows("No volume can be created")
    page.do("Remove")
    assert api.all("/tenants") == []


def test_a_tenant_sees_only_what_it_can_use(make_cluster, page):
    cluster = make_cluster(*OPTIONS, "--targets", "1")
    api = Native(cluster)
    pool = api.named("/pools", "pool1")["id"]
    for name in ("foreign", "own"):
        tenant = api.post("/tenants", name=name)["id"]
        api.post(f"/tenants/{tenant}/actions/set-quota", pool_id=pool, quota_bytes=32 << 20)
        api.post("/volumes", name=f"{name}-lun", pool_id=pool, size_bytes=8 << 20, tenant_id=tenant)
    api.patch(f"/sdcs/{api.named('/sdcs', 'sdc1')['id']}", common=True)
    create_user(cluster, "dev", "FrontendConfig", "--tenant", "own")
    page.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": RECORD_REFUSALS})
    page.sign_in(Api(cluster), ("dev", PASSWORD))

    def offered():
        assert "foreign" not in page.text() and not page.all("//main//a[starts-with(@href, '#pools')]")
        return set(texts(page, "main .actions button"))

    assert texts(page, "nav a") == ["Dashboard", "Volumes", "Snapshots", "Backups", "Clients", "Targets"]
    page.shows("8 MiB of 32 MiB provisioned")
    assert offered() == set() and page.inspect("tenant-dashboard") == []
    page.go("Volumes", "Create volume")
    page.fill(name="db", size_bytes="64M" + ENTER)
    page.find("//dialog//*[@role='alert'][contains(., 'quota')]")
    assert not page.all("//*[@name='tenant_id']")
    page.fill(size_bytes="8M")
    page.confirm()
    page.press("db")
    assert fields(page, "Take snapshot") == {"name", "read_only"}
    page.do("Take snapshot", name="snap")
    page.do("Protect: snap", read_only=False)
    page.do("Settings", serial="disk1")
    page.do("Map to client", sdc_id="sdc1")
    page.do("Limits: sdc1 on db", iops_limit="500")
    assert "Resize" in offered()
    page.go("Clients")
    assert offered() == set()
    page.press("sdc1", scope="//main")
    page.shows("500 IOPS")
    assert offered() == {"Limits", "Settings", "Unmap"}
    page.go("Snapshots")
    assert fields(page, "Create policy") == {"name", "every_seconds", "keep", "at", "read_only", "paused"}
    page.do("Create policy", name="hourly")
    page.do("Edit: hourly", keep="3")
    page.go("Targets")
    page.do("Create host group", name="esx", protocol="iSCSI")
    page.secret("Add host: esx", initiator="iqn.2026-01.org.example:host")
    page.do("Add volume: esx", volume="own-lun")
    page.shows("Unpublish")
    assert offered() - {"Copy"} == {"Create host group", "Add host", "Remove host", "Add volume", "Portals", "Suspend",
                                    "Rename", "Settings", "Delete", "Publish", "Unpublish"}
    page.driver.execute_script("location.hash = 'devices'")
    page.find("//h1[.='Dashboard']")
    assert page.driver.execute_script("return refused") == []


def test_the_operator_offers_a_class(make_cluster, page):
    cluster = make_cluster(*OPTIONS)
    cluster.ashlar("tenant", "create", "k8s")
    page.sign_in(Api(cluster))
    page.go("Classes")
    page.do("Create class", name="gold", min_iops="500", iops_limit="900")
    page.do("Edit: gold", burst_iops="950")
    page.shows("950 IOPS for")
    assert page.inspect("classes") == []
    page.go("Pools", "pool1")
    page.do("Edit settings", default_class_id="gold", guarantee_iops="800")
    page.go("Volumes")
    page.do("Create volume", name="db", size_bytes="8M")
    page.go("Volumes", "db")
    page.shows("500 IOPS, held")
    page.do("Settings", class_id="None")
    assert cluster.ashlar("volume", "show", "db")["class"] is None
    page.go("Tenants", "k8s")
    page.do("Allow class", max_volumes="3")
    page.shows("0 of 3 volumes")
    page.do("Withdraw: gold")
    page.shows("get the default class")
