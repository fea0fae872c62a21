# SPDX-License-Identifier: MIT
"""The console in Chromium. Screenshots of every page go to build/screenshots."""
import concurrent.futures
import os
import pathlib
import shutil
import subprocess
import time

import pytest

from lib.env import BIN, ROOT
from lib.gateway import SMALL, Api, fio_argv, spawn
from lib.wait import wait_until

pytestmark = pytest.mark.full
BUILD = pathlib.Path(BIN).parent
ENTER, ESCAPE = "\ue007", "\ue00c"
CHROMIUM_FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
                  "--disable-component-update", "--disable-sync", "--no-proxy-server", "--hide-scrollbars",
                  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class Page:
    def __init__(self, driver):
        self.driver = driver
        self.resize(1280)

    def resize(self, width):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False})

    def find(self, xpath):
        return wait_until(xpath, 10, lambda: self.driver.find_elements("xpath", xpath))[0]

    def shows(self, text):
        wait_until(text, 10, lambda: text in self.driver.execute_script("return document.body.innerText"))

    def press(self, label, scope=""):
        """Uses the keyboard, so these tests also show that no mouse is needed."""
        self.find(f"{scope}//*[self::a or self::button][.='{label}' or @aria-label='{label}']").send_keys(ENTER)

    def fill(self, **values):
        for name, value in values.items():
            field = self.find(f"//*[@name='{name}']")
            if field.tag_name == "input":
                field.clear()
            field.send_keys(value)

    def confirm(self, label):
        self.press(label, "//dialog")
        wait_until("the dialog to close", 10, lambda: not self.driver.find_elements("xpath", "//dialog"))

    def sign_in(self, api):
        self.driver.get(api.url)
        self.fill(username=api.login[0], password=api.login[1] + ENTER)
        self.shows("Dashboard")

    def capture(self, name):
        self.driver.execute_async_script("requestAnimationFrame(() => setTimeout(arguments[0], 200))")
        assert self.driver.execute_script("return document.documentElement.scrollWidth <= innerWidth"), name
        (BUILD / "screenshots").mkdir(exist_ok=True)
        self.driver.save_screenshot(f"{BUILD}/screenshots/{name}.png")


@pytest.fixture(scope="module")
def browser():
    # Imported here because the default suite collects this file without Selenium installed.
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    subprocess.run([f"{ROOT}/gateway/console/run", "build", BUILD], check=True, timeout=900)
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    options.ignore_local_proxy_environment_variables()
    for flag in CHROMIUM_FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else []):
        options.add_argument(flag)
    with webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options) as driver:
        yield driver


@pytest.fixture
def page(browser):
    yield Page(browser)
    browser.get("about:blank")
    assert [entry for entry in browser.get_log("browser") if entry["source"] in ("javascript", "security")] == []


def test_login_and_volume_lifecycle(make_cluster, page):
    cluster = make_cluster(*SMALL, "--gateway")
    api, name = Api(cluster), "<b>db</b>"
    page.driver.get(api.url)
    page.fill(username="admin", password="wrong" + ENTER)
    page.shows("wrong user name or password")
    page.capture("login")
    page.sign_in(api)
    page.press("Volumes")
    page.press("Create volume")
    page.fill(name=name, gib="1.5")
    page.capture("create")
    page.confirm("Create")
    page.press(name)
    page.press("Map to client")
    page.confirm("Map")
    page.press("Limits")
    page.fill(iopsLimit="500")
    page.confirm("Set limits")
    page.shows("500 IOPS")
    page.capture("volume")
    page.press("Unmap")
    page.find("//dialog//button").send_keys(ESCAPE)
    volume, = api.all("Volume")
    assert (volume["name"], volume["sizeInKb"], volume["mappedSdcInfo"][0]["limitIops"]) == (name, 1536 << 10, 500)
    page.press("Unmap")
    page.confirm("Unmap")
    page.shows("Not mapped")
    page.press("Delete")
    page.fill(confirmation="other" + ENTER)
    page.shows("does not match")
    page.fill(confirmation=name)
    page.confirm("Delete")
    assert api.all("Volume") == []
    page.press("Topology")
    page.press("Enter maintenance: sds1")
    page.confirm("Enter maintenance")
    assert api.all("Sds")[0]["maintenanceType"] == "Instant"
    cluster.control("stop", "gateway")
    page.shows("out of date")
    cluster.control("start", "gateway")
    page.press("Exit maintenance: sds1")
    page.confirm("Exit maintenance")
    page.press("Sign out")
    page.shows("Sign in")


