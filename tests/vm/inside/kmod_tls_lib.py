# SPDX-License-Identifier: MIT
"""In the guest: the kernel client on a secure cluster, and its encryption."""
import os
import pathlib
import re

import client
import kmod_rdma_lib as rdma

STATE = pathlib.Path("/tmp/sdc1")
REKEY_MIB = pathlib.Path("/sys/module/ashlar_sdc/parameters/rekey_mib")
KEY_LIMIT_MIB = REKEY_MIB.with_name("key_limit_mib")


def install_token() -> None:
    STATE.mkdir()
    (STATE / "join-token").touch(mode=0o600)
    (STATE / "join-token").write_text(client.ashlar_json("token", "create", "--kind", "sdc", "--name", "sdc1")["token"])


def confinement() -> tuple[str, ...]:
    """A wrapper that leaves only the capabilities of the agent's unit, which do not allow it to load modules."""
    unit = pathlib.Path(client.TOP, "deploy/systemd/ashlar-sdc.service.in").read_text()
    names, = re.findall(r"^CapabilityBoundingSet=(.*)", unit, re.MULTILINE)
    return "setpriv", "--no-new-privs", "--bounding-set=-all," + names.lower().replace("cap_", "+").replace(" ", ",")


def start_agent() -> client.Agent:
    """With the SDC's own credentials."""
    admin = os.environ.pop("ASHLAR_CREDENTIALS")
    agent = client.Agent("--state-dir", str(STATE), wrapper=confinement())
    os.environ["ASHLAR_CREDENTIALS"] = admin
    return agent


def agent_log() -> str:
    return pathlib.Path(client.OUT, "agent.log").read_text()


def encrypt(policy: str, *options: str) -> None:
    client.ashlar("security", "encrypt", policy, *options, "--timeout", "300")


def counter(name: str) -> int:
    return int((rdma.CONTROL / name).read_text())


def local_paths() -> str:
    return client.run(f"{client.BIN}/ashlar-sdc", "paths")


def transports_in_use() -> set[str]:
    """Of "tcp", "tcp+tls" and "rdma"."""
    return {row[3] for row in map(str.split, local_paths().splitlines()) if row[5] == "yes"}


def reported_paths() -> list[dict]:
    """The kernel client's rows of `path list`."""
    return [row for row in client.ashlar_json("path", "list")["paths"] if row["from"] == "sdc1"]
