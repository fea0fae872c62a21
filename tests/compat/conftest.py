# SPDX-License-Identifier: MIT
import pathlib

import pytest
from mixed import TOP, MixedCluster, run


@pytest.fixture(scope="session")
def release():
    """The directory of the last release's build."""
    return pathlib.Path(run(TOP / "tests" / "compat" / "build-release", timeout=1800).strip())


@pytest.fixture
def cluster(release, tmp_path):
    c = MixedCluster(release, tmp_path)
    yield c
    c.down()
