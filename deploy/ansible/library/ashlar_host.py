#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Ansible module: reports, without changing anything, a host's preflight problems and the state of its daemons."""
import ctypes
import fnmatch
import json
import os
import platform
import re
import socket
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule

PORTS = {"mdm": (6611, 9011), "sds": (7072,)}
SYS_IO_URING_SETUP = 425
IORING_SETUP_COOP_TASKRUN = 1 << 8
EXIT_USAGE = 2
DEVICE_MIN_BYTES = 256 << 20


def os_release() -> dict[str, str]:
    return dict(re.findall(r"""^(\w+)=["']?(.*?)["']?$""", Path("/etc/os-release").read_text(), re.M))


def package_format(module: Any) -> str:
    if os.path.exists("/etc/debian_version"):
        return "deb"
    return "rpm" if module.get_bin_path("dnf") else ""


def platform_problems(form: str, release: bool, roles: list[str], installed: list[str]) -> Iterator[str]:
    system = os_release()
    if not os.path.isdir("/run/systemd/system"):
        yield "systemd is not running"
    if not form:
        yield f"{system.get('PRETTY_NAME')} uses neither apt nor dnf; install the release's tarball by hand"
    elif not release and system.get("ID") != "debian":
        yield f"{system.get('PRETTY_NAME')} needs the .{form} file of deploy/make-release in ashlar_packages"
    if form == "rpm" and "snmp" in roles:
        yield "the playbook configures snmpd only on hosts with apt; set up the SNMP agent by hand"
    if release and "ashlar-sdc-scaleio" in installed:
        yield "the release would remove ashlar-sdc-scaleio, which it does not contain; use the Debian packages here"
    if not release and "ashlar" in installed:
        yield "the package ashlar is installed, but ashlar_packages has no release for this host"


def io_uring_problems(roles: list[str]) -> Iterator[str]:
    """For hosts that do not have `ashlar host check` yet."""
    if set(roles) - {"mdm", "gateway", "snmp"}:
        parameters = ctypes.create_string_buffer(struct.pack("III", 0, 0, IORING_SETUP_COOP_TASKRUN), 120)
        ring = ctypes.CDLL(None).syscall(SYS_IO_URING_SETUP, 1, parameters)
        if ring < 0:
            yield "io_uring is unavailable; it needs Linux 5.19 or later, and the sysctl kernel.io_uring_disabled=0"
        else:
            os.close(ring)


def capability_problems(module: Any, roles: list[str], installed: bool) -> Iterator[str]:
    """Before the installation, the kernel client's tools may be missing: the playbook adds them."""
    program = module.get_bin_path("ashlar")
    argv = [program, "host", "check", "--json", *(f"--role={role}" for role in roles)]
    status, output, errors = module.run_command(argv) if program else (EXIT_USAGE, "", "")
    if status == EXIT_USAGE:  # no CLI, or one before 0.4.0
        yield from io_uring_problems(roles)
    elif not output:
        yield from [f"ashlar host check failed: {errors.strip()}"] if installed else io_uring_problems(roles)
    else:
        for check in json.loads(output)["checks"]:
            text = f"{check['name']}: {check['detail']}; {check['remedy']}"
            if check["state"] == "failed" and (installed or check["name"] == "io_uring"):
                yield text
            elif check["state"] == "warning" and installed:
                module.warn(f"{socket.gethostname()}: {text}")


def header_packages(form: str, kernel: str) -> list[str]:
    """For the running kernel, and the metapackage that follows its updates."""
    if form == "rpm":
        return [f"kernel-devel-{kernel}", "kernel-devel"]
    if kernel.endswith("-pve"):
        return [f"proxmox-headers-{kernel}", "proxmox-default-headers"]
    flavour = re.sub(r"^[^-]*(-\d+)?-", "", kernel)
    if os_release().get("ID") == "ubuntu" and os_release().get("VERSION_ID") == "22.04" and flavour == "generic":
        flavour = "generic-hwe-22.04"  # the module does not support that release's default kernel
    return [f"linux-headers-{kernel}", f"linux-headers-{flavour}"]


