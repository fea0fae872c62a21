# SPDX-License-Identifier: MIT
"""Runs the programs that a release is made with."""
import os
import pathlib
import subprocess

TOP = pathlib.Path(__file__).resolve().parents[2]


class Refused(Exception):
    """The release cannot be built; the message says why."""


def run(*argv: str | pathlib.Path, cwd: pathlib.Path | None = None, **env: str) -> str:
    done = subprocess.run(argv, cwd=cwd, env=os.environ | {"LC_ALL": "C"} | env, capture_output=True, text=True,
                          check=False)
    if done.returncode:
        raise Refused(f"{' '.join(map(str, argv))} failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout
