# SPDX-License-Identifier: MIT
"""Unit tests that need every capability, which root has in a guest but may lack on the host."""
import os
import subprocess

from lib.env import BIN
from lib.vm.kmod import RUN


def test_daemons_lock_their_memory():
    done = subprocess.run([RUN, "--", os.path.join(BIN, "test_memory"), "privileged"], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, timeout=600)
    assert done.returncode == 0 and "[  PASSED  ] 1 test(s)" in done.stdout, done.stdout
