# SPDX-License-Identifier: MIT
"""NBD over TLS with libnbd and QEMU, and the server's footprint."""
import contextlib
import os
import pathlib
import re
import resource
import shutil
import socket
import struct
import subprocess

import nbd
import pytest

from lib.cluster import DevCluster
from lib.env import BIN
from lib.ports import free_ports
from lib.wait import wait_until

MIB = 1 << 20


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    c = DevCluster(tmp_path_factory.mktemp("tls") / "cluster", "--mdm", "1", "--sds", "2", "--device-size", "4GiB",
                   "--pgs", "32")
    c.volume("v", "32MiB")
    yield c
    c.down()


def make_pki(top):
    top.mkdir()
    for name in ("ca", "server", "client"):
        leaf = ["-CA", "ca-cert.pem", "-CAkey", "ca-key.pem", "-addext", "basicConstraints=CA:FALSE",
                "-addext", f"extendedKeyUsage={name}Auth", "-addext", "subjectAltName=IP:127.0.0.1"]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", f"/CN={name}", "-keyout", f"{name}-key.pem", "-out", f"{name}-cert.pem",
                        *(leaf if name != "ca" else [])], cwd=top, check=True, capture_output=True)
    (top / "keys.psk").touch(mode=0o600)
    (top / "keys.psk").write_text(f"qemu:{os.urandom(32).hex()}\n")
    return top


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return make_pki(tmp_path_factory.mktemp("pki") / "own")


def tls_options(kind, pki):
    return ("--tls-psk", str(pki / "keys.psk")) if kind == "psk" else ("--tls-certificates", str(pki))


@contextlib.contextmanager
def serve(c, *options):
    port, = free_ports(1)
    log = pathlib.Path(c.logs, f"nbd-{port}.log")
    with log.open("wb") as out, subprocess.Popen(
            [f"{BIN}/ashlar", "nbd", "--volume", "v", "--listen", f"127.0.0.1:{port}", "--state-dir", c.logs, *options],
            env=c.env, stderr=out) as server:
        try:
            wait_until("the server", 60, lambda: server.poll() is not None or "event=nbd_ready" in log.read_text())
            server.port, server.log = port, log
            yield server
        finally:
            server.terminate()
    assert server.returncode == 0, log.read_text()


def connect(server, kind=None, pki=None, export="v"):
    h = nbd.NBD()
    h.set_export_name(export)
    h.set_tls(nbd.TLS_REQUIRE if kind else nbd.TLS_DISABLE)
    if kind == "psk":
        h.set_tls_username("qemu")
        h.set_tls_psk_file(str(pki / "keys.psk"))
    elif kind:
        h.set_tls_certificates(str(pki))
    h.connect_tcp("127.0.0.1", str(server.port))
    return h


@pytest.mark.parametrize("kind", ["x509", "psk"])
def test_libnbd_and_qemu(small, pki, tmp_path, kind):
    data = os.urandom(32 * MIB)
    with serve(small, *tls_options(kind, pki)) as server:
        h = connect(server, kind, pki)
        h.pwrite(data, 0)
        assert h.get_tls_negotiated() and h.pread(len(data), 0) == data
        h.shutdown()
        subprocess.run(["qemu-img", "convert", "--object", f"tls-creds-{kind},id=tls,endpoint=client,dir={pki}",
                        "--image-opts", f"driver=nbd,host=127.0.0.1,port={server.port},export=v,tls-creds=tls",
                        tmp_path / "copy"], check=True, timeout=120)
    assert (tmp_path / "copy").read_bytes() == data


@pytest.mark.parametrize("kind", ["x509", "psk"])
def test_clients_must_authenticate(small, pki, tmp_path, kind):
    foreign = make_pki(tmp_path / "foreign")
    shutil.copy(pki / "ca-cert.pem", foreign)
    shutil.copy(pki / "ca-cert.pem", tmp_path)  # without a client certificate
    with serve(small, *tls_options(kind, pki)) as server:
        for credentials in ((), (kind, foreign), ("x509", tmp_path)):
            with pytest.raises(nbd.Error):
                connect(server, *credentials)
        connect(server, kind, pki).flush()
        assert "event=nbd_tls_failed" in server.log.read_text()


