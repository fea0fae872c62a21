# SPDX-License-Identifier: MIT
"""Rolling upgrades and restarts, and the replacement of a server, on containers with agents."""
# pylint: disable=redefined-outer-name
import contextlib
import pathlib
import subprocess
import sys
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
import test_agents
from containers import Container, sh
from lib.env import BIN, ROOT
from lib.inventory import IMAGES
from lib.wait import wait_until
from test_agents import FIO, Site, agents, ashlar, join, members, reasons, refusal, start_client

pytestmark, releases, site = test_agents.pytestmark, test_agents.releases, test_agents.site
BREAK_SDS = """mkdir -p /run/systemd/system/ashlar-sds.service.d
printf '[Service]\\nExecStartPre=/bin/false\\n' >/run/systemd/system/ashlar-sds.service.d/fail.conf
systemctl daemon-reload"""
NQN = "nqn.2026-01.com.example:host"
# Writes and reads over NVMe/TCP until its input ends: NQN URL...
NVME_HOST = """
import os, select, sys
from lib.nvme_tcp import Multipath
with Multipath(sys.argv[2:], sys.argv[1], 60) as host:
    host.write(0, data := os.urandom(4096))
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        assert host.read(0, 4096) == data
        host.write(0, data := os.urandom(4096))
    assert host.retries
"""
UNITS = " ".join(f"ashlar-{role}" for role in ("sds", "mdm", "gateway", "sdt", "sdr", "snmp", "agent"))


def form_cluster(hosts: list[Container], mdms: int = 5) -> str:
    token: str = ashlar(hosts[0], "init")["token"]
    ashlar(hosts[0], f"system set --mdm-count {mdms}")
    for host in hosts[1:]:
        join(hosts[0], host, token)
    ashlar(hosts[0], "device add --all --yes")
    ashlar(hosts[0], "wait healthy --timeout 5m")
    start_client(hosts[0])
    return token


@contextlib.contextmanager
def verified_io(host: Container) -> Iterator[None]:
    host.run(f"""cat >/run/load <<'END'
while [ ! -e /run/enough ]; do {FIO} --rate=4m || exit 1; done; touch /run/verified
END
        systemd-run --unit load sh /run/load""")
    yield
    host.run("touch /run/enough; while systemctl -q is-active load; do sleep 0.2; done; test -e /run/verified")


def operation(host: Container, number: int) -> Any:
    return ashlar(host, f"operation show {number} --timeout 60")


def kill_leader(hosts: list[Container]) -> None:
    """systemd starts it again."""
    def states() -> dict[str, str]:
        return {row["name"]: row["state"] for row in ashlar(hosts[0], "mdm list --timeout 60")["mdms"]}

    def leader() -> list[Container]:
        now = states()
        whole = sorted(now.values()) == ["follower", "leader", "tie-breaker"]
        return [host for host in hosts if whole and now[host.name] == "leader"]

    wait_until("all MDMs", 60, leader)[0].run("systemctl kill --signal KILL ashlar-mdm")


def test_a_broken_upgrade_stops_and_then_outlives_its_leaders(site: Site) -> None:
    first, _, third = hosts = [site.add() for _ in range(3)]
    form_cluster(hosts)
    with verified_io(first):
        third.run(BREAK_SDS)
        stopped = refusal(first, "upgrade start --release /srv/2 --settle 2 --wait")
        assert 'cannot restart ashlar-sds on server "host3"' in stopped and "1 client service" in stopped
        assert [row["installed_version"][-2:] for row in agents(first).values()] == ["-1", "-1", "-2"]
        assert "OPERATION_PAUSED" in reasons(first) and "SERVER_HELD" not in reasons(first)
        assert "is unfinished" in refusal(first, "upgrade start --release /srv/2")

        third.run("rm -r /run/systemd/system/ashlar-sds.service.d; systemctl daemon-reload")
        wait_until("the SDS to start", 60, lambda: not third.run("systemctl start ashlar-sds", check=False))
        ashlar(first, "operation resume 1")
        killed_at = 0
        while (shown := operation(first, 1))["state"] == "running":
            if shown["steps_done"] > killed_at:
                killed_at = shown["steps_done"]
                kill_leader(hosts)
        assert shown["state"] == "succeeded", shown
    assert [(row["installed_version"][-2:], row["needs_restart"]) for row in agents(first).values()] == [("-2", [])] * 3
    assert "already run" in refusal(first, "upgrade start")
    ashlar(first, "wait healthy --timeout 1m")


