# SPDX-License-Identifier: MIT
"""Fixtures: the CSI driver on a secure cluster."""
import contextlib

import pytest

from lib.cluster import DevCluster
from lib.csi.driver import SHAPE, Controller
from lib.csi.host import Host


@pytest.fixture(scope="module", name="csi")
def fixture_csi(tmp_path_factory):
    """A controller, shared by the tests of a file."""
    cluster = DevCluster(tmp_path_factory.mktemp("csi") / "cluster", *SHAPE, "--device-size", "16GiB", "--targets", "2")
    try:
        yield Controller(cluster)
    finally:
        cluster.down()


@pytest.fixture(scope="module")
def host(csi):
    with contextlib.closing(Host(csi, "host1")) as result:
        yield result


@pytest.fixture
def make_host(make_cluster):
    """Depends on make_cluster, so that hosts end before their clusters."""
    with contextlib.ExitStack() as stack:
        yield lambda *args: stack.enter_context(contextlib.closing(Host(*args)))
