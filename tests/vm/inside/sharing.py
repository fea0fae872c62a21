# SPDX-License-Identifier: MIT
"""In the guest: several workers, volumes and paths, against scripted data servers."""
import concurrent.futures
import errno
import fcntl
import os
import re
import socket
import struct
import sys
import threading
import unittest

sys.dont_write_bytecode = True

import ctl  # noqa: E402
import wire  # noqa: E402
from server import BLOCK, CHUNK, OP_FLUSH, OP_WRITE, Server  # noqa: E402
from wire import read, wait_until, write  # noqa: E402

WORKERS = 3
TCP, RDMA = 1, 2
MODE_RDMA = 2
NO_PROBE = 8


def paths():
    """Each as (port, transport, state, active)."""
    with open("/sys/class/misc/ashlar-ctl/paths", encoding="ascii") as f:
        return {(int(w[2].rsplit(":", 1)[1]), w[3], w[4], w[5] == "1") for w in map(str.split, f)}


class Sharing(wire.Module):
    parameters = (f"workers={WORKERS}",)

    def setUp(self):
        super().setUp()
        self.threads = concurrent.futures.ThreadPoolExecutor(16)

    def addresses(self, *ports, sds=9, reactor=0, mode=0, role=0, transports=TCP, reserved=0):
        packed = b"".join(struct.pack("=16sHBB", ctl.IP, port, role, transports) for port in ports)
        ctl.tell(self.ctl, ctl.ADDRESSES, ctl.ADDRESSES_F, sds, reactor, mode, len(ports), reserved, packed)

    def write_every_chunk(self, fd, byte):
        for chunk in range(8):
            write(fd, chunk * CHUNK, byte * BLOCK)
            self.assertEqual(read(fd, chunk * CHUNK), byte * BLOCK)

    def test_malformed_addresses_are_refused(self):
        cases = [((), {}), ((0,), {}), (range(1, 10), {})]
        cases += [((1,), {field: value}) for field, value in (
            ("sds", 0), ("reactor", 64), ("mode", 3), ("role", 4), ("transports", 0), ("transports", 4),
            ("reserved", 1))]
        for ports, fields in cases:
            with self.subTest(ports=ports, **fields):
                with self.assertRaises(OSError) as e:
                    self.addresses(*ports, **fields)
                self.assertEqual(e.exception.errno, errno.EINVAL)

    def test_malformed_replicas_are_refused(self):
        self.map()
        for pool, pg, count, reserved, error in ((6, 0, 1, 0, errno.ENOENT), (5, 8, 1, 0, errno.EINVAL),
                                                 (5, 0, 0, 0, errno.EINVAL), (5, 0, 4097, 0, errno.EINVAL),
                                                 (5, 0, 1, 1, errno.EINVAL)):
            address, _keep = ctl.array(ctl.REPLICA_F, (1, 20, 21, 0, 0, pg, 2, 0, 0, 0))
            with self.assertRaises(OSError) as e:
                ctl.tell(self.ctl, ctl.REPLICAS, ctl.ROWS_F, pool, address, count, reserved)
            self.assertEqual(e.exception.errno, error)
        self.assertRaises(FileNotFoundError, ctl.tell, self.ctl, ctl.NEAREST, ctl.NEAREST_F, 2, 1)
        ctl.tell(self.ctl, ctl.NEAREST, ctl.NEAREST_F, 1, 1)
        self.write_every_chunk(self.open(os.O_RDWR), b"a")  # without replicas, from the primaries

    def test_failover_keeps_the_queue_and_raises_the_path(self):
        second = Server(wire.SYSTEM, 9)
        second.data = self.server.data
        self.addresses(self.server.port, second.port)
        self.map()
        fd = self.open(os.O_RDWR)
        self.write_every_chunk(fd, b"a")
        before = {r.offset: r for r in self.server.requests if r.op == OP_WRITE}
        self.assertTrue(before and second.requests, "both paths carry load")
        self.server.out_of_reach()
        self.write_every_chunk(fd, b"b")
        after = {r.offset: r for r in second.requests if r.op == OP_WRITE}
        for offset, old in before.items():
            self.assertEqual(after[offset].queue, old.queue)
            self.assertGreater(after[offset].path, old.path)
        self.assertIn((self.server.port, "tcp", "down", False), paths())
        self.server.close()
        self.server = Server(wire.SYSTEM, 9, port=self.server.port)
        self.server.data = second.data
        wait_until("the repaired path to carry load", 30,
                   lambda: self.write_every_chunk(fd, b"c") or self.server.requests)
        second.close()

    def relay_search(self, *candidates):
        """Reads from an unreachable SDS. Of the (SDS, reactor) candidates, only the last accepts connections.
        Returns the SDS of each connection that the module gave up, in order."""
        relay = Server(wire.SYSTEM, candidates[-1][0])
        relay.data = self.server.data
        self.addCleanup(relay.close)
        refusing = self.enterContext(socket.socket())
        refusing.bind(("127.0.0.1", 0))
        for device, (sds, reactor) in enumerate(candidates, 20):
            port = relay.port if (sds, reactor) == candidates[-1] else refusing.getsockname()[1]
            address, _keep = ctl.array(ctl.DEVICE_F, (device, sds, ctl.IP, port, reactor, 5))
            ctl.tell(self.ctl, ctl.DEVICES, ctl.MANY_F, address, 1, 0)
        wire.run("dmesg", "--clear")
        self.server.out_of_reach()
        self.map(flags=NO_PROBE)
        self.assertEqual(self.threads.submit(read, self.open(), 0).result(150), self.server.data[:BLOCK])
        return [int(sds) for sds in re.findall(r"event=sds_not_reached sds=(\d+)", wire.run("dmesg"))]

    def test_relay_search_tries_one_reactor_per_sds_first(self):
        lost = self.relay_search((11, 0), (11, 1), (11, 2), (11, 3), (12, 0))
        self.assertIn(lost[:3], ([9, 11], [9, 11, 12]))  # a slow guest may also give up on the relay once

    def test_relay_search_falls_back_to_the_other_reactors(self):
        self.relay_search((11, 1), (11, 0))

    def test_only_auto_falls_back_to_tcp(self):
        self.addresses(self.server.port, transports=TCP | RDMA, mode=MODE_RDMA)
        self.map(flags=NO_PROBE)
        pending = self.threads.submit(read, self.open(), 0)
        wait_until("RDMA to fail", 30, lambda: paths() == {(self.server.port, "rdma", "down", False)})
        self.assertEqual(self.server.paths, [])
        self.addresses(self.server.port, transports=TCP | RDMA)
        self.assertEqual(pending.result(150), self.server.data[:BLOCK])
        self.assertIn((self.server.port, "tcp", "up", True), paths())
        self.assertRegex(wire.run("dmesg"), f'event=path_down .*:{self.server.port} transport=rdma why="no local RDMA')

    def test_an_older_agent_drops_the_addresses(self):
        self.addresses(self.server.port, mode=MODE_RDMA)
        self.ctl.close()
        self.ctl = open(ctl.CTL, "r+b", buffering=0)
        self.map()
        self.write_every_chunk(self.open(os.O_RDWR), b"a")

    def test_a_stuck_volume_leaves_the_others_running(self):
        self.map()
        fcntl.ioctl(self.ctl, ctl.MAP, bytearray(ctl.volume(id_=2, node=3, size=8 * CHUNK, name=b"stuck")))
        fd = self.open(os.O_RDWR)
        self.fds.append(os.open("/dev/ashlar1", os.O_RDWR | os.O_DIRECT))
        self.server.answer = lambda srv, conn, request, data: request.node == 3 or srv.good(conn, request, data)
        stuck = [self.threads.submit(write, self.fds[-1], chunk * CHUNK, bytes(BLOCK)) for chunk in range(8)]
        wait_until("the writes to arrive", 30, lambda: sum(r.op == OP_WRITE for r in self.server.requests) >= 8)
        self.write_every_chunk(fd, b"a")
        os.fsync(fd)
        self.assertFalse(any(request.done() for request in stuck))
        ctl.tell(self.ctl, ctl.UNMAP, ctl.UNMAP_F, 2, 1, 0)
        self.assertEqual({request.exception(150).errno for request in stuck}, {errno.EIO})
        self.write_every_chunk(fd, b"b")

    def test_flush_fails_after_a_split_write_lost_its_first_part(self):
        self.map()
        fd = self.open(os.O_RDWR)
        reported = threading.Event()

        def delay_second_part(srv, conn, request, data):
            if request.op == OP_WRITE and request.offset == CHUNK and not (reported.is_set() and request.gen == 20):
                conn.sendall(request.reply(status=wire.server.RETRY, length=0).pack())
            else:
                srv.good(conn, request, data)
        self.server.answer = delay_second_part
        split = self.threads.submit(write, fd, CHUNK - BLOCK, bytes(2 * BLOCK))
        wait_until("the first part", 30, lambda: (wire.attr("writes"), wire.attr("outstanding")) == ("2", "1"))
        self.rows(9, self.server.port, gen=20, cold_at=20)
        self.assertRaises(OSError, os.fsync, fd)
        reported.set()
        split.result(150)
        self.assertRaises(OSError, os.fsync, fd)
        os.fsync(self.reopen())

    def test_an_exclusive_mapping_flushes_only_after_writes_until_the_agent_changes(self):
        def requests_of_flush():
            before = sum(r.op == OP_FLUSH for r in self.server.requests)
            os.fsync(fd)
            return sum(r.op == OP_FLUSH for r in self.server.requests) > before
        self.map()
        fd = self.open(os.O_RDWR)
        self.assertRaises(FileNotFoundError, ctl.tell, self.ctl, ctl.EXCLUSIVE, ctl.EXCLUSIVE_F, 2, 1)
        ctl.tell(self.ctl, ctl.EXCLUSIVE, ctl.EXCLUSIVE_F, 1, 1)
        self.assertEqual([requests_of_flush(), requests_of_flush()], [True, False])
        write(fd, 0, bytes(BLOCK))
        self.assertEqual([requests_of_flush(), requests_of_flush()], [True, False])
        self.ctl.close()
        self.ctl = open(ctl.CTL, "r+b", buffering=0)
        ctl.commit(self.ctl, 10)
        self.assertEqual([requests_of_flush(), requests_of_flush()], [True, True])

    def test_partitions_are_scanned_only_with_probing(self):
        self.server.data[:512] = bytes(446) + struct.pack("<4xB3xII", 0x83, 2048, 2048) + bytes(48) + b"\x55\xaa"
        self.map(flags=NO_PROBE)
        self.open()
        self.assertEqual((wire.attr("probe"), self.server.requests), ("0", []))
        fcntl.ioctl(self.ctl, ctl.UPDATE, ctl.volume(size=8 * CHUNK))
        self.open()
        self.assertEqual(wire.attr("probe"), "1")
        self.assertTrue(os.path.exists("/sys/block/ashlar0/ashlar0p1"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
