# SPDX-License-Identifier: MIT
"""HTTP exchanges with one gateway. Each ends by its deadline, which is a value of time.monotonic()."""
from __future__ import annotations

import contextlib
import http.client
import io
import ipaddress
import os
import queue
import socket
import ssl
import threading
import time
import urllib.parse
from collections.abc import Mapping
from typing import Any, NamedTuple

DEFAULT_PORT = 4443
IDLE_MAX = 8
IDLE_SECONDS = 20  # the gateway closes a connection after 60
RESPONSE_BYTES_MAX = 256 << 20


class NotSent(Exception):
    """The gateway has not received the request."""


class NoResponse(Exception):
    """The gateway may have received the request."""


class Response(NamedTuple):
    status: int
    body: bytes


def remaining(deadline: float) -> float:
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise socket.timeout("timed out")
    return seconds


class _Stream(io.RawIOBase):
    """A socket as http.client needs it. A socket's own timeout would restart with every byte that arrives."""

    def __init__(self, sock: socket.socket, deadline: float) -> None:
        self._sock, self._deadline = sock, deadline

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._sock.settimeout(remaining(self._deadline))
        return self._sock.recv_into(buffer)

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            self._sock.settimeout(remaining(self._deadline))
            rest = rest[self._sock.send(rest):]

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(_Stream(self._sock, self._deadline))


def _resolve(host: str, port: int, deadline: float) -> list[Any]:
    """getaddrinfo() has no timeout, so a thread looks up names."""
    with contextlib.suppress(ValueError):
        ipaddress.ip_address(host)
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    answers: queue.SimpleQueue[list[Any] | Exception] = queue.SimpleQueue()

    def look_up() -> None:
        try:
            answers.put(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
        except (OSError, UnicodeError) as error:
            answers.put(error)

    threading.Thread(target=look_up, name="ashlar-resolver", daemon=True).start()
    try:
        answer = answers.get(timeout=remaining(deadline))
    except queue.Empty:
        answer = socket.timeout("timed out")
    if isinstance(answer, Exception):
        raise OSError(f"cannot resolve {host}: {answer}")
    return answer


class Gateway:
    """Thread-safe."""

    def __init__(self, address: str, tls: ssl.SSLContext, connect_timeout: float) -> None:
        has_scheme = "://" in address
        url = urllib.parse.urlsplit(address if has_scheme else f"https://{address}")
        if "@" in url.netloc:
            raise ValueError("a gateway's address must not contain credentials")
        if url.scheme not in ("http", "https") or not url.hostname or url.query or url.fragment:
            raise ValueError(f"{address!r} is neither an HTTP or HTTPS URL nor HOST[:PORT]")
        self.address = address
        self._host, self._netloc, self._base = url.hostname, url.netloc, url.path.rstrip("/")
        self._port = url.port or ({"http": 80, "https": 443}[url.scheme] if has_scheme else DEFAULT_PORT)
        self._tls = tls if url.scheme == "https" else None
        self._connect_timeout = connect_timeout
        self._lock = threading.Lock()
        self._idle: list[tuple[socket.socket, float, int]] = []  # with the time and the process of its last use
        self.token: str | None = None
        self.login_lock = threading.Lock()

    def close(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for sock, _, _ in idle:
            sock.close()

    def _reuse(self) -> socket.socket | None:
        with self._lock:
            while self._idle:
                sock, used, pid = self._idle.pop()
                if time.monotonic() - used < IDLE_SECONDS and pid == os.getpid():
                    return sock
                sock.close()
        return None

    def _keep(self, sock: socket.socket) -> None:
        with self._lock:
            self._idle.append((sock, time.monotonic(), os.getpid()))
            if len(self._idle) > IDLE_MAX:
                self._idle.pop(0)[0].close()

    def _open(self, family: int, address: Any, deadline: float) -> socket.socket:
        with contextlib.ExitStack() as cleanup:
            sock = cleanup.enter_context(socket.socket(family, socket.SOCK_STREAM))
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.settimeout(remaining(deadline))
            sock.connect(address)
            if self._tls:
                sock.settimeout(remaining(deadline))
                sock = self._tls.wrap_socket(sock, server_hostname=self._host)
            cleanup.pop_all()
        return sock

    def _connect(self, deadline: float) -> socket.socket:
        def limit() -> float:
            return min(deadline, time.monotonic() + self._connect_timeout)

        try:
            *others, last = _resolve(self._host, self._port, limit())
            for family, _, _, _, address in others:
                with contextlib.suppress(OSError):
                    return self._open(family, address, limit())
            return self._open(last[0], last[4], limit())
        except OSError as error:
            raise NotSent(str(error)) from error

    def exchange(self, method: str, path: str, headers: Mapping[str, str], body: bytes | None, deadline: float,
                 repeatable: bool) -> Response:
        """A request that cannot be repeated gets a new connection, because an idle one may turn out to be dead."""
        sock = (self._reuse() if repeatable else None) or self._connect(deadline)
        connection = http.client.HTTPConnection(self._host, self._port)
        connection.sock = _Stream(sock, deadline)
        reusable = False
        try:
            connection.request(method, self._base + path, body, {"Host": self._netloc, **headers})
            with connection.getresponse() as response:
                data = bytearray()
                while len(data) <= RESPONSE_BYTES_MAX and (block := response.read(1 << 16)):
                    data += block
                if response.length or len(data) > RESPONSE_BYTES_MAX:
                    raise OSError("the response is truncated or too large")
                reusable = not response.will_close
                return Response(response.status, bytes(data))
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise NoResponse(str(error) or type(error).__name__) from error
        finally:
            if reusable:
                self._keep(sock)
            else:
                sock.close()
