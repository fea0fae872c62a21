# SPDX-License-Identifier: MIT
"""The Python client against real gateways, and against a network that loses, delays and garbles responses."""
import concurrent.futures
import contextlib
import http.client
import http.server
import inspect
import pathlib
import re
import socket
import subprocess
import sys
import threading

import pytest

from lib import python_client
from lib.access import PASSWORD, Shell, create_user
from lib.cluster import DevCluster
from lib.env import ROOT
from lib.gateway import SMALL, Api, add_pool, second_gateway
from lib.native_api import Native
from lib.ports import free_ports

MIB = 1 << 20


class Proxy(http.server.ThreadingHTTPServer):
    """Relays to a gateway, and records the changes. `fault` replaces the response to the next one."""

    def __init__(self, url):
        super().__init__(("127.0.0.1", 0), Relay)
        self.upstream, self.url = url.removeprefix("http://"), f"http://127.0.0.1:{self.server_port}"
        self.changes, self.logins, self.fault, self.edit = [], 0, None, lambda path, body: body
        self.ended = threading.Event()


class Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def relay(self):
        proxy, fault = self.server, None
        with contextlib.closing(http.client.HTTPConnection(proxy.upstream, timeout=60)) as gateway:
            gateway.request(self.command, self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))),
                            dict(self.headers))
            response = gateway.getresponse()
            body = proxy.edit(self.path, response.read())
        if self.path.endswith("/login"):
            proxy.logins += 1
        elif self.command != "GET":
            proxy.changes.append(self.headers["Idempotency-Key"])
            fault, proxy.fault = proxy.fault, None
        self.close_connection = bool(fault)
        with contextlib.suppress(OSError):
            (fault or Relay.answer)(self, response.status, body)

    do_GET = do_POST = do_PATCH = do_DELETE = relay

    def answer(self, status, body, missing=0):
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body) + missing, body))

    def drop(self, status, body):
        pass

    def truncate(self, status, body):
        self.answer(status, body, missing=1)

    def bad_gateway(self, status, body):
        self.answer(502, b"<html>")

    def drip(self, status, body):
        self.wfile.write(b"HTTP/1.1 200 -\r\nEndless: ")
        while not self.server.ended.wait(0.05):
            self.wfile.write(b"x")


@pytest.fixture(scope="module")
def ashlar_api():
    return python_client.load()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("client") / "cluster", *SMALL, "--gateway", "https", "--secure")
    try:
        _, made.plain_gateway = second_gateway(made)
        yield made
    finally:
        made.down()


@pytest.fixture
def connect(ashlar_api, cluster):
    env = cluster.env
    defaults = {"user": env["ASHLAR_GATEWAY_USER"], "password": env["ASHLAR_GATEWAY_PASSWORD"],
                "ca_file": env["ASHLAR_GATEWAY_CA"]}
    with contextlib.ExitStack() as stack:
        yield lambda *gateways, **options: stack.enter_context(
            ashlar_api.Client(gateways or env["ASHLAR_GATEWAY"], **defaults | options))


@pytest.fixture
def api(connect):
    return connect()


@pytest.fixture
def create(api):
    pool, = api.list_pools(name="pool1")
    return lambda client, name, **more: client.create_volume(name=name, pool_id=pool["id"], size_bytes=MIB, **more)


@pytest.fixture
def proxy(cluster):
    with Proxy(cluster.plain_gateway) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.ended.set()
        server.shutdown()


