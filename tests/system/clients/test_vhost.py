# SPDX-License-Identifier: MIT
"""`ashlar vhost` against a hypervisor written in Python, which can also misbehave."""
import os
import pathlib
import random
import signal
import socket
import struct

import pytest

from lib import vhost
from lib.vhost import DISCARD, FLUSH, GET_ID, IOERR, NEXT, OK, READ, UNSUPP, WRITABLE, WRITE, WRITE_ZEROES
from lib.wait import goes_on, wait_until

MIB = 1 << 20


def serve(cluster, *volumes, options=(), size="16MiB"):
    for name in volumes:
        cluster.volume(name, size)
    return vhost.Server(cluster, volumes[0], volumes, *options)


def throttled_server(cluster, volume):
    cluster.ashlar("volume", "create", volume, "--pool", "pool1", "--size", "32MiB")
    cluster.ashlar("volume", "map", volume, "sdc1", "--bandwidth-limit", "1MiB")
    return vhost.Server(cluster, volume, [volume])


def release(cluster, volume):
    cluster.ashlar("mapping", "set", volume, "sdc1", "--bandwidth-limit", "0")


def test_commands(cluster):
    server = serve(cluster, "commands")
    client = vhost.Client(server.socket("commands"), queues=4)
    model, rng = bytearray(16 * MIB), random.Random(1)
    assert client.size() == len(model)
    for step in range(120):
        length = rng.choice((512, 4096, 5120, 126 * 4096, 2 * MIB))
        offset = rng.randrange(0, len(model) - length + 1, 512)
        how = {"queue": step % 4, "segment": None if length == 2 * MIB else rng.choice((None, 4096, 4099))}
        kind = rng.choice((READ, READ, WRITE, WRITE, DISCARD, WRITE_ZEROES))
        if kind == READ:
            assert client.read(offset, length, **how) == model[offset:offset + length]
        elif kind == WRITE:
            model[offset:offset + length] = data = rng.randbytes(length)
            client.write(offset, data, **how)
        else:
            model[offset:offset + length] = bytes(length)
            client.check(client.submit_range(kind, offset, length, flags=step % 2 if kind == WRITE_ZEROES else 0))
    client.check(client.submit(FLUSH))
    assert client.read(0, len(model)) == model
    assert client.check(client.submit(GET_ID, length=20, segment=7)) == b"commands".ljust(20, b"\0")
    client.check(client.submit_range(DISCARD, 0, len(model)))
    assert cluster.allocated("commands") == 0
    assert server.end() == 0 and not os.path.exists(server.socket("commands"))


def test_bad_requests_fail_alone(cluster):
    server = serve(cluster, "requests")
    client = vhost.Client(server.socket("requests"))
    for request, status in ((client.submit(READ, 16 * MIB, length=512), IOERR),
                            (client.submit(WRITE, 16 * MIB - 512, b"x" * 1024), IOERR),
                            (client.submit(WRITE, 1 << 64, b"x" * 512), IOERR),  # would wrap around to 0
                            (client.submit(WRITE, 0, b"x" * 100), IOERR),
                            (client.submit(DISCARD), IOERR),
                            (client.submit_range(DISCARD, 0, 4096, flags=1), UNSUPP),
                            (client.submit(DISCARD, data=bytes(32)), UNSUPP),
                            (client.submit(99), UNSUPP)):
        assert client.wait(request)[0] == status
    assert client.read(0, 16 * MIB) == bytes(16 * MIB)


@pytest.mark.parametrize("buffers", [142, 143, 515, 1024])
def test_long_chains(cluster, buffers):
    """Some drivers ignore the advertised limit. Several are in flight, next to a short one."""
    name = f"chain{buffers}"
    client = vhost.Client(serve(cluster, name).socket(name))
    data = [random.Random(i).randbytes(count * 4096) for i, count in enumerate((buffers, 1, buffers))]
    for request in [client.submit(WRITE, i * 4 * MIB, each, segment=4096) for i, each in enumerate(data)]:
        client.check(request)
    reads = [client.submit(READ, i * 4 * MIB, length=len(each), segment=4096) for i, each in enumerate(data)]
    assert [client.check(read) for read in reads] == data


