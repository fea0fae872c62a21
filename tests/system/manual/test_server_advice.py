# SPDX-License-Identifier: MIT
"""Advice about servers and disks, run in the state that prints it, on servers with real agents."""
import json
import re
import shlex
from typing import Any

import pytest

from lib.manual import Reader
from lib.wait import wait_until

pytestmark = pytest.mark.full


class Site(Reader):
    """Three servers from `ashlar init`, with a volume."""

    def __init__(self, rack: Any) -> None:
        super().__init__(rack)
        self.run("host1", "ashlar init")
        for host in ("host2", "host3"):
            self.run(host, "ashlar join TOKEN")
        for command in ("server accept --all", "device add --all", "volume create mail --size 16M",
                        "wait healthy --timeout 10m"):
            self.run("host1", f"ashlar {command}")

    def query(self, command: str) -> Any:
        return json.loads(self.hosts["host1"].run(f"ashlar --json {command} 2>/dev/null")[0])

    def refusal(self, host: str, line: str) -> str:
        out, code = self.hosts[host].run(line.replace("TOKEN", self.token))
        assert code, out
        return str(out)

    def join(self, host: str) -> None:
        self.run("host1", "ashlar token create --kind server")
        self.run(host, "ashlar join TOKEN")

    def follow(self, host: str, message: str) -> str:
        return str(self.run(host, typed(re.findall(r"`(ashlar [^`]+)`", message)[-1], "y")))

    def members(self) -> list[str]:
        return sorted(row["name"] for row in self.query("mdm list")["mdms"])

    def wait_settled(self, *members: str) -> None:
        wait_until("the MDMs", 90, lambda: self.members() == list(members))
        self.run("host1", "ashlar wait healthy --timeout 10m")
        wait_until("the CA rotation", 90, lambda: not self.query("security status")["pending"])


def typed(command: str, reply: str) -> str:
    return f"echo {reply} | script -qec {shlex.quote(command)} /dev/null"


@pytest.fixture(name="site")
def three_servers(rack: Any) -> Site:
    return Site(rack)


def test_a_removed_server_hands_its_mdm_on_and_returns(site: Site) -> None:
    assert "add a server first" in site.refusal("host1", "ashlar server remove host2")
    site.join("host4")
    assert "stops the agent of this server, and deletes its" in site.refusal("host4", typed("ashlar reset", "n"))
    site.run("host1", "ashlar server accept --all")
    site.run("host1", "ashlar device add --all")
    assert "ashlar server remove" in site.refusal("host2", "ashlar reset --yes")
    site.run("host1", "ashlar mdm transfer --to host2")
    assert site.run("host1", "ashlar server remove host2 --wait --timeout 10m").endswith("\nremoved")
    site.wait_settled("host1", "host3", "host4")
    assert sorted(row["name"] for row in site.query("server list")["servers"]) == ["host1", "host3", "host4"]
    assert not [row for row in site.query("security status")["credentials"]
                if "host2" in row["name"] and row["state"] != "revoked"]

    assert "stops the agent, gateway, SDS and MDM of this server" in site.run("host2", "ashlar reset --yes")
    site.join("host2")
    site.follow("host1", site.refusal("host1", typed("ashlar server accept host2 --reinstalled", "y")))
    message = site.refusal("host1", "ashlar device add --disk host2-nvme-A")
    assert "of a device that was removed from this cluster" in site.follow("host1", message)
    site.run("host1", "ashlar device add --all")


@pytest.mark.parametrize("option", ["", "--reinstalled"])
def test_a_server_whose_sds_was_removed_gets_its_mdm_back(site: Site, option: str) -> None:
    site.run("host2", "systemctl disable --now ashlar-agent ashlar-gateway ashlar-sds ashlar-mdm")
    site.run("host1", "ashlar sds remove host2 --force --wait --timeout 10m && ashlar server forget host2")
    site.run("host2", "rm /etc/default/ashlar*.generated && "
             "find /var/lib/ashlar/{server,gateway,sds,mdm} /etc/ashlar/gateway -mindepth 1 -delete")
    if option:
        site.run("host2", "tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id")
    site.join("host2")
    wait_until("the MDM to be missed", 60, lambda: ("host2", "unreachable") in [
        (row["name"], row["state"]) for row in site.query("mdm list")["mdms"]])
    site.run("host1", f"ashlar server accept --all {option}")
    wait_until("one host2", 90, lambda: [(row["name"], row["state"]) for row in site.query("server list")["servers"]]
               == [(f"host{n}", "up") for n in (1, 2, 3)])
    site.wait_settled("host1", "host2", "host3")


def test_tokens_and_disks(site: Site) -> None:
    site.run("host1", "ashlar token create --kind server")
    wrong = re.sub(r"\.[0-9a-f]{64}\.", f".{'0' * 64}.", site.token)
    message = site.refusal("host4", f"ashlar join {wrong}")
    assert "--ca-fingerprint" not in message and "get a new token" in message
    site.run("host4", "echo TOKEN | fold -w 30 | ashlar join --token -")

    site.run("host1", "ashlar token create --kind client")
    message = site.refusal("host4", "ashlar join TOKEN --no-kernel")
    site.run("host1", re.findall(r"run `(ashlar server remove [^`]+)`", message)[0] + " --wait")
    site.follow("host4", site.refusal("host4", "ashlar join TOKEN --no-kernel"))
    site.run("host4", f"ashlar join '{site.token[:40]}\n  {site.token[40:-5]} {site.token[-5:]}' --no-kernel")
    site.run("host3", re.findall(r"run `([^`]+)`", site.refusal("host3", "ashlar join TOKEN --no-kernel"))[0]
             .replace("client", "exports"))  # the servers share this machine's kernel

    message = site.refusal("host1", "ashlar device replace host2-d1 --disk host2-nvme-A")
    assert 'holds device "host2-d1"' in message and "wipe" not in message
    site.follow("host1", message)
    message = site.refusal("host1", typed("ashlar disk wipe host2-nvme-A", "y"))
    assert 'holds device "host2-d1"' in message and "Destroy" not in message


def test_one_server_after_a_power_cut(site: Site) -> None:
    for host in ("host3", "host2", "host1"):
        site.run(host, "systemctl stop ashlar-mdm")
    site.run("host1", "systemctl start ashlar-mdm")
    message = site.refusal("host1", "ashlar reset --yes")
    assert "last had 1 volume: mail" in message and "--abandon-cluster" not in message
    message = site.refusal("host1", typed("ashlar reset --abandon-cluster", "n"))
    assert 'cluster "ashlar" last had 1 volume: mail' in message and "risk the loss of these volumes?" in message

    status = site.query("status")
    assert status["health"] == "failed" and "no volume can be opened" in status["reasons"][0]
    assert "that has lasted" in site.refusal("host1", typed("ashlar volume list", ""))
    for host in ("host2", "host3"):
        site.run(host, "systemctl start ashlar-mdm")
    site.run("host1", "ashlar wait healthy --timeout 10m")
