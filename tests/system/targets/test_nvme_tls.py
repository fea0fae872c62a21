# SPDX-License-Identifier: MIT
"""NVMe/TCP with TLS from a test initiator, against a secure cluster with two target nodes."""
import gzip
import itertools
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from lib import nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.gateway import SMALL, second_gateway
from lib.native_api import Native, problem
from lib.nvme_tls import Psk, new_key
from lib.wait import wait_until

MIB = 1 << 20
A, B = (f"nqn.2026-01.com.example:{name}" for name in "ab")
NUMBERS = itertools.count()


@pytest.fixture(scope="module", name="cluster")
def fixture_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    cluster = DevCluster(tmp_path_factory.mktemp("tls") / "cluster", *SMALL, "--secure", "--targets", "2", "--nvme-tls")
    yield cluster
    cluster.down()


class Subsystem:
    """A volume that is published to A, with a generated key."""

    def __init__(self, cluster: DevCluster) -> None:
        self.cluster, self.name = cluster, f"v{next(NUMBERS)}"
        cluster.ashlar("volume", "create", self.name, "--size", "16MiB")
        self.publish = ["target", "publish", self.name, "--protocol", "nvme-tcp", "--initiator"]
        self.key = cluster.ashlar(*self.publish, A, "--generate-tls-key")["initiators"][0]["secret"]

    def give(self, host: str, key: str, *options: str) -> subprocess.CompletedProcess[str]:
        path = pathlib.Path(self.cluster.logs, "key")
        path.write_text(key, encoding="ascii")
        done = self.cluster.run(*self.publish, host, "--secret-file", str(path), *options)
        path.unlink()
        return done

    def show(self) -> Any:
        return self.cluster.ashlar("target", "show", self.name)

    def urls(self, kind: str = "tls_portals") -> list[str]:
        """The owner's comes first."""
        wait_until("the volume to be served", 30, lambda: self.show()["state"] == "served")
        state = self.show()
        return [f"nvme+tcp://{portal}/{state['target']}" for portal in state[kind]]

    def was_refused(self, reason: str) -> None:
        wait_until(f"the refusal '{reason}'", 10,
                   lambda: reason in self.cluster.run("target", "show", self.name).stdout)


@pytest.fixture(name="subsystem")
def fixture_subsystem(cluster: DevCluster) -> Iterator[Subsystem]:
    subsystem = Subsystem(cluster)
    yield subsystem
    cluster.ashlar("target", "unpublish", subsystem.name)


def assert_invalid_host(url: str, host: str, psk: Psk | None = None) -> None:
    with pytest.raises(nvme.Failed) as failure:
        nvme.Controller(url, host, psk=psk)
    assert failure.value.status == nvme.INVALID_HOST


def assert_closed(path: nvme.Controller) -> None:
    for queue in path.queues:
        with pytest.raises(ConnectionError):
            queue.receive(1)


def test_every_identity_and_derivation(subsystem: Subsystem) -> None:
    url, retained = subsystem.urls()[0], new_key(0)
    assert not subsystem.give(B, retained).returncode
    for (host, key), version, legacy in itertools.product(((A, subsystem.key), (B, retained)), (0, 1), (False, True)):
        with nvme.Controller(url, host, psk=Psk(key, version, legacy)) as path:
            data = os.urandom(MIB)
            path.write(512, data)
            assert path.read(512, MIB) == data


def test_a_slow_reader_and_a_damaged_record(subsystem: Subsystem) -> None:
    url, data = subsystem.urls()[0], os.urandom(MIB)
    with nvme.Controller(url, A, psk=Psk(subsystem.key)) as path:
        path.write(0, data)
        lengths = [MIB, 512, 4096] * 30
        capsules = [path.io.capsule(nvme.READ, nvme.blocks(0, length), length=length, nsid=1) for length in lengths]
        path.io.socket.sendall(b"".join(pdu for _, pdu in capsules))
        assert all(path.io.wait(command) == data[:length] for (command, _), length in zip(capsules, lengths))
        path.io.socket.plain.sendall(b"\x17\3\3\0\x40" + bytes(64))
        with pytest.raises(ConnectionError):
            path.io.receive(1)
    with nvme.Controller(url, A, psk=Psk(subsystem.key)) as path:
        assert path.read(0, MIB) == data


def test_the_key_binds_host_subsystem_and_portal(subsystem: Subsystem) -> None:
    url, key = subsystem.urls()[0], subsystem.key
    assert_invalid_host(subsystem.urls("portals")[0], A)
    subsystem.was_refused("came to a portal without TLS")
    for version in (0, 1):
        with pytest.raises(ConnectionError):
            nvme.Controller(url, A, psk=Psk(new_key(), version))
    subsystem.was_refused("wrong TLS key")
    old = Psk(key, priority="NORMAL:-VERS-ALL:+VERS-TLS1.2:+ECDHE-PSK")
    for host, psk in ((B, Psk(key)), (A, None), (A, old)):
        with pytest.raises(ConnectionError):
            nvme.Controller(url, host, psk=psk)

    # Even with the same key, an identity is good only for the names in it.
    assert not subsystem.give(B, key).returncode
    assert_invalid_host(url, B, Psk(key, host=A))
    assert_invalid_host(url, A, Psk(key, subsystem=nvme.DISCOVERY))
    subsystem.was_refused("names another host or subsystem")


