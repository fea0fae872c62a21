# SPDX-License-Identifier: MIT
"""Contract of the REST API, against a real cluster."""
import contextlib
import json
import pathlib
import re
import select
import socket
import subprocess
import uuid
from urllib.parse import quote, urlsplit

import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, ApiError, fio_argv, gateway_argv, refusal, second_gateway, spawn
from lib.wait import wait_until

TYPES = ("System", "ProtectionDomain", "FaultSet", "StoragePool", "Sds", "Device", "Sdc", "Volume", "VTree", "User",
         "SnapshotPolicy")
VOLUMES = "/api/types/Volume/instances"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("gateway") / "cluster", *SMALL, "--gateway", "https")
    yield made
    made.down()


@pytest.fixture
def api(cluster):
    return Api(cluster)


def test_login_and_logout(api):
    assert api.get("/api/version", auth=None) == "3.6"
    for login in (None, ("admin", "wrong"), ("nobody", api.login[1])):
        assert refusal(api.get, "/api/login", auth=login) == (401, 247)
    altered = api.token[:20] + ("0" if api.token[20] != "0" else "1") + api.token[21:]
    for auth in (None, api.login, ("", altered), ("", api.token[:-2])):
        assert refusal(api.get, VOLUMES, auth=auth) == (401, 248)
    api.get(VOLUMES, auth=None, headers={"Authorization": f"Bearer {api.token}"})
    assert api.get("/api/logout") == {}
    assert refusal(api.get, VOLUMES) == (401, 248)


def test_second_gateway_shares_tokens_and_state(cluster, api):
    proc, url = second_gateway(cluster, "--token-lifetime", "1s", "--api-version", "4.5")
    other = Api(cluster, url)
    bearer = other.call("POST", "/rest/auth/login", json=dict(zip(("username", "password"), api.login)))
    other.token = api.token
    other.all("Volume")
    volume = api.volume("shared")
    assert other.show("Volume", volume)["name"] == "shared"
    other.act("Volume", volume, "removeVolume")
    assert refusal(api.show, "Volume", volume) == (500, 79)
    wait_until("the token to expire", 10,
               lambda: api.raw("GET", VOLUMES, auth=("", bearer["access_token"])).status_code == 401)
    assert other.raw("POST", "/rest/auth/logout").status_code == 204
    proc.terminate()
    assert proc.wait(30) == 0


def test_monitor_role_and_password_change(cluster, api):
    def set_password(password, *flags):
        subprocess.run([*gateway_argv(cluster), "--set-user", "mon", *flags], input=password, text=True, check=True)
    set_password("first password", "--role", "Monitor")
    wait_until("the new user", 10, lambda: len(api.all("User")) == 2)
    monitor = Api(cluster, login=("mon", "first password"))
    assert refusal(monitor.volume, "denied") == (403, 247)
    set_password("second password")
    wait_until("the old token to be rejected", 10, lambda: monitor.raw("GET", VOLUMES).status_code == 401)
    assert refusal(api.get, "/api/login", auth=monitor.login) == (401, 247)
    assert refusal(Api(cluster, login=("mon", "second password")).volume, "denied") == (403, 247)


def test_session_cookie_needs_the_csrf_header(api):
    login, header = dict(zip(("username", "password"), api.login)), {"X-Ashlar-Request": "1"}
    assert api.raw("POST", "/ashlar/login", auth=None, json=login).status_code == 403
    cookie = api.raw("POST", "/ashlar/login", auth=None, json=login, headers=header).headers["Set-Cookie"]
    assert {"HttpOnly", "SameSite=Strict", "Secure"} <= set(cookie.split("; "))
    assert refusal(api.call, "POST", VOLUMES, auth=None) == (403, 247)
    assert api.get("/ashlar/overview", auth=None, headers=header)["user"] == "admin"


def test_every_link_resolves_and_is_in_the_openapi_description(api):
    api.volume("linked")
    api.create("SnapshotPolicy", autoSnapshotCreationCadenceInMin=5, numOfRetainedSnapshotsPerLevel=[1], paused=True)
    paths = api.get("/openapi.json")["paths"]
    for kind in TYPES:
        first = api.all(kind)[0]
        assert re.fullmatch("[0-9a-f]{16}", first["id"])
        assert [api.show(kind, first["id"])] == [first] == api.query(kind, "queryBySelectedIds", ids=[first["id"]])
        for link in first["links"]:
            api.get(link["href"])
            assert re.sub(r"::\w+", "::{id}", link["href"]) in paths
    assert api.all("ReplicationPair") == []


