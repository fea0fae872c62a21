# SPDX-License-Identifier: MIT
"""CPU pressure, which tells a starved test from a broken one."""
import pathlib
import re


def cpu_pressure() -> str:
    """The share of the time in which a runnable task waited for a CPU. Empty if the kernel does not report it."""
    try:
        found = re.match(r"some avg10=(\d+)\S* avg60=(\d+)", pathlib.Path("/proc/pressure/cpu").read_text())
    except OSError:
        return ""
    return f"CPU pressure {found[1]}% over 10 s, {found[2]}% over 60 s" if found else ""
