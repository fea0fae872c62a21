# SPDX-License-Identifier: MIT
"""The kernel client on Debian 13's kernel and on the newest in its backports."""
import os

import pytest

from lib.vm import guest, kmod


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="a chroot needs root")
@pytest.mark.parametrize("suite", guest.SUITES)
def test_tcp_and_rdma(suite):
    """RDMA needs a counted clock on a busy host. With two CPUs, QEMU 7.2 can also crash a recent kernel at boot."""
    kmod.run(("kmod_kernels.py", kmod.module(suite)), options=("--kernel", suite, "--counted"))


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="a chroot needs root")
@pytest.mark.parametrize("suite", guest.SUITES)
def test_mapping_cycles(suite):
    kmod.run(("mapping_cycles.py", kmod.module(suite)),
             options=("--kernel", suite, "--counted", "--append", "slab_nomerge"))
