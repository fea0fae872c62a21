# SPDX-License-Identifier: MIT
"""Questions to an NVMe/TCP portal that the kernel's initiator cannot answer. Every failure is an OSError."""
import contextlib
import hashlib
import ipaddress
import socket
import struct

Address = tuple[str, int]

DISCOVERY = "nqn.2014-08.org.nvmexpress.discovery"
TIMEOUT_SECONDS = 2
IC_REQUEST, COMMAND, RESPONSE, C2H_DATA = 0, 4, 5, 7
GET_LOG_PAGE, FABRICS = 0x02, 0x7f
PROPERTY_SET, CONNECT = 0, 1
CONFIGURATION, ENABLED = 0x14, 0x460001
DISCOVERY_LOG, ENTRY_BYTES = 0x70, 1024
CONNECT_INVALID_HOST = 0x184
PDU_BYTES_MAX = 1 << 20
PORTALS_MAX = 512


def parse(text: str) -> Address:
    host, _, port = text.rpartition(":")
    return host.strip("[]"), int(port)


def host_id(host: str) -> bytes:
    return hashlib.sha256(host.encode()).digest()[:16]


def check_reachable(address: Address) -> None:
    socket.create_connection(address, TIMEOUT_SECONDS).close()


class AdminQueue:
    def __init__(self, address: Address) -> None:
        self._socket = socket.create_connection(address, TIMEOUT_SECONDS)

    def close(self) -> None:
        self._socket.close()

    def _receive(self, length: int) -> bytes:
        data = b""
        while len(data) < length:
            if not (part := self._socket.recv(length - len(data))):
                raise ConnectionError("the portal closed the connection")
            data += part
        return data

    def _pdu(self) -> bytes:
        header = self._receive(8)
        length = int.from_bytes(header[4:], "little")
        if not 24 <= length <= PDU_BYTES_MAX:
            raise ConnectionError("the portal does not speak NVMe/TCP")
        return header + self._receive(length - 8)

    def execute(self, opcode: int, kind: int, dwords: tuple[int, int, int], data: bytes = b"",
                length: int = 0) -> tuple[int, bytes]:
        """Returns the status and the data."""
        header = struct.pack("<BxBBI", COMMAND, 72, 72 if data else 0, 72 + len(data))
        entry = struct.pack("<BBHI24xI3xB3I12x", opcode, 0x40, 1, kind, len(data) or length, 0x01 if data else 0x5a,
                            *dwords)
        self._socket.sendall(header + entry + data)
        received = b""
        while (pdu := self._pdu())[0] == C2H_DATA and len(received) < length:
            received += pdu[pdu[3]:]
            if pdu[1] & 8:  # no response follows
                return 0, received
        if pdu[0] != RESPONSE:
            raise ConnectionError("the portal sent an unexpected PDU")
        return int.from_bytes(pdu[22:24], "little") >> 1 & 0x7ff, received

    def connect(self, subsystem: str, host: str) -> int:
        self._socket.sendall(struct.pack("<BxBxI120x", IC_REQUEST, 128, 128))
        self._pdu()
        data = struct.pack("<16sH238x256s256s256x", host_id(host), 0xffff, subsystem.encode(), host.encode())
        return self.execute(FABRICS, CONNECT, (0, 31, 0), data)[0]

    def discovery_log(self, offset: int, length: int) -> bytes:
        status, data = self.execute(GET_LOG_PAGE, 0, (DISCOVERY_LOG | length // 4 - 1 << 16, 0, offset), length=length)
        if status or len(data) != length:
            raise ConnectionError(f"discovery failed with the status {status:#x}")
        return data


def refuses(address: Address, subsystem: str, host: str) -> bool:
    """Whether the subsystem is not published to the host. A target node that has no map yet does not say so."""
    with contextlib.closing(AdminQueue(address)) as queue:
        return queue.connect(subsystem, host) == CONNECT_INVALID_HOST


def discover(address: Address, subsystem: str, host: str) -> set[Address]:
    """The portals of the target nodes that are up."""
    with contextlib.closing(AdminQueue(address)) as queue:
        if queue.connect(DISCOVERY, host) or queue.execute(FABRICS, PROPERTY_SET, (0, CONFIGURATION, ENABLED))[0]:
            raise ConnectionError("the portal refused discovery")
        count = min(int.from_bytes(queue.discovery_log(0, 16)[8:], "little"), PORTALS_MAX)
        entries = [queue.discovery_log(ENTRY_BYTES * (index + 1), ENTRY_BYTES) for index in range(count)]
    result = set()
    for entry in entries:
        port, name, ip = (field.rstrip(b" \0").decode(errors="replace")
                          for field in (entry[32:64], entry[256:512], entry[512:768]))
        with contextlib.suppress(ValueError):
            if name == subsystem:
                ipaddress.ip_address(ip)
                result.add((ip, int(port)))
    return result
