# SPDX-License-Identifier: MIT
"""Installations that meet taken ports, firewalls, used disks and second attempts, in containers with systemd."""
# pylint: disable=redefined-outer-name
import pathlib
import re
from collections.abc import Iterator

import test_agents
from containers import ROOT, Container, sh
from lib.inventory import IMAGES, nvme_health
from lib.wait import wait_until
from test_agents import FIO, Site, agents, answer, ashlar, join, members, reasons, refusal, start_client

pytestmark, releases, site = test_agents.pytestmark, test_agents.releases, test_agents.site


def manual(heading: str) -> Iterator[tuple[int, str]]:
    """The commands of a section of the installation page, with the index of their host."""
    section = (ROOT / "docs/installing/agent.md").read_text().split(f"# {heading}\n")[1].split("\n#")[0]
    return ((int(number) - 1, command) for number, command in re.findall(r"^host(\d)# ashlar (.*)", section, re.M))


def follow(hosts: list[Container], heading: str) -> str:
    token = output = ""
    for index, command in manual(heading):
        output = answer(hosts[index], command.replace("TOKEN", token), "y")
        token = "".join(re.findall(r"ashlar join '(.*)'", output)) or token
    return output


def drop(host: Container, ports: str) -> None:
    sh(f"ip netns exec {host.netns} nft 'flush ruleset; add table inet t; "
       f"add chain inet t in {{ type filter hook input priority 0; }}; add rule inet t in tcp dport {ports} drop'")


def wait_rotated(host: Container) -> str:
    wait_until("the CA rotation", 90, lambda: not ashlar(host, "security status")["pending"])
    return str(ashlar(host, "security status")["ca_fingerprint"])


def test_install_reset_install_and_reinstall(site: Site) -> None:
    first, second, third = hosts = [site.add(disks=0) for _ in range(3)]
    for host in hosts:
        site.disks[host.name].add("sdb", "")
    assert "3 added" in follow(hosts, "Install three servers")
    assert not first.run("dpkg --verify ashlar | grep /etc/", check=False)
    start_client(first)
    first.run(f"{FIO}; systemctl stop ashlar-nbd@v1")
    assert "is part of cluster" in refusal(third, "reset --yes")
    assert "still has 1 volume" in refusal(third, "reset --yes --abandon-cluster")
    third.run("touch /var/lib/ashlar/resetting")  # it returned to service after an interrupted reset
    assert "still has 1 volume" in refusal(third, "reset --yes")
    third.run("rm /var/lib/ashlar/resetting")
    assert 'holds device "host2-d1"' in refusal(first, "disk wipe host2:sdb --yes")
    first.run("ashlar volume unmap v1 client; ashlar volume delete v1; rm -r /var/lib/ashlar/{nbd,sdc}* || true")
    assert "3 added" in follow(hosts, "Starting again")
    ashlar(first, "wait healthy --timeout 2m")

    ashlar(first, "volume create kept --size 64MiB")
    devices = [row["id"] for row in ashlar(first, "device list")["devices"]]
    second.run("""systemctl disable --now ashlar-agent ashlar-helper.socket ashlar-gateway ashlar-sds ashlar-mdm
        dpkg --purge ashlar; rm -rf /var/lib/ashlar /etc/default/ashlar* /etc/ashlar/gateway
        tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id; dpkg -i /srv/1/*.deb""")
    join(first, second, ashlar(first, "token create --kind server --name host2")["token"], "--reinstalled")
    ashlar(first, "wait healthy --timeout 2m")
    assert members(first) == {"host1": "manager", "host2": "manager", "host3": "tie-breaker"}
    wait_until("its gateway", 60, lambda: [row["roles"] for row in ashlar(first, "server list")["servers"]] == [
        ["sds", "mdm", "gateway"], ["sds", "mdm", "gateway"], ["sds", "mdm"]])
    assert [row["id"] for row in ashlar(first, "device list")["devices"]] == devices

    join(first, site.add(disks=2), ashlar(first, "token create --kind server")["token"])
    assert "host4b" in first.run("ashlar server replace host3 --with host4 --new-disk host3-d1=host4b --dry-run")
    assert "host3-d1: host4:sda" in answer(first, "server replace host3 --with host4 --wait --timeout 3m", "y")
    wait_rotated(first)
    ashlar(third, "reset --yes")

    second.power_off(hard=True)
    join(first, third, ashlar(first, "token create --kind server")["token"])
    ashlar(first, "disk wipe host3:sdb --yes")
    ashlar(first, "server replace host2 --with host3 --free-disks --wait --timeout 3m")
    fingerprint = wait_rotated(first)
    second.boot()
    assert "`ashlar login`" in refusal(second, "reset --yes")
    first.run("echo 'correct horse' | ashlar user create viewer --role Monitor")
    second.run(f"echo 'correct horse' | ashlar login viewer --ca-fingerprint {fingerprint}")
    ashlar(second, "reset --yes")


