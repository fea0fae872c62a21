# SPDX-License-Identifier: MIT
"""Forwards a loopback port from one network namespace of the tests to another."""
import concurrent.futures
import contextlib
import ctypes
import socket
import threading

CLONE_NEWNET = 0x40000000


def socket_in(pid: str) -> socket.socket:
    """A socket of that process's network namespace. Only a short-lived thread enters it."""
    def create() -> socket.socket:
        with open(f"/proc/{pid}/ns/net", "rb") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
        return socket.socket()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(create).result()


class Forwarder:
    def __init__(self, near_pid: str, near_port: int, far_pid: str, far_port: int) -> None:
        self.is_cut = False
        self._far_pid, self._far_port = far_pid, far_port
        self._sockets: set[socket.socket] = set()
        self._listener = socket_in(near_pid)
        self._listener.bind(("127.0.0.1", near_port))
        self._listener.listen()
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, far = self._listener.accept()[0], socket_in(self._far_pid)
                if self.is_cut or far.connect_ex(("127.0.0.1", self._far_port)):
                    near.close()
                    far.close()
                    continue
                self._sockets |= {near, far}
                for ends in ((near, far), (far, near)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
        self._sockets.discard(source)
        source.close()

    def cut(self) -> None:
        self.is_cut = True
        for end in list(self._sockets):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.cut()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
