# SPDX-License-Identifier: MIT
"""A server that joins a secure dev cluster, for tests that take the agent's part in the protocol."""
import os
import pathlib
import ssl
import subprocess
from typing import Any

from lib.access import Connection, Shell, request
from lib.cluster import DevCluster

POLL, JOIN, CLAIM, TOKEN, RELAY = range(5)
SDS, MDM, GATEWAY = 1, 2, 3
INSPECT, ENABLE, RESTART, STAGE, INSTALL, BUNDLE, FETCH = range(7)
SERVER_KIND = 9


class Server:
    def __init__(self, cluster: DevCluster, name: str, machine: bytes | None = None, *token_options: str,
                 adopted: bool = False) -> None:
        self.cluster, self.name, self.machine = cluster, name, machine or os.urandom(16)
        self.file = pathlib.Path(cluster.logs, f"{name}-{os.urandom(4).hex()}.pem")
        subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", self.file], check=True)
        self.key = subprocess.check_output(["openssl", "pkey", "-in", self.file, "-pubout", "-outform", "DER"])[-32:]
        self.fingerprint = self.key.hex()
        token = cluster.ashlar("token", "create", "--kind", "server", *token_options)["token"]
        reply = Connection(cluster, "").call(enrol={"secret": bytes.fromhex(token.split(".")[3][:32]), "key": self.key,
                                                    "kind": SERVER_KIND, "name": name, "uuid": self.machine})
        self.refusal: str = reply.error.message
        if not self.refusal:
            self.file.write_text(self.file.read_text() + ssl.DER_cert_to_PEM_cert(reply.grant.certificate))
            assert not self.ask(op=JOIN, address="127.0.0.99", adopted=adopted).error.code

    def call(self, **fields: Any) -> Any:
        return Connection(self.cluster, str(self.file)).call(**fields)

    def ask(self, **fields: Any) -> Any:
        return self.call(agent=fields)

    def token(self, role: int) -> str:
        return str(self.ask(op=TOKEN, role=role, token_hash=os.urandom(32)).error.message)

    def accept(self, *options: str, shell: Shell | None = None, fails: str | None = None) -> None:
        (shell or Shell(self.cluster))("server", "accept", self.name, "--fingerprint", self.fingerprint, "--no-wait",
                                       *options,
                                       fails=fails)

    def report(self, *disks: dict[str, Any]) -> None:
        """Polls once, without waiting for an order."""
        connection = Connection(self.cluster, str(self.file))
        connection.send(request(id=2, agent={"op": POLL, "inventory": {"disks": disks}}))
        connection.call(ping={})