@pytest.fixture
def silent():
    """The address of a port that accepts connections and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


def test_every_operation_is_a_method_and_every_code_an_exception(ashlar_api, cluster):
    document = Native(cluster).document
    names = [re.sub("(?=[A-Z])", "_", operation["operationId"]).lower()
             for item in document["paths"].values() for operation in item.values()]
    methods = [name for name, _ in inspect.getmembers(ashlar_api.Client, inspect.isfunction) if name[0] != "_"]
    assert methods == sorted([*names, "close", "wait"])
    assert {error.code for error in ashlar_api.ApiError.__subclasses__()} == set(
        document["components"]["schemas"]["Problem"]["x-codes"])


def test_the_manuals_example(cluster):
    _, section = pathlib.Path(ROOT, "docs/reference/api.md").read_text().split("\n## Python client\n")
    example, = re.findall(r"```python\n(.*?)```", section, re.S)
    output = subprocess.check_output([sys.executable, "-S", "-W", "error", "-c", example], text=True, timeout=120,
                                     env=cluster.env | {"PYTHONPATH": str(python_client.source_tree())})
    assert output == "web volume\nweb-monday snapshot\nalready_exists name\n"


def test_null_is_sent_and_an_absent_argument_is_not(api, create):
    volume = create(api, "nulls", labels={"a": "1+ &%20", "b": "2"})
    assert api.update_volume(volume["id"], labels={"b": None})["labels"] == {"a": "1+ &%20"}
    assert [found["id"] for found in api.list_volumes(labels="a=1+ &%20", thick=False)] == [volume["id"]]
    with pytest.raises(ValueError, match="parent_id cannot be None"):
        list(api.list_volumes(parent_id=volume["parent_id"]))


def test_a_change_can_depend_on_an_etag(ashlar_api, api, create):
    first = create(api, "matched")
    second = api.update_volume(first["id"], labels={"a": "b"}, if_match=first["etag"])
    with pytest.raises(ashlar_api.PreconditionFailedError):
        api.delete_volume(first["id"], if_match=first["etag"])
    api.delete_volume(first["id"], if_match=second["etag"])


def test_errors_have_a_class_a_code_and_a_field(ashlar_api, api, connect, create):
    with pytest.raises(ashlar_api.InvalidError) as caught:
        create(api, "no spaces")
    assert (caught.value.code, caught.value.status, caught.value.field) == ("invalid", 400, "name")
    with pytest.raises(ashlar_api.NotFoundError):
        api.delete_volume(create(api, "kept")["id"] + "?force=true")
    with pytest.raises(ValueError):
        api.get_volume("")
    for login in ({"password": "not the password"}, {"user": None, "password": None, "api_key": "unknown"}):
        with pytest.raises(ashlar_api.UnauthenticatedError):
            connect(**login).get_volume("1")


def test_an_untrusted_certificate_is_refused(ashlar_api, connect):
    with pytest.raises(ashlar_api.CertificateError):
        connect(ca_file=None).get_volume("1")


def test_threads_share_one_login_and_renew_it(cluster, connect, create, proxy):
    create_user(cluster, "threads", "FrontendConfig")
    client = connect(proxy.url, user="threads", password=PASSWORD)
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        def create_all(names):
            made = threads.map(lambda name: create(client, name, labels={"threads": ""}), names)
            assert [volume["name"] for volume in made] == names

        names = [f"thread{i}" for i in range(16)]
        create_all(names[:8])
        Shell(cluster)("user", "reset-password", "threads", stdin=PASSWORD)  # ends the session
        create_all(names[8:])
    assert proxy.logins == 2
    assert sorted(volume["name"] for volume in client.list_volumes(labels="threads", page_size=3)) == sorted(names)


def test_it_fails_over_from_dead_and_silent_gateways(cluster, connect, create, silent):
    process, url = second_gateway(cluster)
    client = connect(f"127.0.0.1:{free_ports(1)[0]}", silent, url, cluster.env["ASHLAR_GATEWAY"], connect_timeout=1)
    volume = create(client, "failover")
    process.kill()
    process.wait()
    assert client.update_volume(volume["id"], name="failed-over")["name"] == "failed-over"


def test_a_call_ends_by_its_deadline(ashlar_api, connect, create, silent):
    with pytest.raises(ashlar_api.UnreachableError, match="timed out"):
        create(connect(f"http://{silent}"), "never", timeout=0.3)


@pytest.mark.parametrize("fault", [Relay.drop, Relay.truncate, Relay.bad_gateway], ids=lambda fault: fault.__name__)
def test_without_the_feature_a_change_is_not_repeated(ashlar_api, api, connect, create, proxy, fault):
    proxy.fault, proxy.edit = fault, lambda path, body: body.replace(b'"idempotency"', b'"other"')
    with pytest.raises(ashlar_api.OutcomeUnknownError) as caught:
        create(connect(proxy.url, proxy.url), f"once-{fault.__name__}")
    assert (proxy.changes, caught.value.idempotency_key) == ([None], None)
    assert list(api.list_volumes(name=f"once-{fault.__name__}"))


@pytest.mark.parametrize("fault", [Relay.drop, Relay.truncate, Relay.bad_gateway], ids=lambda fault: fault.__name__)
def test_a_change_is_retried_with_its_key(api, connect, create, proxy, fault):
    client, proxy.fault = connect(proxy.url), fault
    volume = create(client, f"retried-{fault.__name__}")
    proxy.fault = fault
    snapshot = client.snapshot_volume(volume["id"])
    assert [each["id"] for each in api.list_volumes(parent_id=volume["id"])] == [snapshot["id"]]
    proxy.fault = fault
    client.delete_volume(snapshot["id"])
    assert proxy.changes[::2] == proxy.changes[1::2] and len(set(proxy.changes) - {None}) == 3


def test_an_unknown_outcome_is_resolved_with_its_key_and_an_api_key(ashlar_api, cluster, api, connect, create, proxy):
    key = cluster.ashlar("api-key", "create", "driver", "--role", "FrontendConfig")["key"]
    client = connect(proxy.url, user=None, password=None, api_key=key)
    create(client, "prepared")  # only the first change queries the features
    proxy.fault = Relay.drip
    with pytest.raises(ashlar_api.OutcomeUnknownError, match="timed out") as caught:
        create(client, "resolved", timeout=3)
    volume = create(client, "resolved", idempotency_key=caught.value.idempotency_key)
    assert [each["id"] for each in api.list_volumes(name="resolved")] == [volume["id"]] and proxy.logins == 0


@pytest.mark.ci
def test_waiting_for_operations(ashlar_api, cluster, api, connect, create, proxy):
    target = str(int(add_pool(cluster, Api(cluster), "target"), 16))
    volume = create(api, "moving")
    assert api.wait(volume) is None
    started = api.migrate_volume(volume["id"], pool_id=target)
    assert (api.wait(started)["state"], api.get_volume(volume["id"])["pool_id"]) == ("succeeded", target)
    proxy.edit = lambda path, body: body.replace(b'"succeeded"', b'"paused"')
    client = connect(proxy.url)
    client.get_volume(volume["id"])  # logs in
    with pytest.raises(ashlar_api.OperationTimeoutError, match="paused"):
        client.wait(started, timeout=3)
    api.delete_volume(volume["id"])
    with pytest.raises(ashlar_api.OperationFailedError, match="the volume was deleted"):
        api.wait(started["operation_id"])
