# SPDX-License-Identifier: MIT
"""The measured durations of tests, which `./run-tests --record-durations` writes."""
import pathlib

FILE = pathlib.Path("tests/durations.txt")


def read_durations(path: pathlib.Path) -> dict[str, float]:
    """Seconds by FILE::TEST."""
    lines = path.read_text().splitlines() if path.exists() else []
    return {test: float(seconds) for seconds, test in (line.split(None, 1) for line in lines if line[:1] not in "#")}
