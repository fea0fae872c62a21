# SPDX-License-Identifier: MIT
"""The kernel client's encryption, on the kernels of Debian 12 and 13."""
import os

import pytest

from lib.vm import kmod

TRIXIE = pytest.param("trixie", marks=pytest.mark.skipif(os.geteuid() != 0, reason="a chroot needs root"))


def run(kernel: str | None, script: str, *cases: str, options: tuple[str, ...] = ("--counted",)) -> None:
    """RDMA needs a counted clock on a busy host."""
    kmod.run((script, kmod.module(kernel), *cases), options=(*options, *(("--kernel", kernel) if kernel else ())))


@pytest.mark.full
def test_policy() -> None:
    run(None, "kmod_tls.py", "Policy")


@pytest.mark.kasan_only
def test_reconnects() -> None:
    """The part of test_policy that needs no counted clock."""
    run(None, "kmod_tls.py", "Policy.test_2_changes_under_load", "Policy.test_3_rekeying", options=())


@pytest.mark.long_only
@pytest.mark.parametrize("kernel", [TRIXIE])
def test_policy_on_debian_13(kernel: str) -> None:
    run(kernel, "kmod_tls.py", "Policy")


@pytest.mark.long_only
@pytest.mark.parametrize("kernel", [None, TRIXIE])
@pytest.mark.parametrize("case", ["Faults", "WithoutKtls"])
def test_faults(kernel: str | None, case: str) -> None:
    run(kernel, "kmod_tls.py", case)


@pytest.mark.long_only
@pytest.mark.parametrize("kernel", [None, TRIXIE])
def test_memory_pressure(kernel: str | None) -> None:
    run(kernel, "kmod_tls_pressure.py", options=("--counted", "--memory", "512M", "--disk", "1G", "--disk", "1G"))