def test_a_chain_that_is_too_long_fails_alone(cluster):
    server = serve(cluster, "toolong")
    client = vhost.Client(server.socket("toolong"))
    for buffers in (1055, 1056, 1057, 4094):
        header_like = struct.pack("<IIQ", WRITE, 0, 0).ljust(512, b"x")
        assert client.wait(client.submit(WRITE, 0, header_like * buffers, segment=512))[0] == IOERR
        assert client.wait(client.submit(READ, 0, length=512 * buffers, segment=512))[0] == IOERR
    assert client.read(0, 4 * MIB) == bytes(4 * MIB)
    assert "event=vhost_request_too_long" in server.log() and "event=vhost_device_stopped" not in server.log()


def test_a_long_chain_is_replayed(cluster):
    server = throttled_server(cluster, "longreplay")
    client = vhost.Client(server.socket("longreplay"))
    client.read(0, 32 * MIB)  # later requests wait 32 s for the limit
    data = random.randbytes(4 * MIB)
    write = client.submit(WRITE, 0, data, segment=4096)
    client.serial()  # overtakes it
    server.kill()
    release(cluster, "longreplay")
    server.start()
    client.connect()
    client.check(write)
    assert client.read(0, 4 * MIB) == data and "event=vhost_replay" in server.log()


def test_unusual_but_legal_messages(cluster):
    server = serve(cluster, "legal")
    client = vhost.Client(server.socket("legal"), features=vhost.F_ANY_LAYOUT | vhost.F_INDIRECT)
    assert client.offered & vhost.F_ANY_LAYOUT
    client.write(0, b"a" * 512)
    write_cache = struct.pack("<IIIB", 32, 1, 0, 0)
    assert client.message(vhost.SET_CONFIG, write_cache)[0] == struct.pack("<Q", 1)
    assert client.message(vhost.GET_CONFIG, write_cache)[0][12:] == b"\1"
    client.message(vhost.SET_VRING_KICK, struct.pack("<Q", vhost.NO_FD))
    client.kick = lambda queue: None
    for step in range(20):
        client.write(512, bytes([step]) * 512)
    assert client.read(0, 1024) == b"a" * 512 + bytes([19]) * 512
    client.stop()
    assert "event=vhost_protocol_error" not in server.log()


BAD_RINGS = {
    "loops": [(0, 16, NEXT, 0)],
    "outside the guest's shared memory": [(1 << 40, 16, 0)],
    "links outside its table": [(0, 16, NEXT, vhost.RING)],
    "no room for its status": [(0, 16, 0)],
    "readable buffer follows": [(0, 1, WRITABLE | NEXT, 1), (0, 16, 0)],
    "indirect descriptor is malformed": [(0, 17, vhost.INDIRECT)],
    "nested": [(vhost.Driver.RINGS_AT, 16, vhost.INDIRECT)],
}


def test_a_bad_ring_stops_only_its_device_until_a_reset(cluster):
    server = serve(cluster, "hostile", "neighbour")
    hostile, neighbour = (vhost.Client(server.socket(name)) for name in ("hostile", "neighbour"))
    for reason, descriptors in BAD_RINGS.items():
        for index, descriptor in enumerate(descriptors):
            hostile.descriptor(0, index, *descriptor)
        hostile.offer(0, 0)
        server.wait_log(reason)
        ignored = hostile.submit(WRITE, 0, b"x" * 512)
        neighbour.write(0, reason.encode().ljust(512))
        assert hostile.stop() == [0] and not hostile.done(ignored)
        hostile.reset()
        assert hostile.read(0, 512) == bytes(512)
        hostile.reset()
    assert server.log().count("event=vhost_device_stopped volume=hostile") == len(BAD_RINGS)


def test_bad_messages_and_second_clients_close_only_their_connection(cluster):
    server = serve(cluster, "messages")
    path = server.socket("messages")
    for message in (b"GET / HTTP/1.1\r\n\r\n", struct.pack("<III", 200, 1, 0),
                    struct.pack("<III", vhost.SET_FEATURES, 1, 0), struct.pack("<IIIQ", vhost.SET_VRING_KICK, 1, 8, 0)):
        count = server.log().count("event=vhost_disconnected")
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(path)
            s.sendall(message)
            server.wait_log("event=vhost_disconnected", count + 1)
    assert server.log().count("event=vhost_protocol_error") == 4
    client = vhost.Client(path)
    with pytest.raises(ConnectionError):
        vhost.Client(path)
    server.wait_log("another hypervisor is connected")
    client.write(0, bytes(512))
    with pytest.raises(ConnectionError):  # longer than its file
        client.message(vhost.ADD_MEM_REG, struct.pack("<5Q", 0, 1 << 40, 1 << 30, 1 << 40, 0), [client.ram_fd])
    client.connect()
    client.write(0, bytes(512))


