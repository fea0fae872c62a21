#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Ansible module: reports, without changing anything, a host's preflight problems and the state of its daemons."""
import ctypes
import os
import platform
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule

PORTS = {"mdm": (6611, 9011), "sds": (7072,)}
SYS_IO_URING_SETUP = 425
DEVICE_MIN_BYTES = 256 << 20


def platform_problems(roles: list[str]) -> Iterator[str]:
    release = platform.freedesktop_os_release()
    if (release["ID"], release.get("VERSION_ID")) not in (("debian", "12"), ("debian", "13")):
        yield f"{release['PRETTY_NAME']} is not Debian 12 or 13"
    if not os.path.isdir("/run/systemd/system"):
        yield "systemd is not running"
    if [int(part) for part in re.findall(r"\d+", platform.release())[:2]] < [5, 19]:
        yield f"Linux {platform.release()} is older than 5.19"
    if {"sds", "nbd", "sdt"} & set(roles):
        ring = ctypes.CDLL(None).syscall(SYS_IO_URING_SETUP, 1, ctypes.create_string_buffer(120))
        if ring < 0:
            yield "io_uring is unavailable; check the sysctl kernel.io_uring_disabled"
        else:
            os.close(ring)


def port_problems(address: str, port: int) -> Iterator[str]:
    try:
        socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET).close()
    except OSError as error:
        yield f"cannot listen on {address} port {port}: {os.strerror(error.errno or 0)}"


def device_problems(module: Any, path: str) -> Iterator[str]:
    try:
        with open(path, "rb") as device:
            if device.seek(0, os.SEEK_END) < DEVICE_MIN_BYTES:
                yield f"{path} is smaller than 256 MiB"
    except OSError as error:
        yield f"{path}: {error.strerror}"
        return
    content = module.run_command(["/sbin/blkid", "--probe", "-o", "value", "-s", "TYPE", "-s", "PTTYPE", path])[1]
    if content:
        yield f"{path} contains {', '.join(content.split())}; if it is the right disk, clear it with wipefs"


def device_aliases(path: str) -> list[str]:
    """An SDS may report a disk under any of its names."""
    target = Path(path).resolve()
    return [str(target), *(str(link) for link in Path("/dev/disk").glob("*/*") if link.resolve() == target)]


def installed_packages(module: Any) -> list[str]:
    text = module.run_command(["dpkg-query", "-Wf", "${Package} ${db:Status-Status}\n", "ashlar-*", "libashlar*"])[1]
    return re.findall(r"^(\S+) installed$", text, re.M)


def is_unmanaged(settings: Path) -> bool:
    text = settings.read_text() if settings.exists() else ""
    return not text.startswith("# Managed by Ansible") and re.search(r"^\s*\w+=", text, re.M) is not None


def is_outdated(pid: int, settings: str) -> bool:
    """Looks at the process itself, so that an interrupted upgrade resumes. MDM addresses are learned online."""
    wanted = {line for line in settings.replace('"', "").splitlines() if not line.startswith("ASHLAR_MDM=")}
    try:
        return (os.readlink(f"/proc/{pid}/exe").endswith(" (deleted)")
                or not wanted <= set(Path(f"/proc/{pid}/environ").read_text().split("\0")))
    except (FileNotFoundError, ProcessLookupError):
        return False


def main() -> None:
    module = AnsibleModule({"node": {"type": "dict", "required": True}, "address": {"type": "str"},
                            "adopt": {"type": "bool", "default": False}}, supports_check_mode=True)
    node = module.params["node"]
    problems = list(platform_problems(node["roles"]))
    problems += [problem for path in node["devices"] for problem in device_problems(module, path)]
    states: dict[str, list[str]] = {"initialized": [], "enrolled": [], "outdated": []}
    for service in node["services"]:
        role, directory = service["role"], Path(service["state_dir"])
        pid = int(module.run_command(["systemctl", "show", "-P", "MainPID", f"ashlar-{role}"])[1] or 0)
        for port in PORTS.get(role, ()) if module.params["address"] else ():
            problems += port_problems(module.params["address"], 0 if pid else port)
        if not module.params["adopt"] and is_unmanaged(Path(f"/etc/default/ashlar-{role}")):
            problems.append(f"/etc/default/ashlar-{role} was written by hand; move its settings to the inventory "
                            "and set ashlar_adopt")
        for state, holds in (("initialized", (directory / "uuid").exists() or (directory / "identity").exists()),
                             ("enrolled", (directory / "credentials").exists()),
                             ("outdated", pid and is_outdated(pid, service["settings"]))):
            if holds:
                states[state].append(role)
    flavour = re.sub(r"^[^-]*(-\d+)?-", "", platform.release())  # follows kernel updates
    module.exit_json(changed=False, problems=problems,
                     packages=sorted({*node["packages"], *installed_packages(module)}),
                     headers=[f"linux-headers-{name}" for name in (platform.release(), flavour)],
                     aliases={path: device_aliases(path) for path in node["devices"]},
                     codename=platform.freedesktop_os_release().get("VERSION_CODENAME"), **states)


if __name__ == "__main__":
    main()
