# SPDX-License-Identifier: MIT
import os
import pathlib
from collections.abc import Iterator

import pytest

from lib.helper import Sandbox


@pytest.fixture
def box(tmp_path: pathlib.Path) -> Iterator[Sandbox]:
    if os.geteuid() != 0:
        pytest.skip("the helper's sandbox needs root")
    sandbox = Sandbox(tmp_path)
    yield sandbox
    sandbox.close()