@pytest.mark.parametrize("how", ["kill", "terminate", "reconnect"])
def test_requests_in_flight_complete_once_and_in_order(cluster, how):
    server = throttled_server(cluster, how)
    client = vhost.Client(server.socket(how))
    client.read(0, 32 * MIB)  # later requests wait 32 s for the limit
    writes = [client.submit(WRITE, 0, bytes([i]) * 4096) for i in range(16)]  # on descending heads
    client.check(client.submit(GET_ID, length=20))  # overtakes them
    if how == "kill":
        server.kill()
        release(cluster, how)
        server.start()
    elif how == "terminate":
        assert server.end() == 0 and client.reap() == 0
        release(cluster, how)
        server.start()
    else:
        client.socket.close()
        release(cluster, how)
    client.connect()
    assert [client.wait(write)[0] for write in writes] == [OK] * 16
    assert client.read(0, 4096) == bytes([15]) * 4096
    assert ("event=vhost_replay" in server.log()) == (how != "terminate")
    assert client.stop() == client.avail and client.reap() == 0


@pytest.mark.parametrize("torn", [False, True], ids=["idle", "torn"])
def test_a_guest_migrates_while_its_server_is_down(cluster, torn):
    """The journal stays behind, and the hypervisor resumes at the used index."""
    name = f"down{torn:d}"
    server = throttled_server(cluster, name)
    client = vhost.Client(server.socket(name))
    client.read(0, 32 * MIB)  # later requests wait 32 s for the limit
    writes = [client.submit(WRITE, 0, bytes([i]) * 4096) for i in range(8)]
    client.serial()  # overtakes them
    writes += [client.submit(WRITE, 0, bytes([i]) * 4096) for i in range(8, 16)]
    client.serial()
    server.kill()
    if torn:  # killed while it moved the completed request ahead of the writes
        writes.append(client.submit(GET_ID, length=20))
        _, avail, used = client.ring(0)
        struct.pack_into("<I", client.ram, used + 4 + 8 * client.seen[0], writes[-1].head)
        struct.pack_into("<HH", client.ram, avail + 4 + 2 * (client.avail[0] - 2), writes[-3].head, writes[-2].head)
    release(cluster, name)
    server.start()
    client.drop_journal()
    client.connect()
    assert [client.wait(write)[0] for write in writes] == [OK] * len(writes)
    assert client.read(0, 4096) == bytes([15]) * 4096
    assert client.stop() == client.avail and client.reap() == 0


def test_overlapping_writes_complete_in_order(cluster):
    """Otherwise a replay of the large one could overwrite the others. The third overlaps only the second."""
    server = serve(cluster, "overlap")
    client = vhost.Client(server.socket("overlap"))
    server.proc.send_signal(signal.SIGSTOP)
    writes = [client.submit(WRITE, MIB, b"a" * 15 * MIB), client.submit(WRITE, MIB - 512, b"b" * 1024),
              client.submit(WRITE, MIB - 512, b"c" * 512)]
    server.proc.send_signal(signal.SIGCONT)
    wait_until("the writes", 60, lambda: not client.reap())
    assert list(client.results.items()) == [(write, (OK, b"")) for write in writes]
    assert client.read(MIB - 512, 1536) == b"c" * 512 + b"b" * 512 + b"a" * 512


def test_a_published_request_is_not_replayed(cluster):
    """The server dies after the guest can see a completion, and before it has cleared the journal."""
    server = serve(cluster, "published")
    client = vhost.Client(server.socket("published"))
    write = client.submit(WRITE, 0, b"a" * 512)
    client.check(write)
    server.kill()
    journal = client.journal[1][0]
    os.pwrite(journal, struct.pack("<H", 0), 14)  # used_index
    os.pwrite(journal, b"\1", 16 + 16 * write.head)  # in_flight
    server.start()
    client.connect()
    assert client.read(0, 512) == b"a" * 512
    assert client.stop() == [2] and "event=vhost_replay" not in server.log()


def test_requests_wait_while_memory_is_remapped(cluster):
    server = serve(cluster, "remap")
    client = vhost.Client(server.socket("remap"))
    before = client.submit(WRITE, 0, b"a" * MIB)
    client.check(client.submit(GET_ID, length=20))
    client.message(vhost.REM_MEM_REG, client.region())
    assert client.done(before)
    during = client.submit(READ, 0, length=MIB)
    client.message(vhost.ADD_MEM_REG, client.region(), [client.ram_fd])
    assert client.check(during) == b"a" * MIB


