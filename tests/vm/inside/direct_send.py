# SPDX-License-Identifier: MIT
"""In the guest: which tasks send their own requests. Argument: the module."""
import pathlib
import subprocess
import unittest

import wire

TRACE = pathlib.Path(wire.TRACE)
CGROUPS = pathlib.Path("/run/cgroups")
READS = 20


class DirectSend(wire.Module):
    def setUp(self) -> None:
        super().setUp()
        self.map()
        wire.read(self.open(), 0)

    def sends_itself(self, *wrapper: str) -> bool:
        """Does dd send any of its reads? The worker takes those that find it awake."""
        (TRACE / "trace").write_text("")
        (TRACE / "events/ashlar/io_sent/enable").write_text("1")
        subprocess.run([*wrapper, "dd", f"if={wire.DEV}", "of=/dev/null", "bs=4k", f"count={READS}", "iflag=direct",
                        "status=none"], check=True, timeout=120)
        (TRACE / "events/ashlar/io_sent/enable").write_text("0")
        senders = [line.split()[0] for line in (TRACE / "trace").read_text().splitlines() if "io_sent:" in line]
        (TRACE / "trace").write_text("")
        self.assertGreaterEqual(len(senders), READS)
        return any(sender.startswith("dd-") for sender in senders)

    def test_priority(self) -> None:
        self.assertTrue(self.sends_itself())
        self.assertFalse(self.sends_itself("nice"))
        self.assertFalse(self.sends_itself("chrt", "--idle", "0"))

    def test_cgroups(self) -> None:
        CGROUPS.mkdir()
        wire.run("mount", "-t", "cgroup2", "none", str(CGROUPS))
        self.addCleanup(wire.run, "umount", str(CGROUPS))
        parent, child = CGROUPS / "parent", CGROUPS / "parent/child"
        child.mkdir(parents=True)
        for group in (CGROUPS, parent):
            (group / "cgroup.subtree_control").write_text("+cpu")
        enter = ("sh", "-c", f'echo $$ >{child}/cgroup.procs && exec "$@"', "sh")
        self.assertTrue(self.sends_itself(*enter))
        for setting, restricted, default in ((child / "cpu.max", "50000", "max"), (parent / "cpu.max", "50000", "max"),
                                             (parent / "cpu.weight", "99", "100"), (child / "cpu.idle", "1", "0")):
            setting.write_text(restricted)
            self.assertFalse(self.sends_itself(*enter), setting)
            setting.write_text(default)
        self.assertTrue(self.sends_itself(*enter))


if __name__ == "__main__":
    unittest.main(verbosity=2)