def test_discovery_lists_the_portals_that_admit_the_host(subsystem: Subsystem) -> None:
    subsystem.cluster.ashlar(*subsystem.publish, B, "--insecure")
    secure, plain = subsystem.urls(), subsystem.urls("portals")
    for url, host, psk, expected, treq_and_sectype in ((plain[0], B, None, plain, (4, 0)),
                                                       (plain[0], A, None, secure, (5, 2)),
                                                       (secure[1], A, Psk(subsystem.key), secure, (5, 2))):
        assert sorted(nvme.discover(url, host, psk=psk)) == sorted(expected)
        with nvme.Controller(f"{url.rpartition('/')[0]}/{nvme.DISCOVERY}", host, psk=psk) as path:
            entry = path.log(0x70, 1024, 1024)
        assert (entry[3], entry[768]) == treq_and_sectype


def test_a_changed_key_ends_connections(subsystem: Subsystem) -> None:
    cluster, urls, second = subsystem.cluster, subsystem.urls(), new_key()
    cluster.ashlar(*subsystem.publish, B, "--insecure")
    discovery = f"{urls[0].rpartition('/')[0]}/{nvme.DISCOVERY}"
    paths = [nvme.Controller(url, A, psk=Psk(subsystem.key)) for url in (*urls, discovery)]
    with nvme.Controller(subsystem.urls("portals")[0], B) as other:
        assert not subsystem.give(A, second).returncode
        for path in paths:
            with path:
                assert_closed(path)
        other.read(0, 512)
        assert not subsystem.give(B, second).returncode
        assert_closed(other)
    with pytest.raises(ConnectionError):
        nvme.Controller(urls[0], A, psk=Psk(subsystem.key))
    with nvme.Controller(urls[0], A, psk=Psk(second)) as path:
        assert "has a TLS key" in cluster.run(*subsystem.publish, A, "--generate-secret").stderr
        path.read(0, 512)
        cluster.ashlar(*subsystem.publish, A, "--insecure")
        assert_closed(path)


def test_bad_keys_and_secrecy(subsystem: Subsystem) -> None:
    cluster, key = subsystem.cluster, subsystem.key
    for bad in (new_key(2), key[:-1], key.replace(":01:", ":02:"), key[:20] + "AB"[key[20] == "A"] + key[21:]):
        errors = subsystem.give(B, bad).stderr
        assert "not a valid TLS key" in errors and bad[16:40] not in errors
    assert "omit the target secret" in subsystem.give(B, key, "--generate-target-secret").stderr
    assert "only NVMe/TCP" in cluster.run("target", "publish", subsystem.name, "--protocol", "iscsi", "--initiator",
                                          "iqn.2026-01.com.example:a", "--generate-tls-key").stderr
    assert subsystem.show()["initiators"] == [{"name": A, "authentication": "tls"}]
    texts = [cluster.run(*words.split(), "--json").stdout for words in ("target list", "audit list", "event list")]
    bundle = pathlib.Path(cluster.logs, "bundle.tar.gz")
    cluster.ashlar("support-bundle", str(bundle))
    texts.append(gzip.decompress(bundle.read_bytes()).decode("latin-1"))
    texts += [pathlib.Path(node["log"]).read_text(errors="replace") for node in cluster.data()["nodes"].values()]
    assert all(texts)
    assert not any(form in text for text in texts for form in (key[16:40], key[16:40].encode().hex()))


def test_a_host_group_through_the_api_and_a_takeover(cluster: DevCluster) -> None:
    token = cluster.ashlar("api-key", "create", "tests", "--role", "SuperUser")["key"]
    api, data = Native(cluster, second_gateway(cluster)[1], ("", ""), token), os.urandom(8192)
    assert problem(api.post, "/targets/actions/generate-secret", protocol="iscsi", tls=True) == ("invalid", "tls")
    key = api.post("/targets/actions/generate-secret", protocol="nvme-tcp", tls=True)["secret"]
    path = f"/host-groups/{api.post('/host-groups', name='g', protocol='nvme-tcp')['id']}"
    api.post(f"{path}/actions/add-hosts", initiators=[{"name": A, "secret": key}])
    cluster.ashlar("volume", "create", "member", "--size", "8MiB")
    owner = cluster.ashlar("target", "publish", "member", "--host-group", "g")["owner"]
    group = wait_until("the API to list the host", 10, lambda: (each := api.get(path))["initiators"] and each)
    assert group["initiators"][0]["tls"] and key not in str(group)
    assert {node["nvme_tls_portals"][0] for node in api.all("/target-nodes")} == set(group["tls_portals"])
    name = cluster.ashlar("host-group", "show", "g")["target"]
    with nvme.Multipath([f"nvme+tcp://{portal}/{name}" for portal in group["tls_portals"]], A, psk=Psk(key)) as host:
        host.write(0, data)
        sample = f'ashlar_target_tls_sessions{{node="{owner}",protocol="nvme-tcp"}} {len(host.path.queues)}\n'
        wait_until("the sessions of the owner", 10, lambda: sample in api.session.get(
            f"{api.url}/metrics", headers={"Authorization": f"Bearer {token}"}, timeout=60).text)
        for listing in ("/host-groups", "/targets", "/target-nodes", "/audit-records", "/events"):
            assert key[16:40] not in str(api.all(listing))
        cluster.control("kill", owner)
        assert host.read(0, len(data)) == data
        cluster.control("start", owner)
        cluster.ashlar("host-group", "remove-host", "g", "--initiator", A)
        assert_closed(host.path)
    wait_until("both nodes to be up", 30,
               lambda: all(node["state"] == "up" for node in cluster.ashlar("target", "list-nodes")["nodes"]))
