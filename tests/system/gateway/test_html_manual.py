# SPDX-License-Identifier: MIT
"""The HTML manual: its rendering, the gateway that serves it, its search, and the links to remedies."""
import contextlib
import http.client
import json
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml

from lib.alert_rules import RULES
from lib.browser import BUILD, ENTER, Page, chromium, foreign_requests
from lib.env import ROOT
from lib.gateway import SMALL, Api, second_gateway
from lib.wait import wait_until

pytestmark = pytest.mark.reads("docs", "gateway/manual")

TOP = pathlib.Path(ROOT)
CODES = "/manual/reference/codes.html"
SAMPLE = """# I/O `path` - A

## I/O path - A

Steps:
1. One
   - nested

   ```sh
   # comment
   ```
2. [Two](#io-path---a-1), [three](../../README.md)

| Left | Right |
| --- | ---: |
| `a\\|b` | 1 |
"""


@pytest.fixture(name="share", scope="module")
def fixture_share(tmp_path_factory):
    """A directory with the manual in it."""
    prefix = tmp_path_factory.mktemp("session-manual")
    subprocess.run([TOP / "gateway/manual/build", prefix], check=True)
    return prefix / "share/ashlar"


def exists(share, url):
    path, _, anchor = url.partition("#")
    page = share / re.sub("/$", "/index.html", path[1:])
    return page.is_file() and (not anchor or f' id="{anchor}"' in page.read_text())


def get(url, path):
    """Without a login, and with the path as it is written."""
    with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=60)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.headers, response.read()


def test_every_code_rule_and_console_link_has_a_target(share):
    sources = [*TOP.glob("mdm/core/**/*.c"), TOP / "cli/ops/status.c"]
    codes = {code for path in sources for code in re.findall(r'"([A-Z]+(?:_[A-Z]+)+)"', path.read_text())}
    urls = [url for path in TOP.glob("gateway/console/src/**/*.tsx")
            for url in re.findall(r'"(/manual/[^"]*)"', path.read_text())]
    assert "SDS_DOWN" in codes and "/manual/" in urls
    urls += [f"{CODES}#{code}" for code in codes]
    for rule in yaml.safe_load(RULES.read_text())["groups"][0]["rules"]:
        url = rule["annotations"]["runbook_url"].partition("{{ end }}")[2]
        if url == CODES + "#{{ $labels.code }}":
            assert "ashlar_system_health_reasons" in rule["expr"]
        else:
            urls.append(url)
    assert [url for url in urls if not exists(share, url)] == []
    assert not exists(share, f"{CODES}#DISK_EATEN")
    assert ' id="SDS_DOWN"' not in (share / CODES[1:]).read_text().split(' id="events"')[1]


def test_moved_pages_redirect(share):
    redirects = {page.stem: found[1] for page in (share / "manual").glob("*.html")
                 if (found := re.search(r'http-equiv="refresh" content="0; url=([^"]*)"', page.read_text()))}
    assert len(redirects) == 16 and redirects["vhost"] == "attaching/vhost.html"
    assert [url for url in redirects.values() if not exists(share, f"/manual/{url}")] == []


def test_the_gateway_serves_the_manual_and_alerts_lead_to_it(make_cluster, share, tmp_path):
    c = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    _, url = second_gateway(c, "--console-dir", f"{tmp_path}/console/")
    status, _, body = get(url, "/manual/")
    assert status == 404 and b"The manual is not installed" in body

    manual = shutil.copytree(share / "manual", tmp_path / "manual")
    for file in manual.rglob("*.*"):
        status, _, body = get(url, f"/manual/{file.relative_to(manual)}")
        assert status == 200 and body == file.read_bytes(), file
    assert get(url, "/manual/")[2] == (manual / "index.html").read_bytes()
    status, headers, _ = get(url, "/manual")
    assert (status, headers["Location"]) == (302, "/manual/")
    (tmp_path / "outside.txt").touch()
    (manual / ".hidden.txt").touch()
    for path in ("../outside.txt", "%2e%2e%2foutside.txt", "search/../../outside.txt", f"{tmp_path}/outside.txt",
                 ".hidden.txt", "failures", "failures/", "absent.html", "a/" * 2100 + "a.html"):
        assert get(url, f"/manual/{path}")[0] == 404, path

    api = Api(c)
    c.control("kill", "sds2")
    wait_until("the alert", 60, lambda: f"{CODES}#SDS_DOWN" in [
        alert["remedy_url"] for alert in api.get("/ashlar/v1/alerts")["items"]])


