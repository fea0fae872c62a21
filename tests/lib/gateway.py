# SPDX-License-Identifier: MIT
"""A REST client for tests, and helper processes that end with their cluster."""
import pathlib
import re
import subprocess
import sys
import types
from urllib.parse import urlsplit

import requests

from lib.env import ROOT
from lib.ports import free_ports, listens
from lib.wait import wait_until

SMALL = ("--sds", "3", "--pgs", "64", "--device-size", "64GiB")
HEADER = {"X-Ashlar-Request": "1"}


class ApiError(Exception):
    def __init__(self, status, body):
        super().__init__(body)
        assert body["httpStatusCode"] == status
        self.status, self.code, self.message = status, body["errorCode"], body["message"]


class Api:
    def __init__(self, cluster, url=None, login=None):
        env = cluster.env
        self.url = url or env["ASHLAR_GATEWAY"]
        self.login = login or (env["ASHLAR_GATEWAY_USER"], env["ASHLAR_GATEWAY_PASSWORD"])
        self.session = requests.Session()
        self.session.trust_env = False
        self.session.verify = env.get("ASHLAR_GATEWAY_CA", True)
        self.token = self.raw("GET", "/api/login", auth=self.login).json()
        assert self.token.isalnum()

    def raw(self, method, path, **options):
        if "auth" not in options:
            options["auth"] = ("", self.token)
        return self.session.request(method, self.url + path, timeout=60, **options)

    def call(self, method, path, **options):
        response = self.raw(method, path, **options)
        if response.status_code != 200:
            raise ApiError(response.status_code, response.json())
        return response.json()

    def get(self, path, **options):
        return self.call("GET", path, **options)

    def all(self, kind):
        return self.get(f"/api/types/{kind}/instances")

    def show(self, kind, ident):
        return self.get(f"/api/instances/{kind}::{ident}")

    def statistics(self, kind, ident):
        return self.get(f"/api/instances/{kind}::{ident}/relationships/Statistics")

    def create(self, kind, **body):
        return self.call("POST", f"/api/types/{kind}/instances", json=body)["id"]

    def act(self, kind, ident, action, **body):
        return self.call("POST", f"/api/instances/{kind}::{ident}/action/{action}", json=body or None)

    def system(self, action, **body):
        return self.call("POST", f"/api/instances/System/action/{action}", json=body)

    def query(self, kind, action, **body):
        return self.call("POST", f"/api/types/{kind}/instances/action/{action}", json=body)

    def id_of(self, kind, name):
        return self.query(kind, "queryIdByKey", name=name)

    def volume(self, name, **body):
        defaults = {"storagePoolId": self.id_of("StoragePool", "pool1"), "volumeType": "ThinProvisioned",
                    "volumeSizeInKb": "8192"}
        return self.create("Volume", name=name, **(defaults | body))


class Scli:
    """Logs in. A call checks the exit code and the output, or the error if the code is not 0."""

    def __init__(self, cluster, state_dir):
        self.cluster, self.state_dir = cluster, state_dir
        self.greeting = self(f"--login --username admin --password {cluster.env['ASHLAR_GATEWAY_PASSWORD']}", "Logged")

    def __call__(self, line, expected="Successfully", code=0):
        done = subprocess.run([f"{self.cluster.bin}/scli", *line.split()], input="", capture_output=True, text=True,
                              env=self.cluster.env | {"XDG_STATE_HOME": str(self.state_dir)}, timeout=120)
        assert done.returncode == code, done.stderr
        assert re.search(expected, done.stderr if code else done.stdout), done.stdout + done.stderr
        return done.stdout


class Session(Api):
    """Logs in as the console does."""

    def __init__(self, cluster, login=None):
        super().__init__(cluster, login=login)
        self.sign_in()

    def sign_in(self):
        self.post("login", username=self.login[0], password=self.login[1], withoutLeader=True)

    def post(self, route, **body):
        return self.call("POST", f"/ashlar/{route}", json=body, auth=None, headers=HEADER)

    def command(self, **command):
        return self.post("mdm", admin={"command": command})["admin"]

    def outage(self):
        reply = self.raw("POST", "/ashlar/state", auth=None, headers=HEADER)
        return reply.ok and reply.json()["outage"]