def release_pattern(module: Any, form: str) -> str:
    if form == "deb":
        return f"ashlar_*_{module.run_command(['dpkg', '--print-architecture'])[1].strip()}.deb"
    return f"ashlar-[0-9]*.{platform.machine()}.rpm"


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
    text = module.run_command(["dpkg-query", "-Wf", "${Package} ${db:Status-Status}\n", "ashlar*", "libashlar*"])[1]
    return re.findall(r"^(\S+) installed$", text, re.M)


def settings_text(settings: Path) -> str:
    """With what `ashlar init`, `ashlar join` and the agent have written."""
    return "".join(path.read_text() for path in (settings, settings.with_suffix(".generated")) if path.exists())


def is_unmanaged(settings: Path) -> bool:
    text = settings_text(settings)
    return not text.startswith("# Managed by Ansible") and re.search(r"^\s*\w+=", text, re.M) is not None


def is_outdated(pid: int, settings: str) -> bool:
    """Looks at the process itself, so that an interrupted upgrade resumes. MDM addresses are learned online."""
    wanted = {line for line in settings.replace('"', "").splitlines() if not line.startswith("ASHLAR_MDM=")}
    try:
        return (os.readlink(f"/proc/{pid}/exe").endswith(" (deleted)")
                or not wanted <= set(Path(f"/proc/{pid}/environ").read_text().split("\0")))
    except (FileNotFoundError, ProcessLookupError):
        return False


def account(role: str, settings: str) -> str:
    """The package gives a new MDM or gateway its own, which does not fit files that were prepared for `ashlar`."""
    drop_in = Path(f"/etc/systemd/system/ashlar-{role}.service.d/account.conf")
    if role not in ("mdm", "gateway") or not drop_in.exists():
        return "ashlar"
    is_new = "Written by select-account" in drop_in.read_text() and not os.path.exists(f"/var/lib/ashlar/{role}")
    has_files = (any(os.path.exists(f"/etc/ashlar/{role}.{suffix}") for suffix in ("json", "conf"))
                 or "/" in re.sub(r"/etc/ashlar/gateway-(cert|key)\.pem", "", settings))
    return "ashlar" if is_new and has_files else f"ashlar-{role}"


def agent_state() -> dict[str, Any]:
    """`agent` is the name under which the host has joined, and `founding` means an interrupted `ashlar init`."""
    text = settings_text(Path("/etc/default/ashlar-agent"))
    return {"agent": "".join(re.findall(r"^ASHLAR_SERVER_NAME=(\S+)", text, re.M)[-1:]),
            "founding": "Written by `ashlar init`" in text and "`ashlar init` has finished" not in text,
            "has_mdm": os.path.exists("/var/lib/ashlar/mdm/credentials")}


def main() -> None:
    module = AnsibleModule({"node": {"type": "dict", "required": True}, "address": {"type": "str"},
                            "adopt": {"type": "bool", "default": False},
                            "stage": {"choices": ["preflight", "installed"]},
                            "files": {"type": "list", "elements": "str", "default": []}},
                           supports_check_mode=True)
    node, stage, form = module.params["node"], module.params["stage"], package_format(module)
    installed = installed_packages(module) if form == "deb" else []
    releases = fnmatch.filter(module.params["files"], f"*/{release_pattern(module, form)}")
    problems = list(capability_problems(module, node["roles"], stage == "installed")) if stage else []
    if stage == "preflight":
        problems += platform_problems(form, bool(releases), node["roles"], installed)
    if len(releases) > 1:
        problems.append(f"{node['package_dir']} must contain only one release for this host: {', '.join(releases)}")
    if stage == "installed":
        module.exit_json(changed=False, problems=problems,
                         accounts={each["role"]: account(each["role"], each["settings"]) for each in node["services"]})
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
    module.exit_json(changed=False, problems=problems, format=form, releases=releases,
                     packages=[] if releases else sorted({*node["packages"], *installed}),
                     replaces=bool(releases and set(installed) - {"ashlar"}),
                     headers=header_packages(form, platform.release()),
                     aliases={path: device_aliases(path) for path in node["devices"]},
                     codename=os_release().get("VERSION_CODENAME"), **states, **agent_state())


if __name__ == "__main__":
    main()
