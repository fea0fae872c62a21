# SPDX-License-Identifier: MIT
"""The cluster's RoCE traffic class, in captures of every kind of RDMA connection."""
import pytest

from lib.vm import kmod


@pytest.mark.long_only
def test_all_rdma_data_packets_have_the_class() -> None:
    kmod.run(("traffic_class.py", kmod.module()))
