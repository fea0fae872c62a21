# SPDX-License-Identifier: MIT
"""The markers by which the stages of ./run-tests select tests; setup.cfg describes them."""
import pytest

from lib.env import LONG
from lib.vm import checks


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    for item in items:
        long_only = item.get_closest_marker("long_only")
        if long_only or hasattr(item.module, "LONG"):
            item.add_marker(pytest.mark.long)
        if long_only and not LONG:
            item.add_marker(pytest.mark.skip(reason="takes minutes; set ASHLAR_TEST_LONG=1"))
        if item.get_closest_marker("kasan_only") and not checks.wanted():
            item.add_marker(pytest.mark.skip(reason="needs the kernel of tests/vm/checks"))
