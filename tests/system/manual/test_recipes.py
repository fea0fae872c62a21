# SPDX-License-Identifier: MIT
"""The manual's scripts, as written: the nightly backup with its restore, and the tutorial."""
import pathlib
import re
import subprocess

import pytest

from lib.env import BIN, ROOT
from lib.ports import claim_base

pytestmark = pytest.mark.full
MIB = 1 << 20


def scripts(page, section=""):
    text = pathlib.Path(ROOT, "docs", page).read_text(encoding="utf-8")
    if section:
        text = text.split(f"\n## {section}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S)


def test_the_tutorial(tmp_path):
    """With its own directory and ports."""
    ports, base = claim_base()
    script = "".join(scripts("installing/tutorial.md")).replace("/tmp/tour", f"{tmp_path}/tour")
    script = re.sub(r"(deploy/devcluster \w+)", rf"\1 --dir {tmp_path}/cluster", script)
    script = script.replace("devcluster up", f"devcluster up --bin {BIN} --base-port {base}")
    try:
        done = subprocess.run(["bash", "-euc", 'trap "jobs -p | xargs -r kill" EXIT\n' + script], cwd=ROOT,
                              capture_output=True, text=True, timeout=600, check=False)
    finally:
        subprocess.run([f"{ROOT}/deploy/devcluster", "down", "--dir", f"{tmp_path}/cluster"], timeout=120, check=False)
        ports.close()
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("Images are identical.") == 2