def test_volume_lifecycle(cluster, api):
    volume = api.volume("life", unknownField=1)
    shown = api.show("Volume", volume)
    assert (shown["sizeInKb"], shown["volumeType"], shown["mappedSdcInfo"]) == (8 << 20, "ThinProvisioned", None)
    assert refusal(api.volume, "life") == (500, 99)
    assert api.act("Volume", volume, "setVolumeSize", sizeInGB="16") == {}
    assert refusal(api.act, "Volume", volume, "setVolumeSize", sizeInGB=17) == (400, 0)
    assert refusal(api.act, "Volume", volume, "setVolumeSize", sizeInGB=8) == (500, 133)
    api.act("Volume", volume, "setVolumeName", newName="renamed")
    api.act("Volume", volume, "removeVolume", removeMode="DESCENDANTS_ONLY")
    assert cluster.ashlar("volume", "show", "renamed")["size_bytes"] == 16 << 30
    api.act("Volume", volume, "removeVolume")
    assert refusal(api.act, "Volume", volume, "removeVolume") == (500, 79)
    assert refusal(api.id_of, "Volume", "renamed") == (500, 79)
    assert refusal(api.get, f"{VOLUMES}/getByName::renamed") == (500, 3)


def test_names_round_trip(api):
    names = ("/+abcdefghijklmnopqrsw==", "a/b", "b64.YS9i", "b64.x", '<b>"\\ ü', "+" * 31)
    for name in names:
        volume = api.volume(name)
        assert api.show("Volume", volume)["name"] == name
        assert api.get(f"{VOLUMES}/getByName::{quote(quote(name, ''), '')}") == api.id_of("Volume", name) == volume
    assert 'ashlar_volume_size_bytes{volume="<b>\\"\\\\ ü"} 8589934592\n' in api.raw("GET", "/metrics").text
    assert refusal(api.volume, "x" * 32) == (500, 226)
    assert refusal(api.volume, "line\nbreak") == (500, 227)


def test_mappings_and_limits(api):
    volume, first, guid = api.volume("mapped"), api.id_of("Sdc", "sdc1"), str(uuid.uuid4())
    second = api.system("approveSdc", sdcGuid=guid, name="second", sdcIp="127.0.0.77")["id"]
    assert api.get("/api/types/Client/instances/getByIp::127.0.0.77/") == second
    assert api.show("Sdc", second)["sdcGuid"] == guid.upper()

    def act(action, **body):
        return api.act("Volume", volume, action, **body)
    act("addMappedSdc", sdcId=first)
    assert refusal(act, "addMappedSdc", sdcId=first) == (500, 81)
    assert refusal(act, "addMappedSdc", guid=guid) == (500, 297)
    assert refusal(act, "removeMappedSdc", guid=guid, allSdcs="") == (500, 84)
    assert refusal(act, "removeMappedSdc", allSdcs=False) == (400, 0)
    assert refusal(act, "removeVolume", force=True) == (500, 104)
    act("addMappedSdc", guid=guid.upper(), allowMultipleMappings="TRUE", accessMode="ReadOnly")
    act("setMappedSdcLimits", sdcId=first, iopsLimit="500")
    act("setMappedSdcLimits", sdcId=first, bandwidthLimitInKbps=2048)
    assert refusal(act, "setMappedSdcLimits", sdcId=first, iopsLimit=5) == (500, 64)
    assert refusal(act, "setMappedSdcLimits", sdcId=first, bandwidthLimitInKbps=1500) == (500, 64)
    assert [(m["limitIops"], m["limitBwInMbps"], m["accessMode"]) for m in api.show("Volume", volume)["mappedSdcInfo"]
            ] == [(500, 2, "ReadWrite"), (0, 0, "ReadOnly")]
    old = api.get(f"/api/instances/Volume::{volume}", headers={"Accept": "application/json; version=2.0"})
    assert set(old["mappedSdcInfo"][0]) == {"sdcId", "sdcIp", "limitIops", "limitBwInMbps"}
    assert [v["id"] for v in api.get(f"/api/instances/Sdc::{second}/relationships/Volume")] == [volume]
    assert refusal(api.act, "Sdc", second, "removeSdc") == (500, 180)
    for _ in range(2):
        act("removeMappedSdc", allSdcs="")
    assert api.show("Volume", volume)["mappedSdcInfo"] is None
    api.act("Sdc", second, "removeSdc")


def test_missing_features_are_errors(api):
    assert refusal(api.act, "Volume", api.volume(None), "modifyCompressionMethod") == (500, 288)
    assert refusal(api.volume, "packed", compressionMethod="Normal") == (500, 288)
    assert refusal(api.create, "User", name="someone", userRole="Monitor", password="long enough") == (500, 288)
    assert refusal(api.act, "StoragePool", api.id_of("StoragePool", "pool1"), "setRebuildEnabled",
                   rebuildEnabled=False) == (500, 288)
    assert refusal(api.system, "noSuchAction") == (404, 0)