@pytest.mark.parametrize("version", ["0.5.0", "0.6.0"])
def test_the_agents_of_a_release_upgrade_their_servers(site: Site, releases: pathlib.Path, version: str) -> None:
    old = sh(f"{ROOT}/tests/compat/build-release {version}").strip()
    sh(f"{old}/deploy/make-release --build {old}/build --output {site.network.directory}/shared/old --format=deb "
       f"--no-console --sign-key {releases}/key")
    first, *_ = hosts = [site.add(release="old") for _ in range(3)]
    form_cluster(hosts)
    assert {row["installed_version"] for row in agents(first).values()} == {f"{version}-1"}
    with verified_io(first):
        ashlar(first, "upgrade start --release /srv/1 --settle 2 --wait")
        added = ashlar(first, "system upgrade")["added"]
        assert "backup-logbook" in added and ("cluster-level" in added) == (version == "0.5.0")
    new = sh(f"dpkg-deb --field {releases}/1/*.deb Version").strip()
    assert [(row["installed_version"], row["needs_restart"]) for row in agents(first).values()] == [(new, [])] * 3
    ashlar(first, "wait healthy --timeout 1m")


def test_all_servers_restart(site: Site) -> None:
    first, *_ = hosts = [site.add() for _ in range(3)]
    form_cluster(hosts)
    with verified_io(first):
        before = [host.run(test_agents.PIDS).split() for host in hosts]
        ashlar(first, "server restart --all --settle 1 --wait")
        after = [host.run(test_agents.PIDS).split() for host in hosts]
        assert all(old != new or old == "0" for pair in zip(before, after) for old, new in zip(*pair))


def start_daemon(first: Container, host: Container, role: str, kind: str, flags: str) -> str:
    name = f"{host.name}-{role}"
    token = ashlar(first, f"token create --kind {kind} --name {name}")["token"]
    host.run(f"""install -d -o ashlar -g ashlar -m 750 /var/lib/ashlar/{role}
        echo {token} | install -o ashlar -m 600 /dev/stdin /var/lib/ashlar/{role}/join-token
        printf '%s\\n' ASHLAR_MDM=10.0.0.1 'ASHLAR_{role.upper()}_FLAGS="{flags}"' >/etc/default/ashlar-{role}
        systemctl enable --now ashlar-{role}""")
    return name


def test_every_kind_of_daemon_is_upgraded_around_one_mdm(site: Site) -> None:
    first, second, third = hosts = [site.add() for _ in range(3)]
    form_cluster(hosts, mdms=1)
    for number, host in enumerate((first, second), 1):
        ashlar(first, f"sdc add {host.name}-sdt --guid {(guid := uuid.uuid4())}")
        node = start_daemon(first, host, "sdt", "sdc", f"--guid {guid} --nvme-tcp 10.0.0.{number}")
        ashlar(first, f"target add-node {node}")
    start_daemon(first, third, "sdr", "sdr", "--listen 10.0.0.3")
    # The package only recommends net-snmp, and the container has no network.
    sh(f"ldd {BIN}/ashlar-snmp | grep -o '/lib/[^ ]*' | xargs -I@ cp -Ln @ {second.directory}/root@")
    start_daemon(first, second, "snmp", "gateway", "")
    ashlar(first, "volume create lun --size 8MiB")
    ashlar(first, "wait healthy --timeout 1m")
    urls = ashlar(first, f"target publish lun --protocol nvme-tcp --initiator {NQN} --insecure")["urls"]
    assert list(members(first)) == ["host1"] and "host2-snmp" in ashlar(first, "server show host2")["others"]

    def instances() -> list[str]:
        return [each for host in hosts for each in host.run(f"systemctl show --value -p InvocationID {UNITS}").split()]

    before = instances()
    with verified_io(first), subprocess.Popen(
            ["ip", "netns", "exec", third.netns, sys.executable, "-Bc", NVME_HOST, NQN, *urls],
            cwd=pathlib.Path(__file__).parent, stdin=subprocess.PIPE) as initiator:
        ashlar(first, "upgrade start --release /srv/2 --settle 2 --wait")
    assert initiator.returncode == 0
    assert len(before) == len(instances()) == 12 and not set(before) & set(instances())
    assert [(row["installed_version"][-2:], row["needs_restart"]) for row in agents(first).values()] == [("-2", [])] * 3
    ashlar(first, "wait healthy --timeout 1m")


