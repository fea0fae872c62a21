# SPDX-License-Identifier: MIT
"""Counts a program's instructions. Unlike CPU time, the count does not depend on the machine's load."""
import re
import subprocess
import tempfile


def count_instructions(argv, exit_codes=(0,), **options):
    """Options are those of subprocess.run()."""
    with tempfile.NamedTemporaryFile("r") as counts:
        valgrind = ["valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={counts.name}"]
        done = subprocess.run([*valgrind, *argv], capture_output=True, text=True, **options)
        assert done.returncode in exit_codes, f"{' '.join(argv)}: exit code {done.returncode}: {done.stderr}"
        return int(re.findall(r"^summary: (\d+)", counts.read(), re.M)[0])
