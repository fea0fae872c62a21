# SPDX-License-Identifier: MIT
"""The console in Chromium when a write-back SSD fails."""
import os

import pytest

from lib.browser import Page, chromium
from lib.gateway import Api
from lib.load import Load
from lib.snapshots import MIB
from lib.wait import wait_until

pytestmark = pytest.mark.full
DISKS = ("sds1-d1", "sds1-d2")
FIRST_TABLE = MIB + 4096


def restart_after(c, change):
    c.control("kill", "sds1")
    c.wait_down("sds1")
    change()
    c.control("start", "sds1")


def damage_table(path):
    with open(path, "r+b") as f:
        f.seek(FIRST_TABLE)
        f.write(b"damaged!" * 512)


def states(c):
    return [c.ashlar("device", "show", name)["state"] for name in DISKS]


def alerts(page):
    """Includes the folded warnings, which have no innerText."""
    return page.driver.execute_script(
        "return [...document.querySelectorAll('main .item h3')].map((h) => h.textContent)")


def test_a_failed_ssd_is_one_alert_whose_actions_restore_its_disks(make_cluster):
    c = make_cluster("--device-size", "256MiB", "--pgs", "32", "--mdm", "1", "--sds", "2", "--devices", "2",
                     "--gateway")
    ssd, renamed = os.path.join(c.dir, "ssd"), os.path.join(c.dir, "renamed")
    with open(ssd, "wb") as f:
        f.truncate(64 * MIB)
    c.ashlar("cache", "add", "--sds", "sds1", "--path", ssd, "--mode", "write-back",
             "--device", DISKS[0], "--device", DISKS[1])
    c.volume("v", "32MiB")
    load = Load(c, "v", 1)
    wait_until("dirty data", 30, lambda: c.ashlar("cache", "list")["caches"][0]["dirty_bytes"])

    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))

        def expect_alert(path, advice):
            page.shows(advice, 40)
            page.wait("one alert about the SSD", lambda: [title for title in alerts(page) if "warning" not in
                      title.lower()] == [title for title in alerts(page) if f"{path} of sds1 has failed" in title], 20)
            assert "Replace" not in page.text()

        restart_after(c, lambda: os.rename(ssd, renamed))
        expect_alert(ssd, "If it is lost, give it up")
        assert page.inspect("failed-ssd") == []
        page.do("New path", path=renamed)
        page.shows("Healthy", 90)

        restart_after(c, lambda: damage_table(renamed))
        expect_alert(renamed, "Salvage the devices")
        page.do("Salvage")
        page.shows("Healthy", 90)

        restart_after(c, lambda: os.unlink(renamed))
        expect_alert(renamed, "If it is lost, give it up")
        page.wait("both disks", lambda: states(c) == ["failed", "failed"], 20)
        page.go("Devices", DISKS[0])
        page.shows("Give up the SSD")
        assert "Replace" not in page.text()
        page.go("Dashboard", "Give up the SSD")
        page.shows(" and ".join(DISKS))
        page.fill(confirmation="sds1")
        page.find("//dialog//button[@type='submit']").click()
        page.wait("the dialog to close", lambda: not page.all("//dialog"), 60)
        page.shows("Healthy", 90)
    assert states(c) == ["up", "up"]
    assert c.ashlar("cache", "list")["caches"] == []
    load.end()