def test_a_dead_manager_is_replaced(site: Site) -> None:
    first, second, _ = hosts = [site.add() for _ in range(3)]
    token = form_cluster(hosts)
    with verified_io(first):
        second.power_off(hard=True)
        fourth = site.add()
        join(first, fourth, token)
        assert "needed for the quorum" in refusal(first, "server restart --all")
        old, = [row["name"] for row in ashlar(first, "device list")["devices"] if row["sds"] == "host2"]
        ashlar(first, f"server replace host2 --with host4 --new-disk {old}={IMAGES}/sda --wait --timeout 5m")
        ashlar(first, "wait healthy --timeout 5m")
    assert members(first) == {"host1": "manager", "host3": "tie-breaker", "host4": "manager"}
    wait_until("the gateway", 60, lambda: {name: row["roles"] for name, row in agents(first).items()} == {
        "host1": ["sds", "mdm", "gateway"], "host3": ["sds", "tie-breaker"], "host4": ["sds", "mdm", "gateway"]})


def test_a_running_server_of_four_is_replaced(site: Site) -> None:
    first, *_ = hosts = [site.add(disks=1) for _ in range(4)]
    token = form_cluster(hosts)
    join(first, site.add(disks=2), token)
    wait_until("five MDMs", 60, lambda: len(members(first)) == 5)
    old, = [row["name"] for row in ashlar(first, "device list")["devices"] if row["sds"] == "host3"]
    ashlar(first, f"server replace host3 --with host5 --new-disk {old}={IMAGES}/sda --wait --timeout 5m")
    assert sorted(members(first).values()) == ["manager", "manager", "tie-breaker"] and "host3" not in members(first)
    ashlar(first, "device replace host5-d1 --disk host5b --wait --timeout 5m")
    ashlar(first, "wait healthy --timeout 5m")


def test_a_reinstalled_server_keeps_its_disk(site: Site) -> None:
    first, _, third = hosts = [site.add() for _ in range(3)]
    form_cluster(hosts)
    with verified_io(first):
        devices = [row["id"] for row in ashlar(first, "device list")["devices"]]
        third.run("""systemctl disable --now ashlar-agent ashlar-helper.socket ashlar-sds ashlar-mdm
            dpkg --purge ashlar
            rm -rf /var/lib/ashlar /etc/default/ashlar*; tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
            dpkg -i /srv/1/*.deb""")
        ashlar(first, "server forget host3")
        token = ashlar(first, "token create --kind server")["token"]
        accept = f"server accept --fingerprint {ashlar(third, f'join {token}')['fingerprint']}"
        assert "run `ashlar server accept host3 --reinstalled`" in refusal(first, accept)
        ashlar(first, "sds reinstall host3")
        ashlar(first, accept)
        old, = [row["name"] for row in ashlar(first, "server list")["servers"] if row["name"].startswith("host3-")]
        assert "run `ashlar mdm rename host3 host3-old`" in refusal(first, f"server replace {old} --with host3")
        ashlar(first, "mdm rename host3 host3-old")
        ashlar(first, f"server replace {old} --with host3 --wait --timeout 5m")
        ashlar(first, "wait healthy --timeout 5m")
    assert [row["id"] for row in ashlar(first, "device list")["devices"]] == devices
    assert members(first) == {"host1": "manager", "host2": "manager", "host3": "tie-breaker"}
