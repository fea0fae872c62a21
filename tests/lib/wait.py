# SPDX-License-Identifier: MIT
"""Waits with deadlines."""
import subprocess
import time


def poll(seconds, test, pause=0.02):
    """Returns the first true result of test(), or its last one after `seconds`.

    Most tests start a process, so a long wait polls less often, down to four times per second.
    """
    began = time.monotonic()
    while not (last := test()) and (waited := time.monotonic() - began) < seconds:
        time.sleep(max(pause, min(waited / 12, 0.25)))
    return last


def wait_until(what, seconds, test, pause=0.02, longest=180):
    """Returns the first true result of test(), or fails.

    `seconds` suits an idle machine. The deadline is five times that, but is not stretched beyond `longest`.
    """
    seconds = max(seconds, min(5 * seconds, longest))
    if not (last := poll(seconds, test, pause)):
        raise AssertionError(f"waited {seconds} s for {what}; last answer: {last!r}")
    return last


def wait_in_guest(what, seconds, test):
    """Under emulation, polling is expensive and everything is slow."""
    return wait_until(what, seconds, test, pause=0.05, longest=5 * seconds)


def goes_on(proc, seconds):
    """Lets the process run for that long, and fails as soon as it exits."""
    try:
        code = proc.wait(seconds)
    except subprocess.TimeoutExpired:
        return
    raise AssertionError(f"{proc.args[0]} ended with {code}: {proc.communicate()}")
