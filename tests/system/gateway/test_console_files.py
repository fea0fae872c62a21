# SPDX-License-Identifier: MIT
"""The console in Chromium: an image is uploaded, and a backup of the MDMs downloaded."""
import pytest

from lib.access import PASSWORD, SECURE, create_user
from lib.browser import ENTER, Page, chromium
from lib.gateway import Api
from lib.sealing import noise
from lib.snapshots import MIB, contents
from lib.wait import wait_until

pytestmark = pytest.mark.full
VIEWS = ((390, "dark"), (1280, "light"))


@pytest.fixture(name="page")
def fixture_page():
    with chromium() as driver:
        yield Page(driver)


def test_an_image_is_imported(make_cluster, page, tmp_path):
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    create_user(c, "alice", "FrontendConfig")
    data = noise(5)[:-1000]
    (tmp_path / "disk.raw").write_bytes(data)
    (tmp_path / "disk.qcow2").write_bytes(b"QFI\xfb\0\0\0\3".ljust(MIB, b"\0"))
    page.sign_in(Api(c), ("alice", PASSWORD))
    page.go("Volumes", "Import image")
    page.find("//*[@name='file']").send_keys(str(tmp_path / "disk.qcow2"))
    page.fill(name="guest", password="not her password" + ENTER)
    page.shows("Login refused")
    page.fill(password=PASSWORD + ENTER)
    page.shows("looks like a qcow2 image")
    assert page.inspect("import-refused", VIEWS) == []
    page.find("//*[@name='file']").send_keys(str(tmp_path / "disk.raw"))
    page.find("//dialog//button[@type='submit']").send_keys(ENTER)
    page.wait("the import", lambda: not page.all("//dialog"), 60)
    page.shows("1 of 1 volume")
    assert page.inspect("imported", VIEWS) == []
    assert contents(c, "guest") == data + bytes(1000)


def test_only_a_superuser_downloads_a_backup_of_the_mdms(make_cluster, page, tmp_path):
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    for role in ("Administrator", "SuperUser"):
        create_user(c, role, role)
    downloads, state = tmp_path / "downloads", tmp_path / "state"
    state.mkdir()
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(downloads)})
    page.sign_in(Api(c), ("Administrator", PASSWORD))
    page.go("Topology")
    page.find("//button[.='Add MDM']")
    assert not page.all("//button[.='Back up']")

    page.sign_in(Api(c), ("SuperUser", PASSWORD))
    page.go("Topology", "Back up")
    page.shows("keep it secret")
    problems = page.inspect("mdm-backup", VIEWS)
    page.find("//dialog//button[@type='submit']").send_keys(ENTER)
    file, = wait_until("the download", 30, lambda: list(downloads.glob("*.mdm")))
    page.shows(f"has saved {file.name}")
    assert problems + page.inspect("mdm-backup-saved", VIEWS) == []
    assert c.run("--state-dir", state, "--import-backup", file, program="ashlar-mdm").returncode == 0