def test_a_fenced_guest_fails_until_it_restarts(cluster):
    server = serve(cluster, "fenced", "other")
    client, other = (vhost.Client(server.socket(name)) for name in ("fenced", "other"))
    client.write(0, b"a" * 512)
    cluster.ashlar("volume", "unmap", "fenced", "sdc1")
    server.wait_log("event=vhost_device_fenced volume=fenced")
    assert client.wait(client.submit(WRITE, 0, b"b" * 512))[0] == IOERR
    other.write(0, b"c" * 512)
    cluster.ashlar("volume", "map", "fenced", "sdc1")
    server.wait_log("event=export_back volume=fenced")
    client.stop()  # a pause of the guest is no restart
    client.start()
    assert client.wait(client.submit(WRITE, 0, b"b" * 512))[0] == IOERR
    client.reset()
    assert client.read(0, 512) == b"a" * 512


def test_a_hypervisor_that_connects_while_the_volume_is_lost_gets_its_handshake(cluster):
    server = serve(cluster, "lost")
    cluster.ashlar("volume", "unmap", "lost", "sdc1")
    server.wait_log("event=export_lost")
    client = vhost.Client(server.socket("lost"))
    assert client.wait(client.submit(WRITE, 0, b"b" * 512))[0] == IOERR
    cluster.ashlar("volume", "map", "lost", "sdc1")
    server.wait_log("event=export_back")
    client.reset()
    assert client.read(0, 512) == bytes(512)


def test_read_only(cluster):
    client = vhost.Client(serve(cluster, "readonly", options=["--read-only"]).socket("readonly"))
    assert client.offered & vhost.F_RO
    assert client.wait(client.submit(WRITE, 0, b"x" * 512))[0] == IOERR
    assert client.wait(client.submit_range(DISCARD, 0, 4096))[0] == IOERR
    assert client.read(0, 512) == bytes(512)


def test_long_names_give_distinct_serial_numbers(cluster):
    names = [f"a-guest-with-a-long-name-disk{i}" for i in (1, 2)]
    for name in names:
        cluster.volume(name, "16MiB")
    server = vhost.Server(cluster, "s", names)
    clients = [vhost.Client(server.socket(name)) for name in names]
    first, second = (client.check(client.submit(GET_ID, length=20)) for client in clients)
    assert first != second and first[:12] == second[:12] == b"a-guest-wit-"


def test_usage(cluster):
    for words, text in ((["v"], "--socket-dir"), (["v", "w", "--socket", "s"], "one --socket for each"),
                        (["v", "--socket", "s", "--socket-dir", "."], "either")):
        done = cluster.run("vhost", *words)
        assert done.returncode == 2 and text in done.stderr


def test_a_second_server_on_the_socket_fences_nothing(cluster):
    server = serve(cluster, "twice")
    client = vhost.Client(server.socket("twice"))
    done = cluster.run("vhost", "twice", "--socket", server.socket("twice"))
    assert done.returncode == 1 and "in use" in done.stderr
    client.write(0, bytes(512))


def test_a_server_that_takes_no_lock_is_not_fenced(cluster):
    """As one of release 0.6.0."""
    server = serve(cluster, "unlocked")
    client = vhost.Client(server.socket("unlocked"))
    os.unlink(server.socket("unlocked") + ".lock")
    done = cluster.run("vhost", "unlocked", "--socket", server.socket("unlocked"))
    assert done.returncode == 1 and "in use" in done.stderr
    client.write(0, bytes(512))


@pytest.mark.full
def test_an_idle_server_sleeps(cluster):
    server = serve(cluster, "idle")
    client = vhost.Client(server.socket("idle"), queues=4)
    for step in range(2000):
        client.write(step * 4096, bytes(4096), queue=step % 4)
    proc = pathlib.Path(f"/proc/{server.proc.pid}")
    before = int((proc / "schedstat").read_text().split()[0])
    goes_on(server.proc, 10)
    share = (int((proc / "schedstat").read_text().split()[0]) - before) / 10e9
    status = dict(line.split(":") for line in (proc / "status").read_text().splitlines())
    own_kib = sum(int(status[key].split()[0]) for key in ("RssAnon", "RssFile"))  # RssShmem is the guest's
    print(f"idle: {share:.3%} of a core, {own_kib} KiB")
    assert share < 0.01
    assert own_kib < 16 << 10 or "asan" in (proc / "maps").read_text()


