# SPDX-License-Identifier: MIT
"""Remembers the stages that have passed on the present sources, for --resume."""
import dataclasses
import hashlib
import json
import subprocess
import threading

from results import Results

# The commit's tree, the uncommitted changes and the untracked files.
SOURCES = ("git rev-parse 'HEAD^{tree}' && git diff --binary HEAD && "
           "git ls-files -z --others --exclude-standard | xargs -0r sha256sum")


def fingerprint():
    """None outside a git checkout, where nothing is remembered."""
    done = subprocess.run(SOURCES, shell=True, capture_output=True, check=False)
    return None if done.returncode else hashlib.sha256(done.stdout).hexdigest()


class Passes:
    def __init__(self, path):
        self.path, self.sources, self.lock = path, fingerprint(), threading.Lock()
        try:
            self.stages = json.loads(path.read_text())[self.sources]
        except (OSError, ValueError, KeyError):
            self.stages = {}

    def find(self, name):
        """The stage's results and seconds, or None."""
        entry = self.stages.get(name)
        return entry and (Results(**entry["results"]), entry["seconds"])

    def add(self, name, results, seconds):
        if fingerprint() == self.sources:  # otherwise they were edited during the stage
            self.store(name, {"results": dataclasses.asdict(results), "seconds": seconds})

    def forget(self, name):
        self.store(name, None)

    def store(self, name, entry):
        with self.lock:
            self.stages[name] = entry
            if self.sources:
                self.path.write_text(json.dumps({self.sources: self.stages}))