def test_plaintext_gains_nothing(small, pki):
    export_name, starttls = (struct.pack(">8sII", b"IHAVEOPT", option, 0) for option in (1, 5))
    with serve(small, *tls_options("psk", pki)) as server, contextlib.ExitStack() as stack:
        running = connect(server, "psk", pki)
        idle = [stack.enter_context(socket.create_connection(("127.0.0.1", server.port), 60)) for _ in range(300)]
        connect(server, "psk", pki).flush()
        running.flush()
        for options in (export_name, starttls + export_name):
            with idle.pop().makefile("rwb", 0) as stream:
                stream.write(struct.pack(">I", 3) + options)
                assert len(stream.read()) == 18  # only the greeting


def test_disconnect_completes_queued_writes(small, pki):
    """More requests than the server takes at once, so some are still encrypted when the client shuts down."""
    data = os.urandom(2000 * 512)
    with serve(small, *tls_options("psk", pki)) as server:
        h = connect(server, "psk", pki)
        cookies = [h.aio_pwrite(data[at:at + 512], at) for at in range(0, len(data), 512)]
        h.shutdown()
        assert all(h.aio_command_completed(cookie) for cookie in cookies)
        assert connect(server, "psk", pki).pread(len(data), 0) == data


@pytest.mark.parametrize("kind, name, contents, message", [
    ("psk", "keys.psk", "", "no keys"), ("psk", "keys.psk", "qemu:abcd\n", "keys.psk:1: expected"),
    ("psk", "keys.psk", None, "all users"), ("x509", "server-key.pem", None, "all users"),
    ("x509", "ca-cert.pem", "x", "ca-cert.pem"), ("x509", "server-key.pem", "x", "server-key.pem"),
    ("x509", "ca-crl.pem", "x", "ca-crl.pem")])
def test_unusable_credentials(small, pki, tmp_path, kind, name, contents, message):
    broken = shutil.copytree(pki, tmp_path / "pki")
    if contents is None:
        (broken / name).chmod(0o644)
    else:
        (broken / name).write_text(contents)
    p = small.run("nbd", "--volume", "v", "--socket", str(tmp_path / "socket"), *tls_options(kind, broken))
    assert p.returncode in (1, 2) and message in p.stderr, p.stderr


def test_rdma_without_an_adapter_warns(small):
    with serve(small, "--transport", "rdma") as server:
        has_adapter = any(pathlib.Path("/sys/class/infiniband").glob("*"))
        assert ("no RDMA adapter" in server.log.read_text()) != has_adapter


def memory_mib(server, field="RssAnon"):
    return int(re.search(field + r":\s+(\d+)", pathlib.Path(f"/proc/{server.pid}/status").read_text())[1]) / 1024


@pytest.mark.full
def test_idle_server_returns_its_memory(small):
    with serve(small) as server:
        if "san." in pathlib.Path(f"/proc/{server.pid}/maps").read_text():
            pytest.skip("sanitizers keep freed memory")
        h = connect(server)
        h.pread(32 * MIB, 0)
        assert memory_mib(server) > 32
        wait_until("the buffers to be freed", 20, lambda: memory_mib(server) <= 16)
        print(f"idle: {memory_mib(server):.1f} MiB private, {memory_mib(server, 'VmRSS'):.1f} MiB resident")


@pytest.mark.full
def test_a_thousand_exports(small):
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    names = [f"e{i}" for i in range(999)]
    for name in names:
        small.volume(name, "8MiB")
    with serve(small, *(word for name in names for word in ("--volume", name))) as server:
        handles = {name.encode().ljust(4096): connect(server, export=name) for name in ("v", *names)}
        for block, h in handles.items():
            h.pwrite(block, 0)
        assert all(h.pread(4096, 0) == block for block, h in handles.items())
        print(f"1,000 connected exports: {memory_mib(server):.1f} MiB private")
