# SPDX-License-Identifier: MIT
"""The gateway with Cinder, Prometheus and HAProxy (deploy/packages/integration.list). -s prints measurements."""
import concurrent.futures
import http.client
import json
import pathlib
import statistics
import subprocess
import time
from urllib.parse import urlsplit

import pytest

from lib import sealing
from lib.env import ROOT
from lib.gateway import SMALL, Api, ApiError, add_pool, fio_argv, refusal, run_cinder, second_gateway, spawn
from lib.native_api import Native
from lib.ports import free_ports
from lib.wait import wait_until

pytestmark = pytest.mark.full
MONITORING = pathlib.Path(ROOT, "deploy", "monitoring")
CLIENTS = 32


def test_cinder_driver(make_cluster, tmp_path):
    cluster = make_cluster(*SMALL, "--secure", "--gateway", "https")
    Api(cluster).create("User", name="cinder", userRole="FrontendConfig", password="cinder-password")
    add_pool(cluster, Api(cluster), "pool2")
    api = Api(cluster, login=("cinder", "cinder-password"))
    run_cinder(cluster, api, tmp_path)


def start_prometheus(cluster, api, directory):
    """Returns a function that evaluates a query."""
    port, = free_ports(1)
    config = directory / "prometheus.yml"
    config.write_text(json.dumps({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(MONITORING / "prometheus-rules.yml")],
        "scrape_configs": [{"job_name": "ashlar", "basic_auth": dict(zip(("username", "password"), api.login)),
                            "static_configs": [{"targets": [urlsplit(api.url).netloc]}]}]}))
    spawn(cluster, ["prometheus", f"--config.file={config}", f"--storage.tsdb.path={directory}/tsdb",
                    f"--web.listen-address=127.0.0.1:{port}"], port)

    def query(expression):
        response = api.session.get(f"http://127.0.0.1:{port}/api/v1/query", params={"query": expression}, timeout=30)
        return [float(row["value"][1]) for row in response.json()["data"]["result"]] if response.ok else []
    wait_until("the first scrape", 60, lambda: query("ashlar_system_health"))
    return query


def test_prometheus(make_cluster, tmp_path):
    cluster = make_cluster(*SMALL, "--secure", "--gateway")
    api = Api(cluster)
    query = start_prometheus(cluster, api, tmp_path)
    cluster.volume("v", "64MiB")
    ssd = tmp_path / "ssd"
    ssd.write_bytes(bytes(20 << 20))
    cluster.ashlar("cache", "add", "--sds", "sds1", "--path", str(ssd), "--mode", "write-back", "--device", "sds1-d1")
    output = subprocess.check_output(fio_argv(cluster.nbd("v").uri, "--rw=randwrite", "--rate_iops=500",
                                              "--time_based", "--runtime=10"), text=True, timeout=120)
    job = json.loads(output[output.index("{"):])["jobs"][0]["write"]
    live = api.get("/ashlar/overview")["write"]["iops"]
    writes = 'ashlar_volume_io_operations_total{volume="v",op="write"}'
    wait_until("all writes to be scraped", 20, lambda: sum(query(writes)) >= job["total_ios"])
    print(f"fio: {job['total_ios']} writes, {job['iops']:.0f} IOPS; Prometheus: {query(writes)}; live: {live} IOPS")
    assert query(writes) == [pytest.approx(job["total_ios"], rel=0.05)]
    subprocess.run(["promtool", "check", "metrics"], input=api.raw("GET", "/metrics").content, check=True)
    cluster.ashlar("pool", "set", "pool1", "--compression", "zstd")
    sealing.sealed(cluster, "cold", sealing.mixed(4))
    wait_until("the sealed data to be scraped", 20, lambda: query("ashlar_pool_sealed_bytes") == [4 << 20])
    assert api.get("/ashlar/overview")["pools"][0]["sealing"]["sealed"] == 4 << 20
    dashboard = json.loads((MONITORING / "grafana-dashboard.json").read_text())
    for panel in dashboard["panels"]:
        for target in panel["targets"]:
            assert query(target["expr"].replace("$job", "ashlar").replace("$__rate_interval", "1m")), panel
    assert query('ashlar_device_cache_drained_bytes_total{device="sds1-d1",cache="ssd"} > 0')
    assert not query('ALERTS{alertstate="firing"}')
    Native(cluster).post("/drills", kind="sds", target_id=Native(cluster).named("/sdss", "sds1")["id"],
                         baseline_seconds=3600)
    wait_until("the drill's alert", 20, lambda: query('ALERTS{alertname="AshlarDrillRunning",target="sds1"}'))
    assert query(dashboard["annotations"]["list"][0]["expr"].replace("$job", "ashlar")) == [1]
    cluster.control("kill", "sds2")
    wait_until("the alert", 60, lambda: query('ALERTS{alertname="AshlarSdsDown",sds="sds2",alertstate="firing"}')
               or time.sleep(0.5))
    ssd.write_bytes(b"")
    wait_until("the cache's alert", 60, lambda: query('ALERTS{alertname="AshlarCacheFailed"}') or time.sleep(0.5))


