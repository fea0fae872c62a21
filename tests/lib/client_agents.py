# SPDX-License-Identifier: MIT
"""A host that joins a secure dev cluster as a client. The test takes the agent's part in the protocol."""
import hashlib
import os
import pathlib
import ssl
from typing import Any

from lib.access import Connection, request
from lib.agents import JOIN, POLL, TOKEN, new_key
from lib.cluster import DevCluster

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
                 kind: int = CLIENT_KIND) -> None:
        self.cluster = cluster
        self.token = cluster.ashlar("token", "create", "--kind", "client", *token_options)["token"]
        self.file, self.refusal = enrol(cluster, bytes.fromhex(self.token.split(".")[3][:32]), kind, name,
                                        os.urandom(16))
        self.refusal = self.refusal or self.join(role).error.message

    def call(self, **fields: Any) -> Any:
        return Connection(self.cluster, self.file).call(**fields)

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