def test_reset_of_a_removed_sds_that_missed_a_rotation(site: Site) -> None:
    first, second, stranger = (site.add(disks=0) for _ in range(3))
    join(first, second, ashlar(first, "init")["token"], "--no-mdm")
    second.power_off(hard=True)
    first.run("ashlar sds remove host2; ashlar server forget host2; ashlar security rotate")
    ashlar(stranger, "init")
    second.boot()
    assert "`ashlar login` here, with the --ca-fingerprint" in refusal(second, "reset --yes")

    def log_in(host: Container, options: str = "") -> None:
        host.run("echo 'correct horse' | ashlar user create viewer --role Monitor")
        second.run(f"echo 'correct horse' | ashlar {options} login viewer --ca-fingerprint {wait_rotated(host)}")

    log_in(stranger, "--mdm 10.0.0.3")
    assert "may still need" in refusal(second, "--mdm 10.0.0.3 reset --yes")
    log_in(first)
    ashlar(second, "reset --yes")


def test_reset_of_a_cluster_without_security(site: Site) -> None:
    host, _ = hosts = [site.add() for _ in range(2)]
    host.run("""echo 'ASHLAR_MDM_FLAGS="--name mdm1 --listen 10.0.0.1 --raft 10.0.0.1"' >/etc/default/ashlar-mdm
        systemctl enable --now ashlar-mdm; ashlar system create --name old --mdm mdm1=10.0.0.1:6611/10.0.0.1:9011
        ashlar protection-domain create pd; ashlar pool create pool""")
    for n, each in enumerate(hosts, 1):
        each.run(f"""echo ASHLAR_MDM=10.0.0.1 >/etc/default/ashlar-sds
            echo 'ASHLAR_SDS_FLAGS="--name sds{n} --listen 10.0.0.{n}"' >>/etc/default/ashlar-sds
            systemctl enable --now ashlar-sds
            ashlar sds add --name sds{n} --address 10.0.0.{n}; ashlar device add --sds sds{n} --path {IMAGES}/sda""")
    host.run("ashlar wait healthy --timeout 1m; ashlar volume create v1 --size 8MiB")
    for each in hosts:
        assert "still has 1 volume" in refusal(each, "reset --yes --abandon-cluster")
    host.run("ashlar volume delete v1")
    ashlar(host, "reset --yes --abandon-cluster")


def test_ports_firewalls_and_disks(site: Site) -> None:
    first, second, third = (site.add() for _ in range(3))
    first.run("systemd-run --unit web --socket-property ListenStream=443 true")
    assert "cannot listen on 10.0.0.1:443" in refusal(first, "init")
    first.run("test ! -e /etc/default/ashlar-agent.generated")
    made = ashlar(first, "init --console-listen 0.0.0.0:8443")
    assert made["console"] == "https://10.0.0.1:8443/"
    ashlar(second, "init")
    assert "run `ashlar reset`" in refusal(second, f"join {made['token']}")
    second.run("mkdir /var/lib/ashlar/mdm/busy; mount -t tmpfs none /var/lib/ashlar/mdm/busy")
    assert "resumes when you repeat it" in refusal(second, "reset --yes")
    assert "was interrupted" in refusal(second, "init")
    second.run("umount /var/lib/ashlar/mdm/busy; ashlar reset --yes")
    join(first, second, made["token"])
    second.run("systemd-run --unit web --socket-property ListenStream=443 true")

    drop(third, "{ 6611, 9011 }")
    join(first, third, made["token"], "--no-wait")
    for port, rest in ((6611, "9011"), (9011, "1")):
        text = f'"host3" runs its MDM, but port {port} of 10.0.0.3 cannot be reached from "host1"'
        wait_until(text, 90, lambda text=text: text in (agents(first)["host3"]["problem"] or ""))
        assert text in refusal(first, "server accept host2 host3 --timeout 3")
        drop(third, rest)
    wait_until("the gateway's reason", 90, lambda: "in use" in (agents(first)["host2"]["problem"] or ""))
    second.run("systemctl stop web.socket")
    ashlar(first, "server accept host2 host3")

    disks = site.disks["host1"]
    sh(f"mke2fs -q {disks.add('used', 'USED')}")
    first.run(f"ln -s {IMAGES}/used /var/lib/link; ashlar disk exclude host1:used")
    assert "is excluded" in refusal(first, "device add --sds host1 --path /var/lib/link --force")
    first.run(f"ashlar disk include host1:used; systemd-run -u vm -p Type=exec -p StandardInput=file:{IMAGES}/used "
              "sleep 1d")
    assert "open in sleep" in refusal(first, "disk wipe USED --yes")
    first.run("systemctl stop vm; ashlar disk wipe USED --yes; ashlar device add --disk USED")
    for output in (nvme_health(warning=4), {"smartctl": {"messages": [{"string": "Device is in STANDBY mode"}]}}):
        disks.set_health("sda", output)
        row = ashlar(first, "disk list --server host1")["disks"][0]
        assert row["health"] == "failing" and "DISK_FAILING" in reasons(first)
    assert "ago: Device is in STANDBY mode" in row["health_note"]

    first.run("""cd /etc/ashlar/gateway; openssl req -x509 -key key.pem -subj /CN=host1 -days 1 -out cert.pem
        systemctl restart ashlar-gateway""")
    wait_until("the warning", 30, lambda: "GATEWAY_CERTIFICATE" in reasons(first))
    third.run("mount -t tmpfs -o size=1m none /var/lib/ashlar/mdm")
    assert "only 1 MiB free" in refusal(third, "host check --role mdm")


