# SPDX-License-Identifier: MIT
"""The reference page has everything that the OpenAPI document has, and needs only the gateway."""
import html.parser

import pytest
import requests

from lib.cluster import DevCluster
from lib.gateway import SMALL
from lib.native_api import PREFIX


class Page(html.parser.HTMLParser):
    """The elements' tags and attributes, and for each id the text up to the next one."""

    def __init__(self, text):
        super().__init__()
        self.elements, self.sections, self.section = [], {}, []
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        attrs = dict(attrs)
        self.elements.append((tag, attrs))
        if "id" in attrs:
            assert attrs["id"] not in self.sections
            self.section = self.sections[attrs["id"]] = []

    def handle_data(self, data):
        self.section.append(data)


@pytest.fixture(scope="module")
def get(tmp_path_factory):
    cluster = DevCluster(tmp_path_factory.mktemp("reference") / "cluster", *SMALL, "--gateway")
    with requests.Session() as session:
        session.trust_env = False
        session.verify = cluster.env.get("ASHLAR_GATEWAY_CA", True)
        yield lambda path: session.get(cluster.env["ASHLAR_GATEWAY"] + path, timeout=60)
    cluster.down()


def test_the_page_describes_every_operation_and_attribute(get):
    document, sections = get(f"{PREFIX}/openapi.json").json(), Page(get(f"{PREFIX}/reference").text).sections
    schemas = document["components"]["schemas"]
    for path, item in document["paths"].items():
        for method, operation in item.items():
            texts = sections[operation["operationId"]]
            assert {method.upper(), path, operation["summary"]} <= set(texts)
            assert {p["name"] for p in operation["parameters"] if p.get("in") == "query"} <= set(texts)
            if "requestBody" in operation:
                name = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].split("/")[-1]
                sections[name] = texts
    for name, schema in schemas.items():
        for member, described in schema["properties"].items():
            assert {member, described.get("description", member)} <= set(sections[name]), name


def test_a_problem_links_to_its_code(get):
    problem = get(f"{PREFIX}/pools").json()
    path, anchor = problem["type"].split("#")
    sections = Page(get(path).text).sections
    assert problem["title"] in sections[anchor]
    assert set(get(f"{PREFIX}/openapi.json").json()["components"]["schemas"]["Problem"]["x-codes"]) < set(sections)


def test_the_page_obeys_its_security_policy_and_has_no_dead_link(get):
    response = get(f"{PREFIX}/reference")
    assert response.headers["Content-Security-Policy"].startswith("default-src 'self';")
    page = Page(response.text)
    assert not [tag for tag, attrs in page.elements if tag in ("script", "style") or {"style", "src"} & set(attrs)]
    links = {attrs["href"] for _, attrs in page.elements if "href" in attrs}
    files = {link for link in links if not link.startswith("#")}
    assert {link[1:] for link in links - files} <= set(page.sections)
    assert {link: get(link).headers["Content-Type"] for link in files} == {
        f"{PREFIX}/reference.css": "text/css; charset=utf-8", f"{PREFIX}/openapi.json": "application/json"}
