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

    def test_dkms_skips_kernels_that_are_too_old(self):
        def builds(kernel):
            script = '. "$1"; [[ $2 =~ $BUILD_EXCLUSIVE_KERNEL ]]'
            conf = os.path.join(kmod.TOP, "deploy/dkms/dkms.conf.in")
            return subprocess.run(["bash", "-c", script, "bash", conf, kernel], check=False).returncode == 0

        for kernel in ("6.1.0-37-amd64", "6.10.11+bpo-amd64", "6.14.8-2-pve", "7.0.1", "5.14.0-570.el9.x86_64"):
            self.assertTrue(builds(kernel), kernel)
        for kernel in ("4.18.0-553.el8.x86_64", "5.14.21", "5.15.0-139-generic", "6.0.19"):
            self.assertFalse(builds(kernel), kernel)

    def test_the_kernels_style(self):
        p = subprocess.run([os.path.join(kmod.TOP, "sdc-kmod", "checkpatch")], capture_output=True, text=True,
                           timeout=1700, check=False)
        if p.returncode == 77:
            self.skipTest(p.stderr)
        self.assertEqual((p.returncode, p.stdout), (0, ""), p.stderr)


if __name__ == "__main__":
    unittest.main()