def test_roles_and_snapshots(make_cluster, page):
    cluster = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    api = Api(cluster)
    api.create("User", name="dana", userRole="FrontendConfig", password="temporary", passwordChangeRequired=True)
    for name in ("db", "wal"):
        api.volume(name)

    def dialog(button, verb=None, **values):
        page.press(button)
        page.fill(**values)
        page.capture(button.lower().replace(" ", "-"))
        page.confirm(verb or button)

    def capture(name):
        for width in (390, 1280):
            page.resize(width)
            page.press("Theme")
            page.capture(f"{name}-{width}")
    page.driver.get(api.url)
    page.fill(username="dana", password="temporary" + ENTER)
    page.shows("must be changed")
    page.capture("password")
    page.fill(oldPassword="temporary", newPassword="permanent", repeated="permanent" + ENTER)
    page.press("Policies")
    page.find("//fieldset[@disabled]")
    page.press("Snapshots")
    dialog("Create policy", "Create", name="hourly")
    dialog("Pause")
    dialog("Take snapshots", names="db, wal")
    page.shows("2 of 2 snapshots")
    capture("snapshots")
    page.press("db")
    dialog("Take snapshot", name="before-upgrade")
    dialog("Clone", name="db-test")
    dialog("Add to policy")
    dialog("Revert to before-upgrade", "Revert", confirmation="db")
    page.shows("Scheduled by policy hourly")
    capture("volume")
    dialog("Leave policy")
    page.press(api.all("Volume")[2]["name"], "//section[@aria-label='Snapshots and clones']")
    dialog("Delete group")
    page.shows("3 of 3 volumes")
    page.press("db")
    dialog("Delete", removeMode="This", confirmation="db")
    assert [volume["name"] for volume in api.all("Volume")] == ["wal"]
    page.press("Sign out")
    page.shows("Sign in")
    page.sign_in(api)
    page.press("Audit")
    page.find("//tr[td='user:dana' and td='revert']")
    capture("audit")


def test_policy_change_during_rebuild(make_cluster, page):
    cluster = make_cluster("--sds", "6", "--fault-sets", "3", "--pgs", "128", "--gateway", "--spare", "34%")
    api = Api(cluster)
    for name in ("postgres-data", "postgres-wal", "web-root"):
        cluster.volume(name, "1GiB")
    uri = cluster.nbd("postgres-data").uri
    subprocess.run(fio_argv(uri, "--rw=write", "--bs=1M", "--size=256M"), check=True, capture_output=True, timeout=300)
    cluster.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    api.act("StoragePool", api.id_of("StoragePool", "pool1"), "setRebuildIoPriorityPolicy", policy="favorAppIos",
            bwLimitPerDeviceInKbps=256)
    spawn(cluster, fio_argv(uri, "--rw=randrw", "--rwmixread=70", "--rate_iops=700,300", "--time_based",
                            "--runtime=600"))
    page.sign_in(api)
    cluster.control("kill", "sds2")
    page.shows("Rebuild of pool1")
    for width in (390, 1280):
        page.resize(width)
        page.press("Theme")
        for title in ("Topology", "Volumes", "Clients", "Events", "Dashboard", "Policies"):
            page.press(title)
            page.find(f"//h1[.='{title}']")
            page.capture(f"{title.lower()}-{width}")
    assert cluster.status()["degraded_pgs"]
    page.fill(policy="Latency target", maxP99InUsec="20000")
    page.press("Apply")
    page.shows("p99 within 20 ms")
    page.capture("latency-target")
    page.fill(policy="Unlimited")
    page.press("Apply")
    page.shows("Active: Unlimited")
    assert api.all("StoragePool")[0]["rebuildIoPriorityPolicy"] == "unlimited"
    cluster.wait_in_sync()


def test_ten_thousand_volumes(make_cluster, page):
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    api = Api(cluster)
    pool = api.id_of("StoragePool", "pool1")

    def create(first):
        client = Api(cluster)
        for number in range(first, 10000, 32):
            client.create("Volume", name=f"v{number}", storagePoolId=pool, exactSizeInKb=1024,
                          volumeType="ThinProvisioned")
    with concurrent.futures.ThreadPoolExecutor(32) as threads:
        list(threads.map(create, range(32)))
    start = time.monotonic()
    listed = api.raw("GET", "/api/types/Volume/instances")
    stats = api.query("Volume", "querySelectedStatistics", properties=["userDataReadBwc", "userDataWriteBwc"])
    print(f"10,000 volumes with statistics: {time.monotonic() - start:.2f} s")
    assert len(listed.json()) == len(stats) == 10000
    page.sign_in(api)
    page.press("Volumes")
    page.shows("10,000 of 10,000 volumes")
    page.press("Next")
    page.shows("v50")
    page.find("//input[@type='search']").send_keys("v9999")
    page.shows("1 of 10,000 volumes")
