# SPDX-License-Identifier: MIT
"""A server that joins a secure dev cluster, for tests that take the agent's part in the protocol."""
import os
import pathlib
import ssl
import subprocess
import threading
from collections.abc import Callable
from typing import Any

from lib.access import Connection, Shell, messages, request
from lib.cluster import DevCluster
from lib.wait import wait_until

POLL, JOIN, CLAIM, TOKEN, RELAY = range(5)
SDS, MDM, GATEWAY = 1, 2, 3
INSPECT, ENABLE, RESTART, STAGE, INSTALL, BUNDLE, FETCH, WIPE = range(8)
SDS_KIND, SERVER_KIND = 2, 9
BACKUP_PREFIX_BYTES = 40


def new_key(file: pathlib.Path) -> bytes:
    """Writes the private key, and returns the public one."""
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", file], check=True)
    return subprocess.check_output(["openssl", "pkey", "-in", file, "-pubout", "-outform", "DER"])[-32:]


class Server:
    def __init__(self, cluster: DevCluster, name: str, machine: bytes | None = None, *token_options: str,
                 adopted: bool = False) -> None:
        self.cluster, self.name, self.machine = cluster, name, machine or os.urandom(16)
        self.file = pathlib.Path(cluster.logs, f"{name}-{os.urandom(4).hex()}.pem")
        self.key = new_key(self.file)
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

    def report(self, *disks: dict[str, Any], **fields: Any) -> None:
        """Polls once, without waiting for an order."""
        connection = Connection(self.cluster, str(self.file))
        connection.send(request(id=2, agent={"op": POLL, "inventory": {"disks": disks}, **fields}))
        connection.call(ping={})

    def fetch_backup(self, held: Any, key_id: str = "") -> tuple[Any, bytes, Any]:
        """The first offer of an MDM backup for that key, the file, and its contents."""
        def attempt() -> tuple[Any, bytes, Any] | None:
            offer, data = self.ask(op=POLL, inventory={}, backup={"header": held}).agent.backup_part, b""
            while len(data) < offer.total:
                part = self.ask(op="AGENT_MDM_BACKUP", backup_part={"id": offer.id, "offset": len(data)})
                if part.error.code:  # it was superseded
                    return None
                data += part.agent.backup_part.data
            file = messages()["pb.MdmBackupFile"].FromString(data[BACKUP_PREFIX_BYTES:])
            return (offer, data, file) if data and file.header.key_id == key_id else None
        return wait_until("an offer", 60, attempt)


class StandIn(Server):
    """Adopts a server of a dev cluster, which has no systemd for the real agent. `restart(node)` runs in its thread.

    It reports `inventory` beside its services.
    It does not renew its credentials, so a CA rotation waits for close().
    """

    def __init__(self, cluster: DevCluster, name: str, restart: Callable[[str], None]) -> None:
        super().__init__(cluster, name, adopted=True)
        self.nodes = {f"ROLE_{node['kind'].upper()}": daemon for daemon, node in cluster.data()["nodes"].items()
                      if node["machine"] == name}
        self.restart, self.restarts, self.stop = restart, dict.fromkeys(self.nodes, 0), threading.Event()
        self.inventory: dict[str, Any] = {}
        self.locate: Callable[[str], bytes] = lambda path: b""
        sds = f"{cluster.dir}/{self.nodes['ROLE_SDS']}/state/credentials"
        assert not Connection(cluster, sds).call(agent={"op": CLAIM, "key": self.key}).error.code
        self.accept()
        threading.Thread(target=self.serve, daemon=True).start()

    def obey(self, order: Any) -> None:
        role = order.DESCRIPTOR.fields_by_name["role"].enum_type.values_by_number[order.role].name
        if order.verb == RESTART and order.instance == str(self.restarts[role]):
            self.restart(self.nodes[role])
            self.restarts[role] += 1

    def serve(self) -> None:
        result = None
        while not self.stop.is_set():
            services = [{"role": role, "running": True, "instance": str(count)}
                        for role, count in self.restarts.items()]
            try:
                reply = self.ask(op=POLL, inventory={"services": services, **self.inventory}, result=result)
            except (OSError, LookupError, AssertionError, AttributeError):  # the leader is changing
                reply = None
            if not reply or reply.error.code:
                self.stop.wait(0.2)
            elif reply.agent.HasField("order"):
                self.obey(reply.agent.order)
                result = {"id": reply.agent.order.id, "data": self.locate(reply.agent.order.path)}

    def close(self) -> None:
        self.stop.set()
        self.cluster.ashlar("server", "forget", self.name)
