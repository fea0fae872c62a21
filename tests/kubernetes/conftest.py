# SPDX-License-Identifier: MIT
"""Fixtures: the chart, installed in a real Kubernetes. docs/internals/testing.md lists the environment variables."""
import os
import pathlib
import shutil
import subprocess

import pytest

from installation import running_site
from lib.env import ROOT

PACKAGES = ("kubernetes-server=1.34", "kubernetes-client=1.34", "etcd", "kubernetes-helm")


@pytest.fixture(scope="session", name="programs")
def fixture_programs():
    if given := os.environ.get("ASHLAR_KUBERNETES"):
        return pathlib.Path(given)
    prefix = pathlib.Path(ROOT, "build/kubernetes")
    if not (prefix / "bin/kubelet").exists():
        if not shutil.which("micromamba"):
            pytest.skip("needs micromamba, or ASHLAR_KUBERNETES")
        subprocess.run(["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", *PACKAGES], check=True)
    return prefix / "bin"


@pytest.fixture(scope="module")
def site(programs, tmp_path_factory):
    with running_site(programs, tmp_path_factory.mktemp("k8s")) as result:
        yield result
