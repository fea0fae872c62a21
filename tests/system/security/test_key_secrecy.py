# SPDX-License-Identifier: MIT
"""Data-path keys and NVMe TLS keys appear in no log, argument, status output, node's state or support bundle."""
import base64
import contextlib
import gzip
import hmac
import pathlib
import re
import struct

import pytest

from lib import nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.data_protocol import Client, Connection, Host
from lib.nvme_tls import Psk, new_key
from lib.sealing import MakeCluster
from lib.wait import wait_until

HOST = "nqn.2026-01.com.example:host"
SDC, SDS = 1, 2


def derive(secret: bytes, system: bytes, kind: int, sender: int, credential: int = 0) -> bytes:
    info = b"ashlar data key\0" + system + struct.pack("<3Q", kind, sender, credential)
    return hmac.digest(secret, info + b"\1", "sha256")


def data_keys(backup: bytes, client: Client) -> list[bytes]:
    """The domain's secret is the field of the backup that yields the client's key. Other ids are small."""
    fields = (match[1] for match in re.finditer(rb"\x20(?=(.{32}))", backup, re.S))
    secret = next(field for field in fields
                  if derive(field, client.system, SDC, client.id, client.credential) == client.key)
    return [secret, client.key,
            *(derive(secret, client.system, kind, sender) for kind in (SDC, SDS) for sender in range(client.id))]


def nvme_keys(key: str, subsystem: str) -> list[bytes]:
    """The configured key, the retained key and the TLS PSK."""
    configured = base64.b64decode(key.split(":")[2])[:-4]
    return [configured, Psk(key).expand(configured, "HostNQN", HOST), Psk(key).derive(HOST, subsystem)[1]]


def reveals(text: bytes, keys: list[bytes]) -> bool:
    """Whether `text` has the start of a key: as it is, in hexadecimal or in Base64."""
    starts = [key[:12] for key in keys]
    return any(form in text for start in starts
               for form in (start, start.hex().encode(), start.hex().upper().encode(), base64.b64encode(start)))


def observable(c: DevCluster) -> dict[str, bytes]:
    nodes, bundle = c.data()["nodes"], pathlib.Path(c.logs, "bundle.tar.gz")
    c.ashlar("support-bundle", bundle, *(f"--log={node['log']}" for node in nodes.values()))
    paths = [pathlib.Path(f"/proc/{node['pid']}/{name}") for node in nodes.values() for name in ("cmdline", "environ")]
    paths += [pathlib.Path(node["log"]) for node in nodes.values()]
    texts = {str(path): path.read_bytes() for path in paths}
    for path in filter(pathlib.Path.is_file, pathlib.Path(c.dir).glob("sd*/state/**/*")):
        with contextlib.suppress(FileNotFoundError):  # a temporary file that was renamed meanwhile
            texts[str(path)] = path.read_bytes()
    texts["bundle"] = gzip.decompress(bundle.read_bytes())
    for command in ("security status", "target show v", "audit list"):
        texts[command] = c.run(*command.split(), "--json").stdout.encode()
    return texts


@pytest.mark.ci
def test_keys_stay_out_of_everything_that_operators_share(make_cluster: MakeCluster,
                                                          monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ASHLAR_LOG", "debug")
    c = make_cluster("--secure", "--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "512MiB", "--targets", "1",
                     "--nvme-tls")
    c.ashlar("security", "encrypt", "required")
    c.ashlar("volume", "create", "v", "--size", "8MiB")
    key = c.ashlar("target", "publish", "v", "--protocol", "nvme-tcp", "--initiator", HOST,
                   "--generate-tls-key")["initiators"][0]["secret"]
    wait_until("the target", 30, lambda: c.ashlar("target", "show", "v")["state"] == "served")
    target = c.ashlar("target", "show", "v")
    url = f"nvme+tcp://{target['tls_portals'][0]}/{target['target']}"
    with nvme.Controller(url, HOST, psk=Psk(key)) as path:
        path.write(0, b"x" * 4096)
    with pytest.raises(ConnectionError):
        nvme.Controller(url, HOST, psk=Psk(new_key()))
    client = Host(c, "plaintext").client()
    assert "encryption is required" in Connection(c).handshake(client)

    backup = pathlib.Path(c.logs, "backup")
    c.ashlar("mdm", "backup", backup)
    data, tls = data_keys(backup.read_bytes(), client), nvme_keys(key, target["target"])
    assert reveals(backup.read_bytes(), data) and reveals(backup.read_bytes(), tls)
    texts = observable(c)
    assert b"event=data_keys " in texts["bundle"] and b"wrong TLS key" in texts["bundle"]
    assert any(name.endswith("/state/map") for name in texts)
    assert [name for name, text in texts.items() if reveals(text, data + tls)] == []