@pytest.mark.full
def test_an_io_timeout_fails_requests_and_unblocks_a_stop(make_cluster):
    cluster = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64")
    server = serve(cluster, "v", options=["--io-timeout", "3000"])
    client = vhost.Client(server.socket("v"))
    client.write(0, b"a" * 512)
    for name in ("sds1", "sds2", "sds3"):
        cluster.control("kill", name)
    read = client.submit(READ, 0, length=512)
    client.check(client.submit(GET_ID, length=20))
    assert client.stop() == [3] and client.wait(read)[0] == IOERR
    for name in ("sds1", "sds2", "sds3"):
        cluster.control("start", name)
    cluster.wait_in_sync()
    server.wait_log("event=export_back")
    client.reset()
    assert client.read(0, 512) == b"a" * 512


@pytest.mark.full
def test_a_failed_flush_follows_the_guest_to_its_next_server(make_cluster):
    """By migration, with either kind of notification, and through the journal if a server is killed."""
    cluster = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64")
    features = vhost.F_VERSION_1 | vhost.F_INDIRECT | vhost.F_FLUSH
    volumes = {"flags": features, "event": features | vhost.F_EVENT_IDX, "stays": features, "told": features}
    source = serve(cluster, *volumes, options=["--io-timeout", "3000"])
    clients = {name: vhost.Client(source.socket(name), features=bits) for name, bits in volumes.items()}
    for client in clients.values():
        client.write(0, b"a" * 512)
    for name in ("sds1", "sds2", "sds3"):
        cluster.control("kill", name)
    assert clients["told"].wait(clients["told"].submit(FLUSH))[0] == IOERR  # only one of its users sees this
    assert [client.stop() for client in clients.values()] == [[1], [1], [1], [2]]
    assert source.log().count("event=vhost_flush_failed") == 4
    assert [client.used_flags() for client in clients.values()] == [1, 0, 1, 1]  # what the specification allows
    source.kill()
    for name in ("sds1", "sds2", "sds3"):
        cluster.control("start", name)
    cluster.wait_in_sync()
    target = vhost.Server(cluster, "target", volumes)
    for name, client in clients.items():
        if name != "stays":
            client.drop_journal()
        client.path = target.socket(name)
        client.connect()
    target.kill()  # before the guests have learnt of the loss
    target.start()
    for client in clients.values():
        client.connect()
        assert [client.wait(client.submit(FLUSH))[0] for _ in range(2)] == [IOERR, IOERR]
        client.reset()
        client.check(client.submit(FLUSH))
    target.kill()
    target.start()
    for client in clients.values():
        client.connect()
        client.check(client.submit(FLUSH))


@pytest.mark.parametrize("event_index", [0, vhost.F_EVENT_IDX])
def test_a_server_that_is_killed_while_polling_leaves_no_failed_flush(cluster, event_index):
    name = f"polling{event_index}"
    server = serve(cluster, name)
    client = vhost.Client(server.socket(name), features=vhost.F_INDIRECT | vhost.F_FLUSH | event_index)
    client.write(0, b"a" * 512)
    server.kill()
    used = client.ring(0)[2]
    at, muted = (used + 4 + 8 * vhost.RING, 0x8001) if event_index else (used, 1)
    struct.pack_into("<H", client.ram, at, muted)
    server.start()
    client.connect()
    client.check(client.submit(FLUSH))


@pytest.mark.full
def test_writes_wait_for_space(make_cluster):
    cluster = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64", "--device-size", "256MiB")
    server = serve(cluster, "filler", "waiter", size="512MiB")
    filler, waiter = (vhost.Client(server.socket(name)) for name in ("filler", "waiter"))

    def fill(client, volume):
        for offset in range(0, 512 * MIB, 4 * MIB):
            request = client.submit(WRITE, offset, b"x" * 4 * MIB)
            wait_until("a write", 30, lambda: client.done(request) or f"for_space volume={volume}" in server.log())
            if not client.done(request):
                return offset, request
            client.check(request)
        raise AssertionError("the pool did not fill up")
    _, refused = fill(filler, "filler")
    offset, held = fill(waiter, "waiter")
    assert filler.read(0, 512) == b"x" * 512
    filler.stop()
    assert filler.wait(refused)[0] == IOERR
    filler.start()

    server.proc.send_signal(signal.SIGTERM)  # leaves the held write to the next process
    assert server.proc.wait(60) == 0 and not waiter.done(held)
    server.start()
    for client in (filler, waiter):
        client.connect()
    filler.check(filler.submit_range(DISCARD, 0, 512 * MIB))
    waiter.check(held)
    assert waiter.read(offset, 4 * MIB) == b"x" * 4 * MIB
