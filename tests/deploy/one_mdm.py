# SPDX-License-Identifier: MIT
"""A system of one MDM on loopback, for tests of what only asks."""
import os
import socket
import subprocess
import tempfile

from lib.ports import free_ports
from lib.wait import wait_until

BIN = os.environ["ASHLAR_BIN"]


class OneMdm:
    """with OneMdm() as mdm: mdm.ashlar("pool", "list")"""

    def __enter__(self):
        self.dir = tempfile.TemporaryDirectory()
        port, raft = free_ports(2)
        self.address = f"127.0.0.1:{port}"
        self.proc = subprocess.Popen(
            [f"{BIN}/ashlar-mdm", "--name", "mdm1", "--listen", self.address, "--raft", f"127.0.0.1:{raft}",
             "--state-dir", self.dir.name, "--run-dir", self.dir.name, "--conf", os.devnull],
            stderr=subprocess.DEVNULL)
        try:
            wait_until("the MDM to listen", 20, lambda: self._listens(port))
            self.ashlar("system", "create", "--name", "test", "--mdm", f"mdm1={self.address}/127.0.0.1:{raft}")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.proc.terminate()
        try:
            self.proc.wait(30)
        except subprocess.TimeoutExpired:
            self.proc.kill()
            self.proc.wait()
        self.dir.cleanup()

    def _listens(self, port):
        assert self.proc.poll() is None, "ashlar-mdm has exited"
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", port)) == 0

    def ashlar(self, *argv):
        p = subprocess.run([f"{BIN}/ashlar", *argv], capture_output=True, text=True, timeout=120,
                           env={**os.environ, "ASHLAR_MDM": self.address})
        assert p.returncode == 0, f"ashlar {' '.join(argv)}: {p.stderr}"
        return p.stdout
