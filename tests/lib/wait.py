# SPDX-License-Identifier: MIT
"""Waits with deadlines."""
import subprocess
import time


def wait_until(what, seconds, test):
    """Polls test() and returns its first true result.

    `seconds` suits an idle machine. The deadline is five times that, but is not stretched beyond three minutes.
    """
    seconds = max(seconds, min(5 * seconds, 180))
    end = time.monotonic() + seconds
    while not (last := test()):
        left = end - time.monotonic()
        if left <= 0:
            raise AssertionError(f"waited {seconds} s for {what}; last answer: {last!r}")
        time.sleep(min(0.02, left))
    return last


def goes_on(proc, seconds):
    """Lets the process run for that long, and fails as soon as it exits."""
    try:
        code = proc.wait(seconds)
    except subprocess.TimeoutExpired:
        return
    raise AssertionError(f"{proc.args[0]} ended with {code}: {proc.communicate()}")
