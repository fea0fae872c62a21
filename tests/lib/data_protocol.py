# SPDX-License-Identifier: MIT
"""A minimal independent client: fetches its keys from the MDM and runs the handshake of proto/wire/auth.h."""
import copy
import hmac
import os
import pathlib
import socket
import ssl
import struct
import uuid

from lib.crc import crc32c

HELLO, AUTH, WRITE = 32, 35, 2
OK, REFUSED = 0, 12
NO_AGENT = 0x1000  # ASH_FEATURE_NO_AGENT


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def encode(fields):
    return b"".join(varint(n << 3) + varint(v) if isinstance(v, int) else varint(n << 3 | 2) + varint(len(v)) + v
                    for n, v in fields.items())


def each_field(data):
    """The numbers and values in a protobuf message."""
    stream = iter(data)

    def number(byte):
        return byte if byte < 128 else byte & 127 | number(next(stream)) << 7
    for first in stream:
        tag, value = number(first), number(next(stream))
        yield tag >> 3, bytes(next(stream) for _ in range(value)) if tag & 7 else value


def decode(data):
    """The first value of each field of a protobuf message."""
    return dict(reversed(list(each_field(data))))


def fetch_keys(cluster, credentials, guid):
    """Registers as an SDC, in plaintext if @credentials is None. Return: the fields of pb.DataKeys."""
    link = socket.create_connection(("127.0.0.1", cluster.data()["nodes"]["mdm1"]["port"]), timeout=60)
    if credentials:
        ca = "".join(pathlib.Path(credentials).read_text().partition("-----BEGIN CERTIFICATE")[1:])
        context = ssl.create_default_context(cadata=ca)
        context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
        context.load_cert_chain(credentials)
        link = context.wrap_socket(link)
    with link, link.makefile("rb") as stream:
        for request in ({1: 1, 10: encode({1: 1, 2: 1, 3: 0xff, 4: b"sdc", 5: guid.bytes})},
                        {1: 2, 17: encode({1: guid.bytes})}):
            body = encode(request)
            link.sendall(struct.pack("<4sHHII", b"ASLM", 1, 1, len(body), crc32c(body)) + body)
            answer = decode(stream.read(struct.unpack("<8xI4x", stream.read(16))[0]))
    if 140 not in answer:
        raise PermissionError(decode(answer[2])[2].decode())
    return decode(answer[140])


class Client:
    """Holds the newest key of the first domain."""

    def __init__(self, cluster, credentials, guid):
        keys = fetch_keys(cluster, credentials, guid)
        newest = decode(decode(keys[4])[2])
        self.id, self.generation, self.key = keys[2], newest[1], newest[2]
        self.credential = decode(keys[5]).get(2, 0)
        self.system = uuid.UUID(cluster.ashlar("system", "show")["uuid"]).bytes

    def hello(self, sender=None, anonymous=False, features=0):
        challenge = b"" if anonymous else struct.pack("<Q8xQ8x32s", self.generation, self.credential, os.urandom(32))
        return struct.pack("<8sBBB5x16sQQQ6xHI60x", b"\r\nAshlr1", 1, 1, 1, self.system, sender or self.id, 1,
                           features, not anonymous, len(challenge)) + challenge

    def proof(self, side, transcript):
        return hmac.digest(self.key, b"ashlar %s 1\0" % side + transcript, "sha256")


class Connection:
    def __init__(self, cluster, sds="sds1"):
        self.socket = socket.create_connection(("127.0.0.1", cluster.data()["nodes"][sds]["port"]), timeout=60)
        self.sent = []

    def __del__(self):
        self.socket.close()

    def send_header(self, op, length):
        head = struct.pack("<BB38xI", op, 1, length)
        self.socket.sendall(head + struct.pack("<I16x", crc32c(head + bytes(20))))

    def call(self, op, payload):
        self.sent.append((op, payload))
        self.send_header(op, len(payload))
        self.socket.sendall(payload)
        with self.socket.makefile("rb") as stream:
            head = stream.read(64)
            if not head:
                raise ConnectionResetError("closed by the SDS")
            status, length = struct.unpack("<6xH32xI20x", head)
            return status, stream.read(length)

    def handshake(self, client, **claims):
        """Return: the reason for a refusal, or "" once both sides are verified."""
        request = client.hello(**claims)
        status, reply = self.call(HELLO, request)
        transcript = request + reply
        if status == OK:
            status, reply = self.call(AUTH, client.proof(b"sender", transcript))
        assert status == REFUSED or reply == client.proof(b"server", transcript)
        return reply.decode() if status else ""

    def wait_closed(self):
        try:
            while self.socket.recv(65536):
                pass
        except ConnectionResetError:
            pass


class Host:
    """An enrolled client host; @view runs programs with its identity."""

    def __init__(self, c, name):
        self.c, self.name, self.guid = c, name, uuid.uuid4()
        c.ashlar("sdc", "add", "--name", name, "--guid", str(self.guid))
        self.enrol()

    def enrol(self):
        home = pathlib.Path(self.c.logs, str(uuid.uuid4()))
        home.mkdir()
        (home / "token").touch(mode=0o600)
        (home / "token").write_text(self.c.ashlar("token", "create", "--kind", "sdc", "--name", self.name)["token"])
        self.view = copy.copy(self.c)
        self.view.env = {**self.c.env, "ASHLAR_CREDENTIALS": "", "ASHLAR_SDC_GUID": str(self.guid)}
        self.view.ashlar("security", "join", "--token-file", str(home / "token"), "--state-dir", str(home),
                         "--guid", str(self.guid))
        self.credentials = self.view.env["ASHLAR_CREDENTIALS"] = str(home / "credentials")

    def client(self):
        return Client(self.c, self.credentials, self.guid)
