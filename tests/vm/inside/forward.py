# SPDX-License-Identifier: MIT
"""Forwards a TCP port on the guest's private link to a UNIX socket. Arguments: IP, port and path."""
import contextlib
import select
import socket
import socketserver
import sys


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as inner:
            inner.connect(sys.argv[3])
            other = {inner: self.request, self.request: inner}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)


socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
