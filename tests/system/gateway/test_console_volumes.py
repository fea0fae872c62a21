# SPDX-License-Identifier: MIT
"""The console in Chromium: reverts, actions on several volumes, the menu and empty lists."""
import pytest

from lib.browser import ENTER, Page, chromium
from lib.gateway import SMALL, Api
from lib.native_api import Native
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


def test_replaced_data_goes_back_to_its_volume_and_not_to_that_ones_parent(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    c.ashlar("pool", "set", "pool1", "--undelete-purgeable", "on")
    for name in ("template", "other"):
        c.ashlar("volume", "create", name, "--size", "4MiB")
    c.ashlar("volume", "clone", "template", "vm")
    write(c, "vm", (0, b"good" * MIB))
    c.ashlar("volume", "copy", "other", "vm", "--replace")
    c.ashlar("volume", "undelete", "vm-before-revert")
    page.sign_in(Api(c))
    page.go("Snapshots", "vm-before-revert")
    page.do("Revert vm to this", confirmation="vm")
    assert [contents(c, name)[:4] for name in ("vm", "template")] == [b"good", bytes(4)]


def test_a_snapshot_of_a_deleted_clone_is_no_undo_for_the_template(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    c.ashlar("pool", "set", "pool1", "--undelete-purgeable", "on")
    c.ashlar("volume", "create", "template", "--size", "4MiB")
    c.ashlar("snapshot", "create", "gold", "--volume", "template")
    for name in ("kept", "purged", "late"):
        c.ashlar("volume", "clone", "template", name)
        write(c, name, (0, b"mine" * MIB))
        c.ashlar("snapshot", "create", f"{name}-nightly", "--volume", name)
    c.ashlar("volume", "delete", "kept")
    c.ashlar("volume", "delete", "purged", "--purge")
    c.ashlar("snapshot", "delete", "late-nightly")
    c.ashlar("volume", "delete", "late")
    c.ashlar("volume", "undelete", "late-nightly")
    orphans = [f"{name}-nightly" for name in ("kept", "purged", "late")]
    assert {c.ashlar("snapshot", "show", name)["parent"] for name in orphans} == {"template"}

    page.sign_in(Api(c))
    page.go("Volumes", "template")
    page.shows("Its source was deleted")
    assert [each.get_attribute("aria-label") for each in page.all("//main//button[starts-with(., 'Revert')]")] == [
        "Revert to this: gold"]
    assert page.inspect("orphaned-snapshots", VIEWS) == []
    for name in orphans:
        page.go("Snapshots", name)
        page.shows("No snapshots or clones")
        assert not page.all("//main//button[starts-with(., 'Revert')]"), name
    c.ashlar("volume", "undelete", "kept")
    write(c, "kept", (0, b"oops" * MIB))
    page.go("Snapshots", "kept-nightly")
    page.do("Revert kept to this", confirmation="kept")
    assert [contents(c, name)[:4] for name in ("kept", "template")] == [b"mine", bytes(4)]


def test_selected_volumes_are_snapshotted_deleted_restored_and_purged(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    for name in ("db", "web1", "web2", "web3"):
        c.ashlar("volume", "create", name, "--size", "4MiB")
    c.ashlar("volume", "map", "db", "sdc1")
    api = Native(c)

    def names(collection="/volumes"):
        return sorted(each["name"] for each in api.all(collection))
    page.sign_in(Api(c))
    page.go("Volumes")
    page.select("web1", "web2")
    page.do("Snapshot selected")
    assert len(names()) == 6
    page.go("Snapshots")
    page.shows("2 of 2 snapshots")
    page.select("the snapshots on this page")
    page.do("Delete selected", confirmation="delete 2")
    page.go("Volumes")
    page.shows("2 of 2 deleted volumes")
    page.select("the deleted volumes on this page")
    page.press("Purge selected")
    page.shows("For each of them: Destroys the deleted volume's data, and frees its space. This cannot be undone.")
    assert page.inspect("purge-selected", VIEWS) == []
    page.fill(confirmation="purge 2")
    page.confirm()
    assert (names(), names("/deleted-volumes")) == (["db", "web1", "web2", "web3"], [])

    page.select("the volumes on this page")
    assert page.find("//button[.='Delete selected']").get_attribute("title") == "Unmap db first"
    assert page.inspect("selected-volumes", VIEWS) == []
    page.find("//input[@aria-label='Search volumes']").send_keys("web")
    page.shows("3 selected")
    page.press("Delete selected")
    page.shows("This deletes web1, web2 and web3")
    page.shows("For each of them: Destroys the volume and its data. It can be restored from Deleted volumes for 1 d.")
    assert page.inspect("delete-selected", VIEWS) == []
    page.fill(confirmation="delete 4" + ENTER)
    page.shows("does not match")
    c.ashlar("volume", "map", "web2", "sdc1")
    page.fill(confirmation="delete 3" + ENTER)
    page.shows("Stopped at web2, after 1 of 3")
    assert names() == ["db", "web2", "web3"]
    c.ashlar("volume", "unmap", "web2", "sdc1")
    page.confirm()
    assert names() == ["db"]
    page.select("deleted web1", "deleted web3")
    page.do("Restore selected")
    assert (names(), names("/deleted-volumes")) == (["db", "web1", "web3"], ["web2"])


def test_the_menu_fits_released_routes_work_and_texts_are_for_people(make_cluster, page):
    c = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    c.ashlar("volume", "create", "db", "--size", "4MiB")
    c.ashlar("snapshot", "create", "nightly", "--volume", "db")
    page.sign_in(Api(c))
    assert [group.get_attribute("aria-label") for group in page.all("//nav/*[@role='group']")] == [
        "Storage", "Attaching", "Hardware", "Administration"]
    assert page.driver.execute_script("const a = document.querySelector('aside');"
                                      "return a.scrollHeight <= a.clientHeight")
    for route in ("servers", "topology", "devices", "pools", "volumes", "snapshots", "backups", "classes", "clients",
                  "targets", "tenants", "replication", "what-if", "drills", "operations", "events", "access", "audit",
                  "dashboard", "disks"):
        page.driver.execute_script("location.hash = arguments[0]", route)
        page.find(f"//h1[.='{route.replace('disks', 'devices').replace('-', ' ').capitalize()}']")
    problems = []
    for title, text in (("Classes", "No classes. A class gives"), ("Tenants", "No tenants. A tenant has"),
                        ("Audit", "volume: db, name: nightly")):
        page.go(title)
        page.shows(text)
        assert not [raw for raw in ("0 of 0", "defs.", "volume: db, volume: db") if raw in page.text()]
        problems += page.inspect(title.lower(), VIEWS)
    page.shows("size: 4 MiB")
    page.resize(390)
    page.press("Menu")
    assert problems + page.inspect("menu", VIEWS[:1]) == []
