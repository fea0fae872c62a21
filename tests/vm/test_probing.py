# SPDX-License-Identifier: MIT
"""The per-mapping probe setting, with Debian's udev, LVM and mdadm rules."""
import pytest

from lib.vm import kmod
from lib.vm.kmod import run


@pytest.mark.full
def test_probing():
    run(("probing.py", kmod.module()))
