# SPDX-License-Identifier: MIT
"""NBD clients that disconnect or reconnect lose no write and never reach another volume."""
import os
import re
import signal

import nbd
import pytest

from lib.cluster import DevCluster
from lib.nbd_server import Server
from lib.ports import free_ports


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    cluster = DevCluster(tmp_path_factory.mktemp("reconnect") / "cluster", "--mdm", "1", "--sds", "2",
                         "--device-size", "512MiB", "--pgs", "64")
    yield cluster
    cluster.down()


def tcp_options(cluster):
    return ["--listen", f"127.0.0.1:{free_ports(1)[0]}", "--state-dir", os.path.join(cluster.logs, "sdc")]


def recreate(cluster, volume):
    cluster.ashlar("volume", "unmap", "--volume", volume, "--sdc", "sdc1")
    cluster.ashlar("volume", "delete", "--volume", volume)
    cluster.volume(volume, "16MiB")


def delete_named_binding(message):
    os.unlink(re.search(r"delete (\S+\.binding)", message).group(1))


@pytest.mark.parametrize("volume,how", [("unix", signal.SIGTERM), ("crash", signal.SIGKILL), ("tcp", signal.SIGTERM)])
def test_restart_refuses_a_name_that_moved_to_another_volume(small, volume, how):
    options = tcp_options(small) if volume == "tcp" else []
    small.volume(volume, "16MiB")
    server = Server(small, volume, [volume], *options)
    client = server.connect(volume)
    client.pwrite(b"A" * 4096, 0)
    server.proc.send_signal(how)
    server.proc.wait(60)
    # An idle client may miss a whole run of the server before it reconnects.
    assert Server(small, volume, [volume], *options).end() == 0
    small.ashlar("volume", "rename", "--volume", volume, "--name", f"{volume}-old")
    small.volume(volume, "16MiB")
    for _ in range(2):
        refused = small.run("nbd", "--volume", volume, "--socket", server.socket, *options, timeout=20)
        assert refused.returncode == 1 and "different volume" in refused.stderr
    delete_named_binding(refused.stderr)
    assert Server(small, volume, [volume], *options).connect(volume).pread(4096, 0) == bytes(4096)


def test_running_server_refuses_a_recreated_volume_that_was_in_use(small):
    small.volume("busy", "16MiB")
    server = Server(small, "busy", ["busy"])
    client = server.connect("busy")
    client.pwrite(b"A" * 4096, 0)
    recreate(small, "busy")
    server.wait_log("different volume", seconds=5)
    assert "different volume" in server.refused("busy")
    delete_named_binding(server.log())
    server.wait_log("event=export_back")
    assert server.connect("busy").pread(4096, 0) == bytes(4096)


def test_name_is_reusable_after_every_client_disconnected(small):
    small.volume("idle", "16MiB")
    server = Server(small, "idle", ["idle"])
    server.connect("idle").shutdown()
    recreate(small, "idle")
    server.wait_log("event=export_back")
    assert server.end() == 0
    recreate(small, "idle")
    assert Server(small, "idle", ["idle"]).connect("idle").get_size() == 16 << 20


@pytest.mark.parametrize("count,size", [(64, 64 << 10), (32, 1 << 20), (2000, 4096)])
def test_orderly_tcp_disconnect_completes_queued_writes(small, count, size):
    volume, options = f"disc{count}", tcp_options(small)
    small.volume(volume, "32MiB")
    server = Server(small, volume, [volume], *options)
    client = nbd.NBD()
    client.connect_uri(f"nbd://{options[1]}/{volume}")
    payload = nbd.Buffer.from_bytearray(bytearray(b"x" * size))
    errors = []
    for i in range(count):
        client.aio_pwrite(payload, i * size, lambda error: errors.append(error.value) or 1)
    client.shutdown()
    assert errors == [0] * count
    assert server.connect(volume).pread(count * size, 0).count(b"x") == count * size
