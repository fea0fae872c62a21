# SPDX-License-Identifier: MIT
"""The pytest side of ./run-tests: private networks, the order of tests, and what --resume and failure reports need."""
import collections
import json
import os
import sys
from collections.abc import Generator
from typing import Any

import pytest

from lib import namespace
from lib.measured import FILE, read_durations
from lib.pressure import machine_pressure


class RunnerPlugin:
    def __init__(self, config: pytest.Config) -> None:
        self.root = config.rootpath
        self.passed = set(json.loads(os.environ.get("ASHLAR_TEST_PASSED", "[]")))
        self.reads: dict[str, set[str]] = collections.defaultdict(set)  # pages and C sources, by test file
        self.file = ""
        sys.addaudithook(self.note_open)
        if os.environ.get("ASHLAR_TEST_ISOLATE") and hasattr(config, "workerinput") and namespace.is_possible():
            namespace.isolate()

    def relative(self, path: str | os.PathLike[str]) -> str:
        return os.path.relpath(os.path.realpath(path), self.root)

    def note_open(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open" and isinstance(arguments[0], (str, os.PathLike)):
            path = os.fsdecode(arguments[0])
            if path.endswith((".md", ".c")) or "docs/" in path:
                self.reads[self.file].add(self.relative(path))

    def pytest_collectstart(self, collector: pytest.Collector) -> None:
        if isinstance(collector, pytest.Module):
            self.file = self.relative(collector.path)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if self.relative(item.path) not in self.passed]
        if seconds := read_durations(self.root / FILE):
            self.put_longest_first(items, seconds)

    def put_longest_first(self, items: list[pytest.Item], seconds: dict[str, float]) -> None:
        """Tests that share a fixture stay together and in order. Tests without a measurement come last."""
        def batch(item: Any) -> object:
            scopes = {definitions[-1].scope for definitions in item._fixtureinfo.name2fixturedefs.values()}
            return item.path if scopes & {"module", "class"} or item.get_closest_marker("xdist_group") else item
        batches = collections.defaultdict(list)
        for item in items:
            batches[batch(item)].append(item)
        ordered = sorted(batches.values(), key=lambda tests: -sum(
            seconds.get(f"{self.relative(item.path)}::{item.name}", 0) for item in tests))
        items[:] = [item for tests in ordered for item in tests]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        for name in ("ASHLAR_TEST_PASSED", "ASHLAR_TEST_ISOLATE"):  # a test may start pytest itself
            os.environ.pop(name, None)
        self.file = self.relative(item.path)
        self.reads[self.file].update(page for marker in item.iter_markers("reads") for page in marker.args)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        """The JUnit report takes its properties from the teardown."""
        report = (yield).get_result()
        properties: list[tuple[str, object]] = []
        if report.failed and (pressure := machine_pressure()):
            report.sections.append(("load", pressure))
            properties.append(("pressure", pressure))
        if call.when == "teardown":
            properties += [("reads", page) for page in sorted(self.reads[self.relative(item.path)])]
        item.user_properties += properties
        report.user_properties += properties
