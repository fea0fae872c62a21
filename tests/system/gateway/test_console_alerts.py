# SPDX-License-Identifier: MIT
"""The console in Chromium: alerts about pools of one name, folded warnings, and labels."""
import pytest

from lib.browser import Page, chromium
from lib.gateway import SMALL, Api

pytestmark = pytest.mark.full


@pytest.fixture(name="page")
def fixture_page():
    with chromium() as driver:
        yield Page(driver)


def test_an_outage_folds_the_warnings_and_links_the_right_pool(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1h")
    Api(c).volume("SQL Data 01")
    c.ashlar("protection-domain", "create", "pd2")
    second = c.ashlar("pool", "create", "pool1", "--protection-domain", "pd2")["id"]
    page.sign_in(Api(c))
    page.shows("A pool is not ready")
    assert page.find("//div[div/h3[contains(., 'not ready')]]//li/a").get_attribute("href").endswith(f"#pools/{second}")

    c.control("kill", "sds2")
    page.shows("SDS sds2 is down", 30)
    page.shows("SQL Data 01")
    page.lacks("A pool is not ready")
    assert page.inspect("folded-warnings") == []
    page.find("//details[@class='warnings']/summary").click()
    page.shows("A pool is not ready")
    page.go("Events")
    page.shows("SDS_DOWN")
    assert "b64." not in page.text()


def test_labels_are_shown_edited_and_searched(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    c.ashlar("volume", "create", "tagged", "--size", "1GiB", "--label", "owner=web", "--label", "stage=old")
    c.ashlar("volume", "create", "plain", "--size", "1GiB")
    page.sign_in(Api(c))
    page.go("Volumes")
    page.shows("plain")
    assert page.inspect("labelled-volumes") == []
    page.find("//input[@aria-label='Search volumes']").send_keys("owner=web")
    page.lacks("plain")
    page.press("tagged", scope="//main")
    page.shows("owner=web, stage=old")
    page.do("Labels", labels="owner=db\nsite=a=b")
    page.shows("owner=db, site=a=b")
    assert c.ashlar("volume", "show", "tagged")["labels"] == {"owner": "db", "site": "a=b"}
    assert page.inspect("labelled-volume") == []
