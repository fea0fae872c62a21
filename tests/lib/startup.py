# SPDX-License-Identifier: MIT
"""For tests of daemon startup: a lone SDS, and the check of a refusal."""
import os
import signal
import subprocess

from lib.env import BIN
from lib.ports import free_ports, listens
from lib.wait import wait_until


def refused(argv, code, *words, env=None):
    """It ends at once with that code, and says all these words."""
    p = subprocess.run([f"{BIN}/{argv[0]}", *argv[1:]], env=dict(os.environ, **(env or {})), capture_output=True,
                       text=True, timeout=60)
    assert p.returncode == code, f"{argv}: exit {p.returncode}: {p.stderr}"
    for word in words:
        assert str(word) in p.stderr, f"{argv}: no {word!r} in: {p.stderr}"


class Sds:
    """An SDS that nobody admits."""

    def __init__(self, directory, name="sds"):
        self.state, self.run, self.port = str(directory / name), str(directory / "run"), free_ports(1)[0]
        self.argv = ["ashlar-sds", "--state-dir", self.state, "--run-dir", self.run,
                     "--listen", f"127.0.0.1:{self.port}", "--mdm", "127.0.0.1:1"]
        self.proc = None

    def start(self):
        self.proc = subprocess.Popen([f"{BIN}/{self.argv[0]}", *self.argv[1:]], stderr=subprocess.DEVNULL)
        wait_until("the SDS to listen", 20, self.listens)

    def listens(self):
        assert self.proc.poll() is None
        return listens(self.port)

    def with_(self, option, value):
        """Its command line with another value of one option."""
        at = self.argv.index(option) + 1
        return self.argv[:at] + [str(value)] + self.argv[at + 1:]

    def end(self):
        if self.proc and self.proc.poll() is None:
            self.proc.send_signal(signal.SIGTERM)
            assert self.proc.wait(60) == 0
