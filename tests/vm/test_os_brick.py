# SPDX-License-Identifier: MIT
"""OpenStack's os-brick attaches a volume through the gateway and the kernel client."""
import pytest

from lib.vm import kmod


@pytest.mark.full
def test_os_brick_attaches_a_volume():
    done = kmod.run_inside(("brick.py", kmod.module()), timeout=900)
    assert done.returncode == 0 and "\nOK" in done.stdout, done.stdout
