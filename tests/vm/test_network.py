# SPDX-License-Identifier: MIT
"""The network code on Debian's kernel, whose io_uring is not the one of newer hosts."""
import os
import subprocess

import pytest

HERE = os.path.dirname(os.path.abspath(__file__))
BIN = os.path.join(HERE, os.pardir, os.pardir, "build", "bin")


@pytest.mark.full
def test_connections():
    p = subprocess.run([os.path.join(HERE, "run"), "--", os.path.normpath(os.path.join(BIN, "test_tcp_strangers"))],
                       capture_output=True, text=True, check=False, timeout=600)
    print(p.stdout, p.stderr)
    assert p.returncode == 0
