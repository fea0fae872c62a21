# SPDX-License-Identifier: MIT
"""Runs the code blocks of the manual."""
import pathlib
import re
import subprocess

from lib.env import ROOT


def page_blocks(page, section, language="sh"):
    text = pathlib.Path(ROOT, "docs", page).read_text(encoding="utf-8")
    return re.findall(f"^```{language}\n(.*?)^```", text.split(f"\n## {section}\n")[1].split("\n## ")[0], re.M | re.S)


def shell(c, directory, *scripts):
    subprocess.run(["bash", "-eo", "pipefail", "-c", "\n".join(scripts)], env=c.env, cwd=directory, timeout=120,
                   check=True)
