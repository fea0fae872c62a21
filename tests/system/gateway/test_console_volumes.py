# SPDX-License-Identifier: MIT
"""The console in Chromium: which reverts it offers."""
import pytest

from lib.browser import Page, chromium
from lib.gateway import SMALL, Api
from lib.replication import write
from lib.snapshots import MIB, contents

pytestmark = pytest.mark.full
VIEWS = ((390, "dark"), (1280, "light"))


@pytest.fixture(name="page")
def fixture_page():
    with chromium() as driver:
        yield Page(driver)


def test_only_a_volume_is_reverted_and_only_to_its_own_snapshot(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    c.ashlar("volume", "create", "db", "--size", "4MiB")
    write(c, "db", (0, b"good" * MIB))
    c.ashlar("snapshot", "create", "nightly", "--volume", "db")
    c.ashlar("snapshot", "create", "nested", "--volume", "nightly")
    c.ashlar("volume", "clone", "nightly", "trial")
    c.ashlar("volume", "clone", "db", "twin")
    for name in ("db", "trial"):
        write(c, name, (0, b"oops" * MIB))

    def reverts():
        return [button.get_attribute("aria-label") or button.text
                for button in page.all("//main//button[starts-with(., 'Revert')]")]
    page.sign_in(Api(c))
    page.go("Volumes", "db")
    page.shows("Snapshots and clones")
    assert reverts() == ["Revert to this: nightly"]
    page.go("Snapshots", "nested")
    page.shows("No snapshots or clones")
    assert reverts() == []
    page.press("nightly", scope="//main")
    page.shows("trial")
    assert reverts() == ["Revert db to this"]
    assert page.inspect("snapshot", VIEWS) == []
    page.do("Revert db to this", confirmation="db")
    assert [contents(c, name)[:4] for name in ("db", "nightly", "trial")] == [b"good", b"good", b"oops"]
