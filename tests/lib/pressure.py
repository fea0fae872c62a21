# SPDX-License-Identifier: MIT
"""CPU and I/O pressure, which tell a starved test from a broken one."""
import pathlib
import re


def pressure_of(resource: str) -> str:
    try:
        text = pathlib.Path("/proc/pressure", resource).read_text()
    except OSError:
        return ""
    found = re.match(r"some avg10=(\d+)\S* avg60=(\d+)", text)
    return f"{found[1]}% over 10 s, {found[2]}% over 60 s" if found else ""


def machine_pressure() -> str:
    """The shares of the time in which a task waited for a CPU or for I/O. Empty if the kernel does not report them."""
    cpu = pressure_of("cpu")
    return f"CPU pressure {cpu}; I/O pressure {pressure_of('io')}" if cpu else ""
