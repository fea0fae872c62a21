# SPDX-License-Identifier: MIT
"""Where the host permits it, these tests have no network but loopback."""
import pytest

from lib import namespace
from lib.backups import fetch_restic


@pytest.fixture(autouse=True)
def isolated():
    fetch_restic()
    with namespace.loopback_only() as possible:
        yield possible
