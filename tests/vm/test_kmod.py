# SPDX-License-Identifier: MIT
"""The kernel client in guests, which run scripts of tests/vm/inside. tests/vm/checks runs some of them in a kernel that
checks itself."""
import os
import shutil
import subprocess
import sys

import pytest

sys.dont_write_bytecode = True

from lib.env import LONG
from lib.vm import checks, kmod
from lib.vm.kmod import run

CHECKS = checks.wanted()


@pytest.mark.full
def test_the_module_alone():
    """Its commands, data servers that lie, and the module and rules as DKMS and udev have them of an installation."""
    root = os.path.join(kmod.TOP, "build", "vm-root")  # the guest has another /tmp
    shutil.rmtree(root, ignore_errors=True)
    installed = [] if CHECKS else [("installed.py", *kmod.installed(root))]  # DKMS is for installed kernels
    run(("control.py", kmod.module()), ("wire.py", kmod.module()), *installed)
    shutil.rmtree(root, ignore_errors=True)


@pytest.mark.full
def test_volumes():
    run(("data.py", kmod.module()), ("semantics.py", kmod.module()))


@pytest.mark.full
def test_faults():
    run(("faults.py", kmod.module()))


def test_shared_connections_and_paths():
    run(("sharing.py", kmod.module()))


@pytest.mark.full
def test_200_volumes():
    run(("hypervisor.py", kmod.module()))


@pytest.mark.skipif(not CHECKS, reason="only the kernel of tests/vm/checks can be told to run out of memory")
def test_without_memory():
    run(("memory.py", kmod.module()), options=("--append", "kmemleak=on"))


@pytest.mark.skipif(not CHECKS, reason="test_volumes has it, too")
def test_data():
    run(("data.py", kmod.module()))


@pytest.mark.skipif(not LONG, reason="takes minutes: ASHLAR_TEST_LONG=1")
def test_servers_and_client_on_one_host():
    """More dirty data than there is room."""
    run(("pressure.py", kmod.module()), options=("--memory", "512M", "--disk", "1G", "--disk", "1G"))


@pytest.mark.skipif(not LONG, reason="takes minutes: ASHLAR_TEST_LONG=1")
def test_servers_and_client_on_one_host_for_long(monkeypatch):
    """2 GiB of dirty data on a host with 1 GiB, and the kernel's own source."""
    tar = os.path.join(kmod.TOP, "build", "linux-source.tar")
    with open(tar, "wb") as f:
        subprocess.run(["xz", "-dc", "/usr/src/linux-source-6.1.tar.xz"], stdout=f, check=True, timeout=600)
    monkeypatch.setenv("ASHLAR_VM_DIRTY", "2.1")
    monkeypatch.setenv("ASHLAR_VM_TREE", tar)
    run(("pressure.py", kmod.module()), options=("--memory", "1G", "--disk", "6G", "--disk", "6G"))
    os.unlink(tar)


@pytest.mark.skipif(not LONG, reason="takes minutes: ASHLAR_TEST_LONG=1")
def test_limits_of_many_devices():
    run(("limits.py", kmod.module()))  # pytest -rP shows its figures
