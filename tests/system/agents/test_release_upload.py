# SPDX-License-Identifier: MIT
"""Uploading a release through the native API. The test takes the agents' part in the protocol."""
import base64
import collections
import concurrent.futures
import contextlib
import os
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest

from lib.access import PASSWORD, SECURE, create_user
from lib.agents import INSTALL, POLL, STAGE, Server
from lib.client_agents import Client
from lib.native_api import Native, Problem
from lib.sealing import MakeCluster
from lib.wait import wait_until

PART = 168 << 10


class Agent:
    """Stores what is staged, and never finishes an installation."""

    def __init__(self, server: Server | Client, package_format: str) -> None:
        self.server, self.running, self.refusal = server, True, ""
        self.inventory = {"version": "0.5.0-1", "package_format": package_format}
        self.files: dict[int, bytes] = collections.defaultdict(bytes)

    def poll(self) -> None:
        result: dict[str, Any] = {}
        while self.running:
            order = self.server.ask(op=POLL, inventory=self.inventory, result=result).agent.order
            if order.verb == INSTALL:
                return
            if order.verb == STAGE:
                self.files[order.file] = self.files[order.file][:order.offset] + order.data
            result = {"id": order.id, "code": bool(self.refusal) * 2, "message": self.refusal}


@contextlib.contextmanager
def polling(api: Native, *agents: Agent) -> Iterator[None]:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        polls = [pool.submit(agent.poll) for agent in agents]
        try:
            wait_until("their reports", 20, lambda: len(agents) == sum(
                bool(row["installed_version"]) for row in api.get("/agents")["items"]))
            yield
        finally:
            for agent in agents:
                agent.running = False
        for poll in polls:
            poll.result()


def upload(api: Native, file: str, data: bytes, **more: Any) -> list[str]:
    for offset in range(0, len(data), PART):
        reply = api.post("/agents/actions/upload-release", file=file, offset=offset,
                         data=base64.b64encode(data[offset:offset + PART]).decode(), **more)
    return sorted(reply["servers"])


def refusal(api: Native, data: bytes = b"x", **more: Any) -> str:
    with pytest.raises(Problem) as caught:
        upload(api, "manifest", data, **more)
    return f"{caught.value.code}: {caught.value.detail}"


@pytest.mark.ci
def test_each_server_gets_the_parts_of_its_package(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    for role in ("Administrator", "BackendConfig"):
        create_user(c, role, role)
    api, backend = (Native(c, login=(role, PASSWORD)) for role in ("Administrator", "BackendConfig"))
    assert "No server has an agent" in refusal(api)
    a, b, rpm, unsigned = agents = [Agent(Server(c, name), kind)
                                    for name, kind in (("a", "deb"), ("b", "deb"), ("rpm", "rpm"), ("unsigned", ""))]
    Server(c, "pending")
    for agent in agents:
        agent.server.accept("--no-mdm")
    assert "is not ready" in refusal(api)
    names = ["a", "b", "rpm"]

    with polling(api, *agents):
        assert refusal(backend, names=names).startswith("forbidden")
        assert "does not run a signed release" in refusal(api)
        assert 'No accepted server is called "pending"' in refusal(api, names=["a", "pending"])
        assert api.raw("POST", "/agents/actions/upload-release",
                       json={"file": "deb", "offset": 0, "data": "not base64"}).json()["field"] == "data"
        assert not any(agent.files for agent in agents)

        package = os.urandom(2 * PART + 5)
        assert upload(api, "manifest", b"m", names=names) == upload(api, "signature", b"s", names=names) == names
        assert upload(api, "deb", package, names=names) == ["a", "b"]
        assert upload(api, "rpm", b"r", names=names) == ["rpm"]
        assert a.files == b.files == {0: b"m", 1: b"s", 2: package}
        assert rpm.files == {0: b"m", 1: b"s", 2: b"r"} and not unsigned.files

        b.refusal = "the disk is full"
        assert 'server "b": the disk is full' in refusal(api, names=names)
        b.refusal = ""

        start = {"release": "0.5.0-2", "names": ["a"]}
        assert backend.raw("POST", "/servers/actions/upgrade", json=start).status_code == 403
        assert api.post("/servers/actions/upgrade", **start)["replacement"] == "0.5.0-2"
        assert refusal(api, names=["b"]).startswith("in_use")


@pytest.mark.full
@pytest.mark.parametrize("way", ["api", "cli"])
def test_no_client_prevents_an_upgrade(make_cluster: MakeCluster, tmp_path: pathlib.Path, way: str) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    create_user(c, "ada", "Administrator")
    api = Native(c, login=("ada", PASSWORD))
    agents = {name: Agent(Client(c, name, role="HOST_NONE"), "rpm" if name == "rpm" else "deb")
              for name in ("rpm", "full", "failing", "good")}
    server = Server(c, "store")
    server.accept("--no-mdm")
    agents["store"] = Agent(server, "deb")
    agents["full"].refusal = "the disk is full"
    agents["failing"].inventory["error"] = "systemctl failed"
    for agent in agents.values():
        agent.inventory["architecture"] = "x86_64"
    (tmp_path / "MANIFEST").write_text(
        f"ashlar-release 1\nversion 0.5.0-2\narchitecture x86_64\npackage deb 1 {'0' * 64} a.deb\n")
    (tmp_path / "MANIFEST.sig").write_bytes(bytes(64))
    (tmp_path / "a.deb").write_bytes(b"p")

    with polling(api, *agents.values()):
        if way == "api":
            assert "the disk is full" in refusal(api, names=["full"])
            assert upload(api, "deb", b"p") == ["good", "store"]
            api.post("/servers/actions/upgrade", release="0.5.0-2")
        else:
            assert c.run("upgrade", "start", "--release", tmp_path, "--server", "full").returncode == 1
            done = c.run("upgrade", "start", "--release", tmp_path)
            assert 'client "full" is left out' in done.stderr and "leaves out 3 clients" in done.stdout + done.stderr
        steps = c.ashlar("operation", "show", 1)["steps"]
        assert {step["description"].split('"')[1] for step in steps} == {"store", "good"}
