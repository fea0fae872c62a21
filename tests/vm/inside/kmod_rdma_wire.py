# SPDX-License-Identifier: MIT
"""In the guest: an SDS that violates proto/wire/rdma.h loses its connection, with a logged reason, and cannot touch
pages outside a request's lifetime. Argument: the module."""
import concurrent.futures
import ctypes
import fcntl
import mmap
import os
import socket
import struct
import time
import unittest

import client
import ctl
import kmod_rdma_lib as rdma
import softroce
from server import HDR, HELLO, Message, sums

ENVELOPE = struct.Struct("<BBHIQII")
PLAIN, PLACED = 0, 3
RDMA_WRITE, SEND, SEND_WITH_INVALIDATE = 0, 2, 9  # enum ibv_wr_opcode
REMOTE_ACCESS_ERROR = -10
OFFER = struct.pack("<IBBHIHH16x", 0x52687341, 1, 1, 2, 16384, 12, 32)
SDS, PORT, MODE_RDMA, NO_PROBE = 9, 7072, 2, 8
DATA = os.urandom(16384)
LOG_INTERVAL_S = 0.6  # the kernel's rate limit is ten lines in 5 s

verbs = ctypes.CDLL(os.path.join(client.BIN, "libraw_target.so"))
background = concurrent.futures.ThreadPoolExecutor()


def post(opcode, data, address=0, key=0):
    return verbs.target_post(opcode, data, len(data), ctypes.c_uint64(address), ctypes.c_uint32(key))


def send(body, kind=PLAIN, returned=0, length=None, region=(0, 0, 0), invalidate=0):
    envelope = ENVELOPE.pack(kind, 0, returned, length or len(body), *region)
    post(SEND_WITH_INVALIDATE if invalidate else SEND, envelope + body, key=invalidate)


class Request:
    """The next message from the module."""

    def __init__(self):
        buffer = ctypes.create_string_buffer(32768)
        assert verbs.target_receive(buffer) > 0
        self.region = self.address, self.key, _ = ENVELOPE.unpack_from(buffer)[4:]
        self.header = Message(*HDR.unpack_from(buffer, ENVELOPE.size))
        self.payload = buffer.raw[ENVELOPE.size + HDR.size:]
        self.read_reply = self.header.reply().pack() + sums(0, DATA)

    def write(self, data, offset=0):
        return post(RDMA_WRITE, data, self.address + offset, self.key)

    def answer(self, invalidate):
        assert self.write(DATA) == 0
        send(self.read_reply, PLACED, region=self.region, invalidate=invalidate)


def accept():
    assert verbs.target_accept(OFFER, len(OFFER)) == 0
    request = Request()
    hello = HELLO.unpack_from(request.payload)
    send(request.header.reply().pack() + HELLO.pack(hello[0], 1, 1, 2, 0, *hello[5:7], SDS, 1, *[0] * 6, bytes(60)))


VIOLATIONS = {
    "envelope length differs": lambda r: send(r.read_reply, length=9000),
    "more credits than were spent": lambda r: send(r.read_reply, returned=500),
    "message header is split": lambda r: send(r.read_reply[:40]),
    "read data was not placed": lambda r: send(r.read_reply + DATA[:4096]),
    "placed with the wrong key": lambda r: send(r.read_reply, PLACED, region=(r.address, r.key ^ 1, len(DATA))),
    "exactly one message": lambda r: send(r.read_reply + bytes(64), PLACED, region=r.region),
    "invalidated the wrong key": lambda r: send(r.header.reply(op=34, tag=0, length=0).pack(), invalidate=r.key),
}


class FaultyServer(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.address = softroce.loopback().address
        assert verbs.target_listen(cls.address.encode(), b"%d" % PORT) == 0

    def setUp(self):
        client.load_module()
        rdma.load_transport()
        self.ctl = open(ctl.CTL, "r+b", buffering=0)
        ctl.known(self.ctl)
        ip = ctl.IP[:12] + socket.inet_aton(self.address)
        address = struct.pack("=16sHBB", ip, PORT, 0, 3)
        ctl.tell(self.ctl, ctl.ADDRESSES, ctl.ADDRESSES_F, SDS, 0, MODE_RDMA, 1, 0, address)
        rows, _keep = ctl.array(ctl.ROW_F, *((5, SDS, 0, pg, 0, ip, PORT, 0, 0) for pg in range(8)))
        ctl.tell(self.ctl, ctl.ROWS, ctl.ROWS_F, 5, rows, 8, 0)
        ctl.commit(self.ctl, 5)
        fcntl.ioctl(self.ctl, ctl.MAP, bytearray(ctl.volume(flags=NO_PROBE)))
        self.fd = os.open("/dev/ashlar0", os.O_RDWR | os.O_DIRECT)
        self.pages = mmap.mmap(-1, 2 * len(DATA))

    def tearDown(self):
        ctl.tell(self.ctl, ctl.UNMAP, ctl.UNMAP_F, 1, 1, 0)
        os.close(self.fd)
        self.ctl.close()
        rdma.unload_transport()
        client.unload_module()

    def start(self, call):
        """Starts I/O on the first half of the pages."""
        return background.submit(call, self.fd, [memoryview(self.pages)[:len(DATA)]], 0)

    def check_read(self, reading):
        self.assertEqual(reading.result(60), len(DATA))
        self.assertTrue(self.pages[:] == DATA + bytes(len(DATA)))

    def test_violations_close_the_connection(self):
        for i, (reason, violate) in enumerate(VIOLATIONS.items()):
            self.pages[:] = bytes(len(self.pages))
            reading = self.start(os.preadv)
            if not i:
                accept()
            violate(Request())
            time.sleep(LOG_INTERVAL_S)
            accept()
            request = Request()
            request.answer(request.key)
            self.check_read(reading)
            self.assertIn(reason, client.run("dmesg"))

    def check_late_write(self, remote_invalidation):
        reading = self.start(os.preadv)
        accept()
        request = Request()
        request.answer(request.key if remote_invalidation else 0)
        self.check_read(reading)
        self.assertEqual(request.write(bytes(512)), REMOTE_ACCESS_ERROR)
        self.check_read(reading)

    def test_late_write_after_remote_invalidation(self):
        self.check_late_write(True)

    def test_late_write_after_local_invalidation(self):
        self.check_late_write(False)

    def test_write_beyond_the_request(self):
        reading = self.start(os.preadv)
        accept()
        self.assertEqual(Request().write(DATA[:512], len(DATA)), REMOTE_ACCESS_ERROR)
        accept()
        Request().answer(0)
        self.check_read(reading)

    def test_pages_of_a_write_are_read_only(self):
        writing = self.start(os.pwritev)
        accept()
        self.assertEqual(Request().write(DATA[:512]), REMOTE_ACCESS_ERROR)
        accept()
        send(Request().header.reply(length=0).pack())
        self.assertEqual(writing.result(60), len(DATA))
        self.assertTrue(self.pages[:] == bytes(len(self.pages)))


if __name__ == "__main__":
    client.main()
