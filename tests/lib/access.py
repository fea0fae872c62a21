# SPDX-License-Identifier: MIT
"""Users of a secure dev cluster, and a client of the MDM's control protocol."""
import functools
import pathlib
import re
import socket
import ssl
import struct
import subprocess

from google.protobuf import descriptor_pb2, message_factory

from lib.crc import crc32c
from lib.env import ROOT

ROLES = ("Monitor", "FrontendConfig", "BackendConfig", "Configure", "Administrator", "Security", "SuperUser")
PASSWORD = "correct horse"
SECURE = ("--secure", "--sds", "2", "--pgs", "16")
FRAME = struct.Struct("<4sHHII")
REQUEST, REPLY = 1, 2


class Shell:
    """Runs `ashlar` with one credentials file; by default the administrator's."""

    def __init__(self, cluster, credentials=None):
        self.cluster = cluster
        self.credentials = str(credentials or cluster.env["ASHLAR_CREDENTIALS"])

    def __call__(self, *args, stdin="", fails=None):
        env = self.cluster.env | {"ASHLAR_CREDENTIALS": self.credentials, "XDG_CONFIG_HOME": self.cluster.logs}
        done = subprocess.run([f"{self.cluster.bin}/ashlar", *map(str, args)], input=stdin, env=env,
                              capture_output=True, text=True, timeout=120)
        assert bool(done.returncode) == bool(fails) and (fails or "") in done.stderr, done
        return done.stdout


def create_user(cluster, name, role, *options):
    Shell(cluster)("user", "create", name, "--role", role, *options, stdin=PASSWORD)


def new_session(cluster, name, role, *options):
    create_user(cluster, name, role, *options)
    shell = Shell(cluster, pathlib.Path(cluster.logs, f"{name}.session"))
    shell("login", name, "--ca-fingerprint", cluster.ashlar("security", "status")["ca_fingerprint"], stdin=PASSWORD)
    return shell


def audit(cluster, **fields):
    return [r for r in cluster.ashlar("audit", "list", "--limit", "10000")["audit"] if r.items() >= fields.items()]


@functools.cache
def messages():
    packed = subprocess.check_output(["protoc", "--include_imports", "--descriptor_set_out=/dev/stdout",
                                      "proto/mgmt/ashlar.proto"], cwd=ROOT)
    return message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(packed).file)


def request(**fields):
    return messages()["pb.Request"](**fields)


def compared_strings(field):
    """The protocol names some operations by a string; these are the values that the MDM tests for."""
    sources = "".join(path.read_text() for path in pathlib.Path(ROOT, "mdm").rglob("*.c"))
    return sorted(set(re.findall(rf'strcmp\([\w>-]+->{field}, "([\w-]+)"\)', sources)))


def variants(message):
    """Yields (name, fields) for each member of the message's oneof, and each of its operations."""
    for field in messages()[message].DESCRIPTOR.oneofs[0].fields:
        first = field.message_type.fields_by_number.get(1)
        if field.name == "admin":
            yield from ((f"/{name}", {"admin": {"command": body}}) for name, body in variants("pb.Command"))
        elif not first or first.name not in ("op", "kind", "list", "what"):
            yield field.name, {field.name: {}}
        elif first.enum_type:
            for value in first.enum_type.values:
                yield f"{field.name}.{value.name.partition('_')[2].lower()}", {field.name: {first.name: value.number}}
        else:
            yield from ((f"{field.name}.{v}", {field.name: {first.name: v}}) for v in compared_strings(first.name))


def enrol(cluster, kind, name, *options):
    home = pathlib.Path(cluster.logs, name)
    home.mkdir()
    (home / "token").touch(mode=0o600)
    (home / "token").write_text(cluster.ashlar("token", "create", "--kind", kind, "--name", name)["token"])
    cluster.ashlar("security", "join", "--token-file", f"{home}/token", "--state-dir", str(home), *options)
    return f"{home}/credentials"


class Connection:
    """To the leader. Credentials are a file, "" for anonymous TLS, or None for plaintext."""

    def __init__(self, cluster, credentials, role="cli", uuid=b"", source="127.0.0.1", **hello):
        node = cluster.data()["nodes"][cluster.leader()]
        self.socket = socket.create_connection((node["ip"], node["port"]), 60, (source, 0))
        if credentials is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            if credentials:
                context.load_cert_chain(credentials)
            self.socket = context.wrap_socket(self.socket)
        self.reader = self.socket.makefile("rb")
        self.hello = {"version_min": 1, "version_max": 1, "features": (1 << 64) - 1, "role": role, "uuid": uuid,
                      "level": (1 << 32) - 1, **hello}
        assert not self.call(hello=self.hello).error.code

    def send(self, message):
        data = message.SerializeToString()
        self.socket.sendall(FRAME.pack(b"ASLM", 1, REQUEST, len(data), crc32c(data)) + data)

    def receive(self):
        """The next reply; None if the MDM closed the connection."""
        while header := self.reader.read(FRAME.size):
            _, _, kind, length, _ = FRAME.unpack(header)
            data = self.reader.read(length)
            if kind == REPLY:
                return messages()["pb.Reply"].FromString(data)
        return None

    def call(self, **fields):
        self.send(request(id=1, **fields))
        return self.receive()

    def login(self, name, password=PASSWORD):
        return self.call(login={"name": name, "password": password.encode(), "key": bytes(range(32))})
