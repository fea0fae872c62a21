# SPDX-License-Identifier: MIT
"""The CSI driver against the types of its generated modules, which the linter does not see."""
import pathlib
import subprocess

import yaml

from lib.csi.driver import load, tree
from lib.env import ROOT


def test_mypy_accepts_the_driver():
    (tree() / "mypy.ini").write_text("[mypy]\nstrict = True\nignore_missing_imports = True\n"
                                     "[mypy-ashlar_csi_proto.*]\nignore_errors = True\n")
    done = subprocess.run(["/usr/bin/mypy", "--cache-dir=/dev/null", "ashlar_csi"], cwd=tree(), capture_output=True,
                          text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_chart_has_the_version_of_the_release():
    chart = yaml.safe_load(pathlib.Path(ROOT, "csi/chart/Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == load("ashlar_api").__version__
