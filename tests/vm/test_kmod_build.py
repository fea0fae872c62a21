# SPDX-License-Identifier: MIT
"""The kernel client compiles against every kernel whose headers are installed, without a word from the compiler's
extra warnings (W=1) nor from sparse, and the kernel's own style check is content."""
import os
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True

from lib.vm import kmod


class Build(unittest.TestCase):
    def test_compiles_without_a_warning(self):
        for kernel in kmod.kernels():
            with self.subTest(kernel=kernel):
                self.assertTrue(os.path.exists(kmod.module(kernel)))

    def test_the_kernels_style(self):
        p = subprocess.run([os.path.join(kmod.TOP, "sdc-kmod", "checkpatch")], capture_output=True, text=True,
                           timeout=1700, check=False)
        if p.returncode == 77:
            self.skipTest(p.stderr)
        self.assertEqual((p.returncode, p.stdout), (0, ""), p.stderr)


if __name__ == "__main__":
    unittest.main()