def test_topology_changes(api):
    domain = api.create("ProtectionDomain", name="pd2")
    assert refusal(api.create, "ProtectionDomain", name="pd2") == (500, 141)
    fault_set = api.create("FaultSet", protectionDomainId=domain, name="rack")
    pool = api.create("StoragePool", protectionDomainId=domain, name="pool1", pgCount=16)
    assert refusal(api.id_of, "StoragePool", "pool1") == (400, 0)
    with pytest.raises(ApiError, match=f"matches the IDs .* and {pool}"):
        api.id_of("StoragePool", "pool1")
    assert api.get(f"/api/types/Pool/instances/getByName::{domain},pool1") == pool
    api.act("StoragePool", pool, "setStoragePoolName", name="pool2")
    api.act("StoragePool", pool, "setSparePercentage", sparePercentage="34")
    api.act("StoragePool", pool, "setRebuildIoPriorityPolicy", policy="favorAppIos", bwLimitPerDeviceInKbps=4096)
    api.act("StoragePool", pool, "disableBackgroundDeviceScanner")
    assert api.show("StoragePool", pool).items() >= {
        "sparePercentage": 34, "rebuildIoPriorityPolicy": "favorAppIos", "backgroundScannerMode": "Disabled",
        "rebuildIoPriorityBwLimitPerDeviceInKbps": 4096}.items()
    sds = api.create("Sds", protectionDomainId=domain, faultSetId=fault_set,
                     sdsIpList=[{"SdsIp": {"ip": "127.0.0.9", "role": "all"}}])
    assert api.show("Sds", sds)["ipList"] == [{"ip": "127.0.0.9", "role": "all"}]
    assert refusal(api.act, "FaultSet", fault_set, "removeFaultSet") == (500, 268)
    assert refusal(api.act, "ProtectionDomain", domain, "removeProtectionDomain") == (500, 143)
    for kind, ident in (("Sds", sds), ("StoragePool", pool), ("FaultSet", fault_set), ("ProtectionDomain", domain)):
        api.act(kind, ident, f"remove{kind}")
    assert refusal(api.show, "ProtectionDomain", domain) == (500, 142)


def test_sds_addresses(api):
    sds = api.id_of("Sds", "sds3")
    api.act("Sds", sds, "addSdsIp", ip="127.0.0.8", role="sdsOnly")
    api.act("Sds", sds, "setSdsIpRole", sdsIpToSet="127.0.0.8", newRole="sdcOnly")
    assert api.show("Sds", sds)["ipList"][1] == {"ip": "127.0.0.8", "role": "sdcOnly"}
    api.act("Sds", sds, "removeSdsIp", ip="127.0.0.8")
    assert len(api.show("Sds", sds)["ipList"]) == 1


def test_device_add_reports_the_outcome(cluster, api):
    path = pathlib.Path(cluster.dir, "sds1", "extra.img")
    pool = api.create("StoragePool", protectionDomainId=api.id_of("ProtectionDomain", "pd1"), pgCount=16)
    body = {"sdsId": api.id_of("Sds", "sds1"), "storagePoolId": pool, "deviceCurrentPathname": str(path)}
    assert refusal(api.create, "Device", **body) == (500, 283)
    with path.open("wb") as file:
        file.truncate(1 << 30)
    device = api.create("Device", **body)
    assert api.show("Device", device)["deviceState"] == "Normal"
    assert refusal(api.act, "StoragePool", pool, "removeStoragePool") == (500, 172)
    api.act("Device", device, "removeDevice")
    wait_until("the device to go", 30, lambda: len(api.all("Device")) == 3)
    api.act("StoragePool", pool, "removeStoragePool")


def test_statistics_match_fio(cluster, api):
    cluster.volume("busy", "64MiB")
    uri = cluster.nbd("busy").uri
    output = subprocess.check_output(fio_argv(uri, "--rw=randrw", "--io_size=2M"), text=True, timeout=120)
    job = json.loads(output[output.index("{"):])["jobs"][0]

    def total(family, op):
        return sum(map(int, re.findall(rf'^ashlar_{family}{{.*op="{op}"}} (\d+)$', api.raw("GET", "/metrics").text,
                                       re.M)))
    for op in ("read", "write"):
        wait_until("the SDSs to report", 10, lambda: total("volume_io_bytes_total", op) >= job[op]["io_bytes"])
        for scope in ("system", "pool", "sds", "device", "volume", "sdc"):
            assert total(f"{scope}_io_operations_total", op) == pytest.approx(job[op]["total_ios"], rel=0.05)
    load = spawn(cluster, fio_argv(uri, "--rw=randwrite", "--rate_iops=100", "--time_based", "--runtime=120"))
    volume = api.id_of("Volume", "busy")

    def writes():
        stats = api.query("Volume", "querySelectedStatistics", ids=[volume], properties=["userDataWriteBwc"])[volume]
        assert list(stats) == ["userDataWriteBwc"]
        return stats["userDataWriteBwc"]["numOccured"]
    wait_until("a write rate", 20, writes)
    load.kill()
    wait_until("the rate to return to zero", 20, lambda: writes() == 0)


