# SPDX-License-Identifier: MIT
"""Remembers what has passed, and on which inputs, for --resume.

Pages and the files of system tests are leaves: they are an input only to the tests that read them. Every other file is
a source, and an input to every stage.
"""
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import subprocess
import threading

from results import Results, Unit

PAGE = re.compile(r"docs/.*|.*\.md")
TEST_FILE = re.compile(r"tests/(system|soak)/(.*/)?test_[^/]*\.py")


@dataclasses.dataclass
class Inputs:
    sources: str  # one hash, which includes the names of the pages
    leaves: dict[str, str]  # hashes by path


@dataclasses.dataclass
class Pass:
    inputs: Inputs
    units: dict[str, Unit]
    seconds: float


def digest(path: str) -> str:
    if os.path.islink(path):
        return os.readlink(path)
    return f"{hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()[:24]}{'x' * os.access(path, os.X_OK)}"


def present_inputs() -> Inputs | None:
    """Includes uncommitted and untracked files. None outside a git checkout, where nothing is remembered."""
    done = subprocess.run("git ls-files -z --cached --others --exclude-standard", shell=True, capture_output=True)
    if done.returncode:
        return None
    sources, leaves = [], {}
    for path in sorted(set(os.fsdecode(done.stdout).split("\0"))):
        try:
            value = digest(path)
        except OSError:
            continue  # deleted
        if PAGE.fullmatch(path) or TEST_FILE.fullmatch(path):
            leaves[path], value = value, ""
        if not TEST_FILE.fullmatch(path):
            sources.append((path, value))
    return Inputs(hashlib.sha256(json.dumps(sources).encode()).hexdigest(), leaves)


class Passes:
    def __init__(self, path: pathlib.Path) -> None:
        self.path, self.inputs, self.lock = path, present_inputs(), threading.Lock()
        try:
            self.stages = json.loads(path.read_text())["stages"]
        except (OSError, ValueError, KeyError):
            self.stages = {}

    def find(self, name: str) -> Pass | None:
        """The stage's last pass, if that was on the present sources."""
        entry = self.stages.get(name)
        if not entry or not self.inputs or entry["inputs"]["sources"] != self.inputs.sources:
            return None
        units = {key: Unit(Results(**unit["results"]), unit["reads"]) for key, unit in entry["units"].items()}
        return Pass(Inputs(**entry["inputs"]), units, entry["seconds"])

    def changed_since(self, earlier: Pass) -> set[str]:
        """The leaves that were edited, added or deleted."""
        assert self.inputs
        return {path for path, _ in earlier.inputs.leaves.items() ^ self.inputs.leaves.items()}

    def add(self, name: str, units: dict[str, Unit], seconds: float) -> None:
        now = present_inputs()
        if not self.inputs or not now or now.sources != self.inputs.sources:
            return
        # A leaf that was edited during the run counts as changed, even if the edit is undone later.
        leaves = {path: value if now.leaves.get(path) == value else "" for path, value in self.inputs.leaves.items()}
        self.store(name, dataclasses.asdict(Pass(Inputs(now.sources, leaves), units, seconds)))

    def forget(self, name: str) -> None:
        self.store(name, None)

    def store(self, name: str, entry: object) -> None:
        with self.lock:
            self.stages[name] = entry
            if self.inputs:
                self.path.write_text(json.dumps({"stages": self.stages}))