def add_pool(cluster, api, name):
    """A pool in pd1 with a file on every SDS. Returns its id."""
    pool = api.create("StoragePool", name=name, protectionDomainId=api.id_of("ProtectionDomain", "pd1"), pgCount=64)
    for sds in api.all("Sds"):
        path = pathlib.Path(cluster.logs, f"{name}-{sds['name']}.img")
        with path.open("wb") as file:
            file.truncate(64 << 30)
        api.create("Device", sdsId=sds["id"], storagePoolId=pool, deviceCurrentPathname=str(path))
    cluster.ashlar("wait", "healthy", "--timeout", "120")
    return pool


def metric(api, name, **labels):
    """The sample of `ashlar_NAME` that has these labels, or None."""
    for line in api.raw("GET", "/metrics").text.splitlines():
        if line.startswith(f"ashlar_{name}{{") and all(f'{key}="{value}"' in line for key, value in labels.items()):
            return int(line.rsplit(" ", 1)[1])
    return None


def refusal(function, *args, **options):
    """(HTTP status, errorCode) of a call that must fail."""
    try:
        result = function(*args, **options)
    except ApiError as error:
        return error.status, error.code
    raise AssertionError(f"the call succeeded: {result}")


def spawn(cluster, argv, port=None):
    log = pathlib.Path(cluster.logs, f"{pathlib.Path(argv[0]).name}-{len(cluster.servers)}.log")
    with log.open("wb") as file:
        proc = subprocess.Popen(argv, env=cluster.env, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    cluster.servers.append(types.SimpleNamespace(proc=proc))

    def is_ready():
        assert proc.poll() is None, log.read_text()
        return listens(port)
    if port:
        wait_until(f"{argv[0]} to listen", 30, is_ready)
    return proc


def gateway_argv(cluster):
    return [f"{cluster.bin}/ashlar-gateway", "--credentials", f"{cluster.dir}/gateway/gateway.json"]


def second_gateway(cluster, *flags):
    """Returns the process and its URL."""
    port, = free_ports(1)
    argv = gateway_argv(cluster)
    if cluster.data().get("secure"):
        token = pathlib.Path(cluster.logs, f"gateway{port}", "join-token")
        token.parent.mkdir()
        token.touch(mode=0o600)
        token.write_text(cluster.ashlar("token", "create", "--kind", "gateway", "--name", token.parent.name)["token"])
        argv = [argv[0], "--state-dir", str(token.parent)]
    proc = spawn(cluster, [*argv, "--listen", f"127.0.0.1:{port}", *flags], port)
    return proc, f"http://127.0.0.1:{port}"


def qemu_io(cluster, api, volume, command):
    """Maps the volume with that id for one command."""
    name, = (v["name"] for v in cluster.ashlar("volume", "list")["volumes"] if v["id"] == int(volume, 16))
    api.act("Volume", volume, "addMappedSdc", sdcId=api.id_of("Sdc", "sdc1"))
    server = cluster.nbd(name)
    subprocess.run(["qemu-io", "-f", "raw", "-c", command, server.uri], check=True, timeout=60)
    server.stop()
    api.act("Volume", volume, "removeMappedSdc", allSdcs="")
    wait_until("the fence", 30, lambda: "UNMAP_PENDING" not in str(cluster.status()))


def run_cinder(cluster, api, tmp_path):
    """Cinder's driver works as the user of `api`, in pool1 and pool2, and leaves no volume."""
    config = tmp_path / "cinder.conf"
    config.write_text(f"""[ashlar]
san_ip = 127.0.0.1
san_login = {api.login[0]}
san_password = {api.login[1]}
powerflex_rest_server_port = {urlsplit(api.url).port}
powerflex_storage_pools = pd1:pool1
driver_ssl_cert_verify = true
driver_ssl_cert_path = {api.session.verify}
""")
    with subprocess.Popen([sys.executable, f"{ROOT}/tests/lib/cinder_client.py", config], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          env=cluster.env | {"no_proxy": "127.0.0.1"}) as driver:
        for line in driver.stdout:
            qemu_io(cluster, api, *line.strip().split(" ", 1))
            print(file=driver.stdin, flush=True)
    assert driver.returncode == 0 and api.all("Volume") == []


def fio_argv(uri, *options):
    return ["fio", "--name=load", "--thread", "--ioengine=nbd", f"--uri={uri}", "--bs=4k", "--size=64M",
            "--iodepth=8", "--output-format=json", *options]
