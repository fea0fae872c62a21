# SPDX-License-Identifier: MIT
"""A planted error fails the lint run in a new file and is ignored in a released one."""
import json
import pathlib
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
UNTYPED = "def double(x):\n    return 2 * x\n"
PLANTED = {
    "sds/bad.c": ("int f(void)\n{\n\tint *p = 0;\n\n\treturn *p;\n}\n", "core.NullDereference"),
    "tests/bad.h": ("#define TWICE(x) x * 2\n", "bugprone-macro-parentheses"),
    "sdc-kmod/bad.c": ("// SPDX-License-Identifier: GPL-2.0-only\nstatic int x = 0;\n", "INITIALISED_STATIC"),
    "tests/bad.py": ("import os\n", "F401"),
    "deploy/bad.py": (UNTYPED, "no-untyped-def"),
    "tests/bad": ("#!/bin/sh\nrm $1\n", "SC2086"),
}


class Checkout:
    def __init__(self, path):
        self.path = path
        for name in (".clang-tidy", "setup.cfg", ".gitignore"):
            shutil.copy(ROOT / name, path)
        self.write("build/compile_commands.json",
                   json.dumps([{"directory": str(path), "file": "sds/bad.c", "command": "cc -c sds/bad.c"}]))
        self.git("init")

    def git(self, *args):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *args],
                       cwd=self.path, check=True, capture_output=True)

    def write(self, name, text):
        (self.path / name).parent.mkdir(exist_ok=True)
        (self.path / name).write_text(text)

    def plant(self):
        for name, (text, _) in PLANTED.items():
            self.write(name, text)

    def commit(self, tag):
        self.git("add", ".")
        self.git("commit", "-m", tag)
        self.git("tag", tag)

    def lint(self):
        return subprocess.run([ROOT / "tests/lint/run", "--root", self.path, "--release", "release"],
                              capture_output=True, text=True, check=False)


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_every_linter_reports_its_planted_error(checkout):
    checkout.commit("release")
    checkout.plant()
    done = checkout.lint()
    assert done.returncode == 1
    assert [code for _, code in PLANTED.values() if code not in done.stdout] == [], done.stdout


def test_released_files_stay_exempt_after_a_move_and_a_rewrite(checkout):
    checkout.plant()
    checkout.commit("release")
    checkout.git("mv", "tests", "moved")
    checkout.commit("move")
    checkout.write("moved/bad.py", "import json, sys\n")
    checkout.commit("rewrite")
    assert checkout.lint().returncode == 0
    checkout.write("tests/bad.py", "import re\n")
    assert checkout.lint().returncode == 1


def test_a_file_that_passed_is_checked_again_when_its_header_changes(checkout):
    checkout.commit("release")
    checkout.write("sds/count.h", "#define COUNT 1\n")
    checkout.write("sds/bad.c", '#include "count.h"\nint f(int x)\n{\n\treturn x / COUNT;\n}\n')
    assert checkout.lint().returncode == 0
    checkout.write("sds/count.h", "#define COUNT 0\n")
    assert "core.DivideZero" in checkout.lint().stdout


def test_tests_need_no_annotations(checkout):
    checkout.commit("release")
    checkout.write("tests/fine.py", UNTYPED)
    assert checkout.lint().returncode == 0
