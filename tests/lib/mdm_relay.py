# SPDX-License-Identifier: MIT
"""Relays control connections to the MDM of a dev cluster without security, and counts the bytes of its replies."""
import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Callable, Iterator

from lib.crc import crc32c
from lib.devcluster import Cluster

FRAME = struct.Struct("<8sII")  # magic, version and type; length; checksum
QUERY_SELECT, UNKNOWN_FIELD = b"\xa2\x83\x01", b"\xaa\x83\x01"  # the tags of the messages in fields 2100 and 2101


class Handler(socketserver.StreamRequestHandler):
    server: "Relay"

    def copy_replies(self, mdm: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := mdm.recv(1 << 16):
                self.server.reply_bytes += len(data)
                self.request.sendall(data)

    def handle(self) -> None:
        with socket.create_connection(self.server.mdm) as mdm:
            threading.Thread(target=self.copy_replies, args=(mdm,), daemon=True).start()
            with contextlib.suppress(OSError):
                while header := self.rfile.read(FRAME.size):
                    start, length, _ = FRAME.unpack(header)
                    message = self.rfile.read(length)
                    self.server.before_request(message)
                    if self.server.hides_selections:
                        message = message.replace(QUERY_SELECT, UNKNOWN_FIELD)
                    mdm.sendall(FRAME.pack(start, length, crc32c(message)) + message)
                mdm.shutdown(socket.SHUT_RDWR)


class Relay(socketserver.ThreadingTCPServer):
    """With `hides_selections`, the MDM answers queries as one of an earlier release does."""
    daemon_threads = True

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        host, port = cluster.env["ASHLAR_MDM"].split(":")
        self.mdm, self.address = (host, int(port)), f"127.0.0.1:{self.server_address[1]}"
        self.reply_bytes, self.hides_selections = 0, False
        self.before_request: Callable[[bytes], None] = lambda message: None


@contextlib.contextmanager
def relayed(cluster: Cluster) -> Iterator[Relay]:
    """The cluster has one MDM."""
    with Relay(cluster) as relay:
        threading.Thread(target=relay.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield relay
        finally:
            relay.shutdown()