def test_unmeasured_statistics_have_no_value(api):
    expected = {"secondaryWriteBwc": {"numSeconds": 0, "totalWeightInKb": 0, "numOccured": 0},
                "protectedCapacityInKb": None, "metadataOverheadInKb": None, "numOfDevices": 1}
    assert api.act("Sds", api.id_of("Sds", "sds2"), "querySelectedStatistics", properties=list(expected)) == expected


def test_maintenance(api):
    sds = api.id_of("Sds", "sds2")
    for action, state in (("enterMaintenanceMode", "InMaintenance"), ("exitMaintenanceMode", "NoMaintenance")):
        api.act("Sds", sds, action)
        wait_until(state, 60, lambda: api.show("Sds", sds)["maintenanceState"] == state)


def test_gateway_follows_the_leader(api):
    target = api.call("POST", "/api/instances/System/queryMdmCluster")["slaves"][0]["id"]
    api.system("changeMdmOwnership", id=target)
    wait_until("the new leader", 20, lambda: api.all("System")[0]["mdmCluster"].get("master", {}).get("id") == target)


def test_bad_requests(api):
    before = len(api.all("Volume"))
    for body in (b"{", b"[]", b"[" * 100000, b'{"a":1,"a":2}', b'{"name":"\xff"}', b'{"name":"a\\u0000b"}', b""):
        assert refusal(api.call, "POST", VOLUMES, data=body) == (400, 0)
    for size in (0, -8, "1e3", 1.5, "9" * 30, 1 << 62, [8], {}, True, None):
        assert refusal(api.volume, "bad", volumeSizeInKb=size) == (400, 0)
    assert refusal(api.call, "POST", VOLUMES, data=b" " * 300000) == (413, 0)
    assert refusal(api.call, "POST", VOLUMES, data=iter([b" " * 100000] * 3)) == (413, 0)
    assert refusal(api.call, "DELETE", VOLUMES) == (405, 0)
    assert refusal(api.get, f"/api/instances/Volume::{api.volume('kept')}/action/removeVolume") == (405, 0)
    assert "must be a hexadecimal number" in api.raw("GET", "/api/instances/Volume::xyz").text
    assert refusal(api.query, "Volume", "querySelectedStatistics", properties=[1]) == (400, 0)
    assert refusal(api.query, "Sdc", "queryBySelectedIds", ids=[api.id_of("Sdc", "sdc1")] * 2000) == (400, 0)
    for path in ("/api/", "/api/types", "/api/types/Volume", "/api/types/Nothing/instances", "/..%2findex.html"):
        assert refusal(api.get, path) == (404, 0)
    assert len(api.all("Volume")) == before + 1


def test_slow_clients_are_disconnected(cluster):
    _, url = second_gateway(cluster, "--request-timeout", "1s")
    clients = [socket.create_connection(("127.0.0.1", urlsplit(url).port)) for _ in range(2)]
    clients[0].sendall(b"GET / HTTP/1.1\r\nX-Slow: ")
    clients[1].sendall(b"POST /api/ HTTP/1.1\r\nHost: x\r\nContent-Length: 99999\r\n\r\n")

    def all_closed():
        closed = select.select(clients, [], [], 0)[0]
        for client in set(clients) - set(closed):
            with contextlib.suppress(ConnectionError):  # closed since select()
                client.send(b"a")
        return len(closed) == len(clients)
    wait_until("the gateway to hang up", 5, all_closed)
    assert Api(cluster, url).get("/healthz") == {}


@pytest.mark.parametrize("flags, message", [
    (["--listen", "0.0.0.0"], "loopback only"),
    (["--tls-cert", "cert.pem"], "must be used together"),
    (["--token-lifetime", "0"], "from 1s to 24h"),
    (["--trusted-proxy", "proxy"], "IP addresses"),
    (["--credentials", "missing.json"], "--set-user"),
])
def test_bad_configuration(cluster, flags, message):
    done = subprocess.run([*gateway_argv(cluster), *flags], capture_output=True, text=True, timeout=30)
    assert done.returncode == 2 and message in done.stderr
