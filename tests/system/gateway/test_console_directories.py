# SPDX-License-Identifier: MIT
"""Directories in the console, in Chromium."""
import contextlib

import pytest

from lib.access import PASSWORD, SECURE
from lib.browser import ENTER, Page, chromium
from lib.directory import BASE, BIND_DN, BIND_PASSWORD, Slapd, group_dn
from lib.gateway import Api

pytestmark = pytest.mark.full


def test_a_directory_is_added_tested_used_and_removed(make_cluster, tmp_path):
    cluster = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    with contextlib.closing(Slapd(tmp_path / "slapd")) as ldap, chromium() as driver:
        ldap.add_group("staff")
        ldap.add_user("alice", "staff")
        page = Page(driver)
        page.sign_in(Api(cluster))
        page.go("Access")
        page.do("Add directory", name="corp", urls=f"{ldap.url}, {ldap.plain_url}", bind_dn=BIND_DN, base_dn=BASE,
                ca_certificates=ldap.ca.read_text(), newPassword="a typo", timeout_seconds="30s")
        page.shows("Invalid credentials")
        page.do("Edit: corp", newPassword=BIND_PASSWORD)
        page.lacks("Invalid credentials")
        page.do("Add grant", group_dn=group_dn("staff"), role="Security")
        page.press("Test: corp")
        page.fill(user="alice" + ENTER)
        page.shows("grants Security")
        assert page.inspect("directory-test") == []
        page.confirm("Close")

        page.sign_in(Api(cluster), ("alice@corp", PASSWORD))
        page.go("Access")
        page.find("//button[@aria-label='Delete: alice@corp']")
        assert not page.all("//aside//button[.='Password'] | //button[@aria-label='Reset password: alice@corp']")
        page.shows(group_dn("staff"))
        assert page.inspect("directories") == []
        page.do(f"Revoke: {group_dn('staff')}")
        page.fill(username="alice@corp", password=PASSWORD + ENTER)
        page.shows("none of the user's groups has a grant")
        page.sign_in(Api(cluster))
        page.go("Access")
        page.do("Remove: corp")
        assert cluster.ashlar("directory", "list")["directories"] == []
