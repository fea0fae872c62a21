# SPDX-License-Identifier: MIT
"""Counts a program's instructions. Unlike CPU time, the count does not depend on the machine's load."""
import collections
import re
import subprocess
import tempfile


def cachegrind(argv, exit_codes=(0,), **options):
    """Returns its report and the program's output. Options are those of subprocess.run()."""
    with tempfile.NamedTemporaryFile("r") as counts:
        valgrind = ["valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={counts.name}"]
        done = subprocess.run([*valgrind, *argv], capture_output=True, text=True, **options)
        assert done.returncode in exit_codes, f"{' '.join(argv)}: exit code {done.returncode}: {done.stderr}"
        return counts.read(), done.stdout


def count_instructions(argv, exit_codes=(0,), **options):
    return int(re.findall(r"^summary: (\d+)", cachegrind(argv, exit_codes, **options)[0], re.M)[0])


def count_by_file(argv):
    """Returns the counts by source file, and the program's output."""
    report, output = cachegrind(argv)
    counts = collections.Counter()
    for block in report.split("\nfl=")[1:]:
        counts[block.partition("\n")[0]] += sum(map(int, re.findall(r"^\d+ (\d+)$", block, re.M)))
    return counts, output
