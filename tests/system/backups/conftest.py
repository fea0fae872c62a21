# SPDX-License-Identifier: MIT
"""Where the host permits it, these tests have no network but loopback."""
import os

import pytest

from lib import namespace
from lib.backup_faults import Restic
from lib.backups import fetch_restic


@pytest.fixture(autouse=True)
def isolated():
    fetch_restic()
    with namespace.loopback_only() as possible:
        yield possible


@pytest.fixture
def restic(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    return Restic(tmp_path / "bin")
