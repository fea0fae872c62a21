# SPDX-License-Identifier: MIT
"""deploy/packages/install, with a package database of its own and an apt-get that only records its calls."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "packages" / "install"
NODEJS = """Package: nodejs
Status: install ok installed
Architecture: all
Version: 20.0
Maintainer: nobody
Description: test
"""


@unittest.skipUnless(shutil.which("dpkg-query"), "needs dpkg")
class Install(unittest.TestCase):
    def installed(self, status: str) -> list[str]:
        with tempfile.TemporaryDirectory() as name:
            here = pathlib.Path(name)
            shutil.copy(SCRIPT, here)
            for file, text in {"console.list": "nodejs\nnpm\n", "minimum-versions": "", "status": status, "calls": "",
                               "apt-get": f'#!/bin/sh\necho "$@" >>"{here}/calls"\n',
                               "sudo": '#!/bin/sh\nexec "$@"\n'}.items():
                (here / file).write_text(text)
                (here / file).chmod(0o755)
            env = os.environ | {"DPKG_ADMINDIR": name, "PATH": f"{name}:{os.environ['PATH']}"}
            subprocess.run([here / "install", "console"], env=env, check=True, capture_output=True)
            return (here / "calls").read_text().partition("--no-install-recommends")[2].split()

    def test_a_missing_package_is_installed(self) -> None:
        self.assertEqual(self.installed(NODEJS), ["npm"])

    def test_a_package_that_another_provides_is_not(self) -> None:
        self.assertEqual(self.installed(NODEJS + "Provides: npm\nConflicts: npm\n"), [])
        self.assertEqual(self.installed(NODEJS + "Provides: nodejs-doc, npm (= 10.0)\n"), [])

    def test_a_test_server_is_neither_started_nor_enabled(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            here = pathlib.Path(name)
            (here / "usr/sbin").mkdir(parents=True)
            shutil.copy(SCRIPT, here)
            start = 'for unit in slapd.service other; do usr/sbin/policy-rc.d $unit start; echo $unit $?; done >calls'
            for file, text in {"test.list": "slapd", "minimum-versions": "", "status": NODEJS,
                               "apt-get": f"#!/bin/sh\n{start}\n", "update-rc.d": '#!/bin/sh\necho "$@" >>calls\n',
                               "sudo": '#!/bin/sh\nexec "$@"\n'}.items():
                (here / file).write_text(text)
                (here / file).chmod(0o755)
            env = os.environ | {"DPKG_ADMINDIR": name, "DPKG_ROOT": name, "PATH": f"{name}:{os.environ['PATH']}"}
            subprocess.run([here / "install", "test"], env=env, cwd=name, check=True, capture_output=True)
            self.assertEqual((here / "calls").read_text(), "slapd.service 101\nother 0\nslapd disable\n")
            self.assertEqual(list((here / "usr/sbin").iterdir()), [])


if __name__ == "__main__":
    unittest.main()
