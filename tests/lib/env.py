# SPDX-License-Identifier: MIT
"""Where the source tree and the programs under test are, and how long tests may run."""
import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
BIN = os.environ.get("ASHLAR_BIN", os.path.join(ROOT, "build", "bin"))
DEVCLUSTER = os.path.join(ROOT, "deploy", "devcluster")
# Run for the full durations that the manual quotes.
LONG = os.environ.get("ASHLAR_TEST_LONG") == "1"
