# SPDX-License-Identifier: MIT
"""The per-mapping probe setting, with Debian's udev, LVM and mdadm rules."""
import pytest

from test_kmod import kmod, run


@pytest.mark.full
def test_probing():
    run(("probing.py", kmod.module()))
