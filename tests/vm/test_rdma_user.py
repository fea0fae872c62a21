# SPDX-License-Identifier: MIT
"""The user-space RDMA transport in Soft-RoCE guests. tests/vm/run also fails on kernel warnings."""
import pathlib
import shlex
import subprocess

import pytest

TOP = pathlib.Path(__file__).resolve().parents[2]
SCENARIO = ["/usr/bin/python3", "tests/vm/inside/rdma_user.py"]


def guest(*argv):
    result = subprocess.run([TOP / "tests/vm/run", "--timeout", "1200", *argv], cwd=TOP, capture_output=True, text=True,
                            check=False)
    print(result.stdout, result.stderr)
    assert result.returncode == 0
    return result.stdout


@pytest.fixture(scope="module")
def fio_engine():
    subprocess.run([TOP / "tests/bench/fio/build"], check=True, timeout=600)


@pytest.mark.full
def test_transport_and_misbehaving_peers():
    log = guest("--", "sh", "-ec", "/usr/bin/python3 tests/vm/inside/softroce.py; "
                "export LD_PRELOAD=$PWD/build/bin/libstrict_verbs.so; "
                "build/bin/test_rdma_backend 10.77.0.1; build/bin/test_rdma_target 10.77.0.1")
    for reason in ("envelope length differs", "without a credit", "key is invalid", "too many outstanding keys"):
        assert reason in log


@pytest.mark.full
@pytest.mark.parametrize("scenario", ["basic", "faults", "sealing", "small_limits", "two_links", "auto", "encryption",
                                      "trusted_fabric"])
def test_libashlar(fio_engine, scenario):
    guest("--", *SCENARIO, scenario)


@pytest.mark.full
def test_libashlar_and_servers_in_separate_guests(fio_engine):
    guest("--cpus", "1", "--peer", shlex.join([*SCENARIO, "server"]), "--", *SCENARIO, "client")
