# SPDX-License-Identifier: MIT
"""The kernel client in guests, which run scripts of tests/vm/inside. tests/vm/checks runs some of them in a kernel that
checks itself."""
import os
import shutil
import subprocess
import sys

import pytest

sys.dont_write_bytecode = True

from lib.vm import checks, kmod
from lib.vm.kmod import run

CHECKS = checks.wanted()


@pytest.mark.full
def test_the_module_alone():
    """Its commands, data servers that lie, and the module and rules as DKMS and udev have them of an installation."""
    root = os.path.join(kmod.TOP, "build", "vm-root")  # the guest has another /tmp
    shutil.rmtree(root, ignore_errors=True)
    installed = [] if CHECKS else [("installed.py", *kmod.installed(root))]  # DKMS is for installed kernels
    run(("control.py", kmod.module()), ("wire.py", kmod.module()), ("direct_send.py", kmod.module()), *installed)
    shutil.rmtree(root, ignore_errors=True)


@pytest.mark.full
@pytest.mark.long
def test_volumes():
    run(("data.py", kmod.module()), ("semantics.py", kmod.module()), ("commits.py", kmod.module()))


@pytest.mark.full
@pytest.mark.long
def test_faults():
    run(("faults.py", kmod.module()))


@pytest.mark.full
def test_stalls():
    run(("stalls.py", kmod.module()))


def test_shared_connections_and_paths():
    run(("sharing.py", kmod.module()))


@pytest.mark.full
def test_growth_and_migration():
    run(("migration.py", kmod.module()))


@pytest.mark.full
def test_nearest_reads():
    run(("nearest.py", kmod.module(), "Nearest"))


@pytest.mark.full
def test_service_classes():
    run(("classes.py", kmod.module()), options=("--counted",))


@pytest.mark.full
def test_200_volumes():
    run(("hypervisor.py", kmod.module()))


@pytest.mark.full
def test_mapping_cycles():
    run(("mapping_cycles.py", kmod.module()), options=("--append", "slab_nomerge"))


@pytest.mark.kasan_only
def test_without_memory():
    run(("memory.py", kmod.module()), options=("--append", "kmemleak=on"))


@pytest.mark.kasan_only
def test_data():
    """The part of test_volumes that works on one CPU."""
    run(("data.py", kmod.module()))


@pytest.mark.long_only
def test_servers_and_client_on_one_host():
    """More dirty data than there is room."""
    run(("pressure.py", kmod.module()), options=("--memory", "512M", "--disk", "1G", "--disk", "1G"))


@pytest.mark.long_only
def test_servers_and_client_on_one_host_for_long(monkeypatch):
    """2 GiB of dirty data on a host with 1 GiB, and the kernel's own source."""
    tar = os.path.join(kmod.TOP, "build", "linux-source.tar")
    with open(tar, "wb") as f:
        subprocess.run(["xz", "-dc", "/usr/src/linux-source-6.1.tar.xz"], stdout=f, check=True, timeout=600)
    monkeypatch.setenv("ASHLAR_VM_DIRTY", "2.1")
    monkeypatch.setenv("ASHLAR_VM_TREE", tar)
    run(("pressure.py", kmod.module()), options=("--memory", "1G", "--disk", "6G", "--disk", "6G"))
    os.unlink(tar)


@pytest.mark.long_only
def test_limits_of_many_devices():
    """With a counted clock, so that the rates do not depend on the host. pytest -rP shows them."""
    run(("limits.py", kmod.module()), options=("--counted",))