def test_a_server_of_the_last_release_upgrades_by_hand(site: Site, tmp_path: pathlib.Path) -> None:
    old = pathlib.Path(sh(f"{ROOT}/tests/compat/build-release 0.5.0").strip())
    sh(f"{old}/deploy/make-release --build {old}/build --format=deb --no-console --output {tmp_path}/shared/old")
    host = site.add(disks=2, release="old")
    token = ashlar(host, "init")["token"]
    settings = host.run("cat /etc/default/ashlar-{agent,gateway,mdm,sds}")
    assert "Configuration file" not in host.run("dpkg -i /srv/1/*.deb")
    assert "upkeep" in refusal(host, "pool set pool1 --scrub-window sun")
    assert "upkeep" in refusal(host, "disk wipe host1a --yes")
    host.run(f"ashlar device add --sds host1 --path {IMAGES}/sda; systemctl restart ashlar-mdm")
    host.run("ashlar disk list; ashlar disk exclude host1b")
    assert "is excluded" in refusal(host, "device add --sds host1 --path /dev/sdb --force")
    host.run("systemctl restart ashlar-sds ashlar-gateway ashlar-agent")
    wait_until("the upgrade", 60, lambda: "upkeep" in host.run("ashlar system upgrade >/dev/null 2>&1 && echo upkeep",
                                                               check=False))
    ashlar(host, "pool set pool1 --scrub-window sun")
    assert host.run("cat /etc/default/ashlar-{agent,gateway,mdm,sds}") == settings
    assert ashlar(host, "init")["token"] != token
    ashlar(host, "reset --yes")
    assert not host.run("dpkg --verify ashlar | grep /etc/", check=False)


def test_every_mdm_is_lost_and_restored_by_the_manual(site: Site) -> None:
    first, second, _ = hosts = [site.add() for _ in range(3)]
    follow(hosts, "Install three servers")
    ashlar(first, "wait healthy --timeout 5m")
    ashlar(first, "mdm backup /var/lib/prod.mdm")
    before = members(first)
    start_client(first)
    first.run(FIO)
    for host in hosts:
        host.run("systemctl stop ashlar-mdm; find /var/lib/ashlar/mdm -mindepth 1 -delete")
    for host in hosts:
        host.run("systemctl start ashlar-mdm")
    assert "certificate is not trusted" in refusal(first, "status")

    page = (ROOT / "docs/failures/disaster-recovery.md").read_text()
    section = page.split("# Restoring by hand\n")[1].split("\n#")[0]
    for number, command in re.findall(r"^host(\d)# (.*)", section, re.M):
        hosts[int(number) - 1].run(f"set -o pipefail; {command}")
    assert members(second) == before
    wait_until("the agents", 60, lambda: [row["state"] for row in agents(second).values()] == ["connected"] * 3)
    first.run(f"{FIO} --verify_only")
