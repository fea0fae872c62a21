# SPDX-License-Identifier: MIT
"""Quick checks for other distributions. tests/compat/test_release.py runs the release itself."""
import os
import pathlib
import platform
import shutil
import subprocess
import sys

import pytest

from lib.env import BIN, ROOT

sys.path.insert(0, f"{ROOT}/deploy")
from release_parts import libraries  # noqa: E402

PROGRAMS = ["ashlar", *(f"ashlar-{name}" for name in ("mdm", "sds", "sdc", "sdt", "sdr", "gateway", "snmp"))]
debian12 = pytest.mark.skipif(platform.libc_ver()[1] != "2.36", reason="releases are built on Debian 12")


@debian12
def test_the_programs_need_only_glibc_2_34():
    assert [symbol for name in PROGRAMS for symbol in libraries.too_new(pathlib.Path(BIN, name))] == []


@debian12
def test_a_newer_symbol_stops_a_release(tmp_path):
    subprocess.run(["cc", "-xc", "-", "-o", tmp_path / "program"], text=True, check=True,
                   input="#include <stdlib.h>\nint main(void) { return (int)arc4random(); }")
    with pytest.raises(libraries.Refused, match="program needs arc4random@GLIBC_2.36"):
        libraries.bundle(tmp_path)


@pytest.mark.parametrize("cache, message", [(None, "not a build directory"),
                                            ("ASHLAR_SANITIZE:STRING=address", "is a test build"),
                                            ("ASHLAR_PROFILE:STRING=generate", "is instrumented"),
                                            ("ASHLAR_TEST_SWITCHES:BOOL=ON", "is a test build")])
def test_a_release_is_not_made_from_an_unfit_build(tmp_path, cache, message):
    if cache:
        (tmp_path / "CMakeCache.txt").write_text(f"{cache}\n")
    done = subprocess.run([f"{ROOT}/deploy/make-release", "--build", tmp_path], capture_output=True, text=True,
                          check=False)
    assert done.returncode == 1 and message in done.stderr


@pytest.mark.parametrize("option", [[], ["--rdma"]])
@pytest.mark.parametrize("system", ["ID=ubuntu\nID_LIKE=debian", 'ID="rocky"'])
def test_the_quick_start_stops_on_another_distribution(tmp_path, system, option):
    """The copy has no installer beside it, so any other outcome is a different error."""
    (tmp_path / "os-release").write_text(f'{system}\nPRETTY_NAME="Other 9"\n')
    shutil.copy(f"{ROOT}/quickstart", tmp_path)
    done = subprocess.run(["unshare", "--map-root-user", "--mount", "sh", "-ec",
                           'mount --bind os-release /etc/os-release; exec ./quickstart "$@"', "sh", *option],
                          cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1 and "not on Other 9" in done.stderr and "deploy/make-release" in done.stderr
    assert not done.stdout and sorted(os.listdir(tmp_path)) == ["os-release", "quickstart"]