def start_balancer(cluster, urls, directory):
    port, = free_ports(1)
    config = directory / "haproxy.cfg"
    config.write_text(f"""listen ashlar
    bind 127.0.0.1:{port}
    mode http
    maxconn 200
    balance roundrobin
    option redispatch 1
    timeout connect 5s
    timeout client 60s
    timeout server 60s
""" + "".join(f"    server gateway{i} {urlsplit(url).netloc} check\n" for i, url in enumerate(urls)))
    spawn(cluster, ["/usr/sbin/haproxy", "-n", "200", "-db", "-f", str(config)], port)
    return f"http://127.0.0.1:{port}"


class LeanApi(Api):
    """Avoids the CPU cost of requests, which 32 threads would add to the measured latency."""

    def __init__(self, cluster, url):
        super().__init__(cluster, url)
        self.connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=60)

    def call(self, method, path, **options):
        try:
            self.connection.request(method, path, json.dumps(options.get("json")),
                                    {"Authorization": f"Bearer {self.token}"})
            response = self.connection.getresponse()
            body = json.load(response)
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.connection.close()
            raise ConnectionError from error
        if response.status != 200:
            raise ApiError(response.status, body)
        return body


class Workload:
    """Parallel clients that retry unknown outcomes, as an orchestrator does."""

    def __init__(self, cluster, url):
        self.clients = [LeanApi(cluster, url) for _ in range(CLIENTS)]
        self.latencies, self.retries = [], []

    def call(self, function, *args, already_done=None, **body):
        deadline, retried = time.monotonic() + 180, False
        while (start := time.monotonic()) < deadline:
            try:
                result = function(*args, **body)
                self.latencies.append(time.monotonic() - start)
                return result
            except ApiError as error:
                if retried and error.code == already_done:
                    return None
                assert error.status == 503
            except ConnectionError:
                pass
            retried = True
            self.retries.append(args)
        raise AssertionError("no answer within 180 s")

    def run(self, step, count):
        def client(index):
            for number in range(index, count, CLIENTS):
                step(self.clients[index], number)
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(client, range(CLIENTS)))


@pytest.mark.parametrize("faults", [False, True])
def test_parallel_clients(make_cluster, tmp_path, faults):
    cluster = make_cluster(*SMALL, "--secure", "--gateway")
    direct = Api(cluster)
    victim, url = second_gateway(cluster)
    load = Workload(cluster, start_balancer(cluster, [direct.url, url], tmp_path))
    pool, sdc, ids = direct.id_of("StoragePool", "pool1"), direct.id_of("Sdc", "sdc1"), {}

    def fail_over():
        leader = wait_until("a leader", 20, cluster.leader)
        cluster.control("kill", leader)
        cluster.control("start", leader)

    def create(api, number):
        name = f"v{number}"
        if faults and number == 300:
            fail_over()
        if faults and number == 601:
            victim.kill()
        ids[name] = (load.call(api.create, "Volume", name=name, storagePoolId=pool, exactSizeInKb=1024,
                               volumeType="ThinProvisioned", already_done=99) or load.call(api.id_of, "Volume", name))
        load.call(api.act, "Volume", ids[name], "addMappedSdc", sdcId=sdc, already_done=81)

    def delete(api, number):
        if faults and number == 300:
            fail_over()
        load.call(api.act, "Volume", ids[f"v{number}"], "removeMappedSdc", sdcId=sdc, already_done=84)
        load.call(api.act, "Volume", ids[f"v{number}"], "removeVolume", already_done=79)

    load.run(create, 1000)
    volumes = direct.all("Volume")
    assert len(volumes) == len(cluster.ashlar("volume", "list")["volumes"]) == 1000
    assert {volume["name"]: volume["id"] for volume in volumes} == ids
    assert all(len(volume["mappedSdcInfo"]) == 1 for volume in volumes)
    load.run(delete, 1000)
    assert direct.all("Volume") == cluster.ashlar("volume", "list")["volumes"] == []
    percentiles = statistics.quantiles(load.latencies, n=100)
    print(f"faults={faults}: p50 {percentiles[49]:.3f} s, p99 {percentiles[98]:.3f} s, {len(load.retries)} retries")


def test_no_stale_reads_without_quorum(make_cluster):
    cluster = make_cluster(*SMALL, "--gateway")
    api = Api(cluster)
    volume = api.volume("v")
    followers = {"mdm1", "mdm2", "tb1"} - {cluster.leader()}
    cluster.control("kill", *followers)
    wait_until("the health check to fail", 30, lambda: api.raw("GET", "/healthz").status_code == 503)
    assert refusal(api.show, "Volume", volume) == (503, 69)
    cluster.control("start", *followers)
    wait_until("recovery", 30, lambda: api.raw("GET", f"/api/instances/Volume::{volume}").ok)
