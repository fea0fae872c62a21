# SPDX-License-Identifier: MIT
"""A small cluster for each module, which every test leaves without volumes."""
import pytest

from lib.cluster import DevCluster
from lib.images import SMALL


@pytest.fixture(scope="module", name="small")
def fixture_small(tmp_path_factory):
    cluster = DevCluster(tmp_path_factory.mktemp("imports") / "c", "--mdm", "1", *SMALL)
    yield cluster
    cluster.down()


@pytest.fixture
def c(small):
    yield small
    while names := small.ashlar("volume", "list", "--names")["volumes"]:
        small.ashlar("volume", "delete", names[0], "--mode", "whole-vtree", "--force", "--purge")
