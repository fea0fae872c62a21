# SPDX-License-Identifier: MIT
"""Counts the instructions of test_cli_lists, whose path is the argument. They must grow linearly with the volumes."""
import re
import subprocess
import sys
import tempfile


def instructions(volumes):
    with tempfile.NamedTemporaryFile("r") as counts:
        subprocess.run(["valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={counts.name}",
                        sys.argv[1], str(volumes)], check=True)
        return int(re.findall(r"^summary: (\d+)", counts.read(), re.M)[0])


small, medium, large = map(instructions, (1000, 2000, 4000))
growth = (large - medium) / (medium - small)
print(f"instructions: {small}, {medium}, {large}; the second step costs {growth:.3f} times the first")
# Linear work gives 2 and quadratic work 4. Sorting adds a little.
assert growth < 2.02
