# SPDX-License-Identifier: MIT
"""Counts the instructions of test_cli_lists, whose path is the argument. They must grow linearly with the volumes."""
import sys

from lib.instructions import count_instructions

small, medium, large = (count_instructions([sys.argv[1], str(volumes)]) for volumes in (1000, 2000, 4000))
growth = (large - medium) / (medium - small)
print(f"instructions: {small}, {medium}, {large}; the second step costs {growth:.3f} times the first")
# Linear work gives 2 and quadratic work 4. Sorting adds a little.
assert growth < 2.02
