# SPDX-License-Identifier: MIT
"""Updates the committed durations, by which pytest starts the longest tests first."""
import os
import pathlib
import re

import results
from lib.measured import FILE, read_durations  # noqa: F401

LEAST_S = 5.0
HEADER = f"""# SPDX-License-Identifier: MIT
# Seconds of the tests that take {LEAST_S:.0f} or more. Written by `./run-tests --record-durations`.
"""


def record(logs: pathlib.Path, path: pathlib.Path) -> int:
    """Tests that did not pass in the last runs keep their figures. Returns the number of tests in the file."""
    seconds = read_durations(path)
    for report in sorted(logs.glob("*.xml"), key=os.path.getmtime):
        if re.search("asan|tsan|-long", report.name):  # these stages repeat tests at another speed
            continue
        for case in results.cases(report):
            if results.of_case(case, {}).passed:
                name = re.sub(r"@\w+$", "", case.get("name"))  # xdist appends the group
                seconds[f"{results.unit_of(case)}::{name}"] = float(case.get("time") or 0)
    rows = [f"{value:6.1f} {test}\n" for test, value in sorted(seconds.items())
            if value >= LEAST_S and os.path.isfile(test.partition("::")[0])]
    path.write_text(HEADER + "".join(rows))
    return len(rows)
