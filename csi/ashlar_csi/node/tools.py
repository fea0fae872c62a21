# SPDX-License-Identifier: MIT
"""Runs the system's programs."""
import subprocess
from collections.abc import Container

from ..errors import Code, Failure

OUTPUT_CHARS_MAX = 800


def run(*argv: str, accept: Container[int] = (0,)) -> str:
    """Has no timeout: a long mkfs or fsck must outlast the call, whose retries are refused until it ends."""
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode not in accept:
        output = " ".join((done.stdout + done.stderr).split())[-OUTPUT_CHARS_MAX:]
        raise Failure(Code.INTERNAL, f"{argv[0]} failed with status {done.returncode}: {output}")
    return done.stdout
