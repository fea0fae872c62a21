# SPDX-License-Identifier: MIT
"""The console's sources against the native API. The browser tests check the requests themselves."""
import pathlib
import re

from lib.env import ROOT

SOURCES = pathlib.Path(ROOT, "gateway/console/src")


def test_one_function_makes_all_requests() -> None:
    found = [(path.name, match) for path in SOURCES.rglob("*.ts*") for match in re.findall(
        r"\bfetch\(\w*|XMLHttpRequest|WebSocket|EventSource|sendBeacon|[\"`]/(?:ashlar|api|rest)\b[\w/]*",
        path.read_text())]
    assert found == [("api.ts", '"/ashlar/v1/'), ("api.ts", "fetch(urlOf")]