@pytest.mark.ci
def test_pages_render_as_on_github_and_broken_links_stop_the_build(tmp_path):
    for folder in ("gateway/manual", "gateway/console/public", "deploy/packages"):
        shutil.copytree(TOP / folder, tmp_path / folder)
    (tmp_path / "docs/a").mkdir(parents=True)
    for name in ("README.md", "CONTRIBUTING.md", "SECURITY.md"):
        (tmp_path / name).write_text("# Title\n")
    (tmp_path / "docs/README.md").write_text("# Index\n\n## Chapter\n\n[Page](a/b.md)\n")
    (tmp_path / "docs/a/b.md").write_text(SAMPLE + "\n[a](c.md) [b](#comment) ![c](https://example.org/c.png)\n")
    done = subprocess.run([tmp_path / "gateway/manual/build"], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert re.findall(r"a/b.html:\s+(\S+)", done.stderr) == ["c.md", "#comment", "https://example.org/c.png"]
    html = (tmp_path / "build/share/ashlar/manual/a/b.html").read_text().replace("\n", "")
    for part in ('<h1 id="io-path---a">', '<h2 id="io-path---a-1">', "<ol><li><p>One</p><ul><li>nested</li></ul><pre",
                 "# comment</code></pre></li><li>", '<a href="../project/overview.html">three',
                 '<td><code>a|b</code></td><td class="right">1</td>'):
        assert part in html


@pytest.mark.ci
def test_prometheus_fills_in_the_gateway(tmp_path):
    def case(samples, name, labels, summary, anchor):
        return {"interval": "1m",
                "input_series": [{"series": f'{series}job="ashlar",instance="gw:443"}}', "values": f"{value}+0x20"}
                                 for series, value in samples.items()],
                "alert_rule_test": [{"alertname": name, "eval_time": "20m", "exp_alerts": [{
                    "exp_labels": {"job": "ashlar"} | labels,
                    "exp_annotations": {"summary": summary, "runbook_url": f"https://gw:443{CODES}#{anchor}"}}]}]}
    (tmp_path / "test.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": [
        case({"up{": 0}, "AshlarGatewayDown", {"severity": "critical"},
             "No gateway answers, or the MDM quorum is lost", "AshlarGatewayDown"),
        case({"ashlar_system_health{": 0, 'ashlar_system_health_reasons{code="BACKUP_FAILED",': 1},
             "AshlarBackupsNeedAttention", {"severity": "warning", "code": "BACKUP_FAILED"},
             "Backups report BACKUP_FAILED; see ashlar status", "BACKUP_FAILED")]}))
    subprocess.run(["promtool", "test", "rules", tmp_path / "test.yml"], check=True)


@pytest.mark.full
def test_from_an_alert_to_its_remedy_and_the_search_without_an_mdm(make_cluster, share):
    c = make_cluster(*SMALL, "--mdm", "1", "--secure", "--gateway")
    (share / "console").symlink_to(BUILD / "share/ashlar/console")
    _, url = second_gateway(c, "--console-dir", f"{share}/console")
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c, url))
        c.control("kill", "sds2")
        page.shows("In the manual: SDS_DOWN", 30)
        assert page.inspect("remedies") == []
        remedy = page.find("//a[.='SDS_DOWN']").get_attribute("href")
        c.control("kill", "mdm1")
        driver.get(remedy)
        assert "systemctl status" in driver.execute_script(
            "return document.querySelector(':target').closest('tr').innerText")
        page.resize(390)
        assert driver.execute_script("""return [...document.querySelectorAll('td')]
            .filter((cell) => cell.getBoundingClientRect().right > innerWidth).length""") == 0
        page.screenshot(BUILD / "screenshots/manual-codes-390-light.png", 390)
        page.resize(1280)

        page.fill(q="replace disk" + ENTER)
        page.shows("Results for", 60)
        for query, target in (("POOL_FULL", "codes.html#POOL_FULL"), ("noisy guest", "noisy-guests.html"),
                              ("glossa", "glossary.html"), ("server: --died (", "a-server-died.html"),
                              ("replacing a disk", "replace-a-disk.html")):
            page.fill(q=query)
            page.shows(f"Results for “{query}”")
            assert target in page.find("//article//a").get_attribute("href")
        views = ((390, "light"), (1280, "light"))
        assert page.inspect("manual-search", views) == []
        page.find("//article//a").click()
        page.find("//h1[.='Replace a disk']")
        assert page.inspect("manual-page", views) == []
        assert [entry for entry in driver.get_log("browser") if "/manual/" in entry["message"]] == []
        assert all(request.startswith(f"{url}/manual/") for request in foreign_requests(driver))
