#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""When ashlar-wait stops waiting for a client. The unit's states are scripted; tests/vm/test_booted.py has systemd."""
import os
import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "deploy/systemd/wait-for-volumes"
SYSTEMCTL = r"""read -r attempt state result status <states || kill $(cat pid)
sed -i 1d states
printf '%s\n' Id=ashlar-nbd@v.service Job= InvocationID=$attempt ActiveState=$state Result=$result \
    ExecMainStatus=$status"""
STATES = {"starts": "activating success 0", "refused": "activating exit-code 1", "ready": "active success 0",
          "unanswered": "activating exit-code 3", "failed": "failed exit-code 2"}


class Waiting(unittest.TestCase):
    def ends_after(self, polls):
        """Each poll is the number of an attempt and its state. Returns the log."""
        with tempfile.TemporaryDirectory() as directory:
            states = pathlib.Path(directory, "states")
            states.write_text("".join(f"{n} {STATES[state]}\n" for n, state in map(str.split, polls.split(","))))
            for name, text in (("systemctl", SYSTEMCTL), ("sleep", "")):
                states.with_name(name).write_text(f"#!/bin/sh\n{text}\n")
                states.with_name(name).chmod(0o755)
            log = subprocess.check_output(["sh", "-c", 'echo $$ >pid; exec "$0"', SCRIPT], cwd=directory, text=True,
                                          env={"PATH": f"{directory}:{os.defpath}"})
            self.assertEqual(states.read_text(), "", log)
        return log

    def test_one_refusal_does_not_end_the_wait(self):
        self.assertNotIn("not waiting", self.ends_after("1 unanswered, 2 refused, 2 refused, 3 starts, 3 ready"))

    def test_a_second_refusal_does(self):
        self.assertIn("not waiting", self.ends_after("1 refused, 2 starts, 2 refused"))

    def test_an_outage_between_two_refusals_restarts_the_count(self):
        self.assertNotIn("not waiting", self.ends_after("1 refused, 2 unanswered, 3 refused, 4 ready"))

    def test_a_client_that_is_not_restarted_holds_up_nothing(self):
        self.ends_after("1 starts, 1 failed")


if __name__ == "__main__":
    unittest.main()
