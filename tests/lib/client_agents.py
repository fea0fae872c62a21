# SPDX-License-Identifier: MIT
"""A host that joins a secure dev cluster as a client. The test takes the agent's part in the protocol."""
import hashlib
import os
import pathlib
import ssl
from typing import Any

from lib.access import Connection, request
from lib.agents import JOIN, POLL, TOKEN, Server, new_key
from lib.cluster import DevCluster
from lib.wait import wait_until

SDC_KIND, CLIENT_KIND = 3, 10


def enrol(cluster: DevCluster, secret: bytes, kind: int, name: str = "", uuid: bytes = bytes(16)) -> tuple[str, str]:
    """Returns the file with the key and certificate, and the refusal."""
    file = pathlib.Path(cluster.logs, f"{os.urandom(8).hex()}.pem")
    reply = Connection(cluster, "").call(
        enrol={"secret": secret, "key": new_key(file), "kind": kind, "name": name, "uuid": uuid})
    if not reply.error.code:
        with file.open("a", encoding="ascii") as out:
            out.write(ssl.DER_cert_to_PEM_cert(reply.grant.certificate))
    return str(file), reply.error.message


class Client:
    def __init__(self, cluster: DevCluster, name: str, *token_options: str, role: str = "HOST_CLIENT",
                 kind: int = CLIENT_KIND, machine: bytes = b"") -> None:
        self.cluster, self.machine = cluster, machine or os.urandom(16)
        self.token = cluster.ashlar("token", "create", "--kind", "client", *token_options)["token"]
        self.file, self.refusal = enrol(cluster, bytes.fromhex(self.token.split(".")[3][:32]), kind, name,
                                        self.machine)
        self.refusal = self.refusal or self.join(role).error.message

    def call(self, **fields: Any) -> Any:
        return Connection(self.cluster, self.file).call(**fields)

    def ask(self, **fields: Any) -> Any:
        return self.call(agent=fields)

    def join(self, role: str) -> Any:
        return self.call(agent={"op": JOIN, "address": "127.0.0.98", "host_role": role})

    def secret_for(self, role: str) -> bytes:
        """Of a new token for that daemon; empty if it is refused."""
        secret = os.urandom(16)
        reply = self.call(agent={"op": TOKEN, "role": role, "token_hash": hashlib.sha256(secret).digest()})
        return b"" if reply.error.code else secret

    def report(self, **inventory: Any) -> None:
        """Polls once, without waiting for an order."""
        connection = Connection(self.cluster, self.file)
        connection.send(request(id=2, agent={"op": POLL, "inventory": inventory}))
        connection.call(ping={})


def set_up(host: Client | Server, name: str, *roles: str) -> list[str]:
    """Enrols the SDCs of all pending `roles`, and reports them as running. Returns their credentials."""
    files = []
    for role in roles:
        secret = os.urandom(16)
        reply = host.ask(op=TOKEN, role=role, token_hash=hashlib.sha256(secret).digest())
        file, refusal = enrol(host.cluster, secret, SDC_KIND)
        assert not refusal, (reply, refusal)
        files.append(file)

    def is_done() -> bool:
        connection = Connection(host.cluster, str(host.file))
        services = [{"role": role, "running": True} for role in roles]
        connection.send(request(id=2, agent={"op": POLL, "inventory": {"services": services}}))
        connection.call(ping={})
        return not any(row["setting_up"] for row in host.cluster.ashlar("server", "agents")["agents"]
                       if row["name"] == name)
    wait_until(f"the setup of {name}", 60, is_done)
    return files


def enrolled(cluster: DevCluster, host: str) -> set[str]:
    """The SDCs of that host with valid credentials."""
    return {row["name"] for row in cluster.ashlar("security", "status")["credentials"]
            if row["kind"] == "sdc" and row["state"] != "revoked"} & {host, f"{host}-exports"}
