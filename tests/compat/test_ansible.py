# SPDX-License-Identifier: MIT
"""The playbook, run over SSH against fresh Debian containers."""
import contextlib
import json
import os
import platform
import re
import runpy
import shutil

import containers
import pytest
import yaml
from containers import ROOT, sh

from lib.env import BIN

PLAYBOOKS = ROOT / "deploy/ansible"
FIO = ("fio --name=load --ioengine=nbd --uri='nbd+unix:///v1?socket=/run/ashlar/nbd/v1.sock' --rw=randwrite --bs=64k "
       "--size=32M --verify=crc32c --verify_fatal=1")


def example():
    return yaml.safe_load((PLAYBOOKS / "inventory.example.yml").read_text())["all"]


def plan(inventory):
    hostvars = {name: inventory["vars"] | values for name, values in inventory["hosts"].items()}
    groups = {name: list(group["hosts"]) for name, group in inventory["children"].items()}
    return runpy.run_path(str(PLAYBOOKS / "filter_plugins/ashlar_plan.py"))["ashlar_plan"](hostvars, groups)


def test_hosts_of_a_fault_set_restart_together():
    inventory = example()
    inventory["hosts"]["host3"]["ashlar_fault_set"] = "rack1"
    assert [unit["hosts"] for unit in plan(inventory)["fault_units"]] == [["host1", "host3"], ["host2"]]


def test_sites_are_set_before_pools_are_created():
    inventory = example()
    for host, site in zip(inventory["hosts"].values(), ("east", "west", "north")):
        host["ashlar_site"] = site
    objects = plan(inventory)["objects"]
    before = objects[:[o["noun"] for o in objects].index("pool")]
    for noun in ("mdm", "fault-set"):
        assert sorted(o["fixed"]["site"] for o in before if o["noun"] == noun) == ["east", "north", "west"]


def test_target_nodes_get_portals_and_an_identity():
    inventory = example()
    inventory["children"]["ashlar_targets"]["hosts"] = {"host1": None, "host2": None}
    inventory["hosts"]["host2"].update(ashlar_iscsi_portals=[], ashlar_nvme_tcp_portals=["10.1.0.2", "[fd00::2]:4421"])
    found = plan(inventory)
    first, second = (found["hosts"][host]["services"][-1]["settings"] for host in ("host1", "host2"))
    assert '--iscsi 10.0.0.1:3260 --nvme-tcp 10.0.0.1:4420"' in first
    assert "--iscsi" not in second and "--nvme-tcp 10.1.0.2 --nvme-tcp [fd00::2]:4421" in second
    guid, = (item["fixed"]["guid"] for item in found["objects"] if item["key"] == {"name": "host2-sdt"})
    assert f"--guid {guid}" in second
    inventory["hosts"]["host2"]["ashlar_nvme_tcp_portals"] = []
    assert "at least one portal" in plan(inventory)["error"]
    inventory["hosts"]["host2"]["ashlar_nvme_tls_portals"] = ["10.1.0.2"]
    assert '--nvme-tls 10.1.0.2"' in plan(inventory)["hosts"]["host2"]["services"][-1]["settings"]
    inventory["hosts"]["host2"]["ashlar_nvme_rdma_portals"] = ["10.2.0.2"]
    assert '--nvme-rdma 10.2.0.2"' in plan(inventory)["hosts"]["host2"]["services"][-1]["settings"]


def test_hosts_must_agree_on_the_encryption_policy():
    inventory = example()
    assert plan(inventory)["encryption"] == {}
    inventory["vars"]["ashlar_encryption"] = "required"
    assert plan(inventory)["encryption"] == {"policy": "required"}
    inventory["hosts"]["host2"]["ashlar_encryption"] = False
    assert "differs between hosts" in plan(inventory)["error"]


@pytest.mark.parametrize("name, value, message", [
    ("ashlar_faultset", "rack1", "unknown variable"), ("ashlar_fault_set", "rack 1", "not a valid"),
    ("ashlar_address", "10.0.0.2", "appears twice"), ("ashlar_address", None, "not set"),
    ("ashlar_devices", ["/dev/sdb"], "must map"), ("ashlar_devices", {"pool1": "/dev/sdb"}, "must map"),
    ("ashlar_devices", {"ssd": ["/dev/sdb"]}, "not in ashlar_pools"), ("ashlar_sds_name", "host2", "appears twice"),
    ("ashlar_sealing", {"pool1": {"code": "4+2"}}, "must map"), ("ashlar_sealing", {"ssd": {}}, "not in ashlar_pools"),
    ("ashlar_host_groups", {"g": {"protocol": "fc"}}, "needs the protocol"),
    ("ashlar_host_groups", {"g": {"protocol": "iscsi", "hosts": {"iqn.a": {"password": ""}}}}, "hosts must map"),
    ("ashlar_host_groups", {"g": {"protocol": "iscsi", "nodes": ["host9-sdt"]}}, "needs target nodes"),
    ("ashlar_encryption", True, "must be off"), ("ashlar_encryption", {"exceptions": "host1"}, "must be off"),
    ("ashlar_encryption", {"force": True}, "must be off"), ("ashlar_floating_portals", ["10.0.0.9"], "must map"),
    ("ashlar_floating_portals", {"10.0.0.9": {"iscsi_port": 0}}, "must map"),
    ("ashlar_floating_portals", {"10.0.0.9": None}, "needs hosts in ashlar_targets"),
    ("ashlar_tcp_dscp", 64, "from 0 to 63"), ("ashlar_rdma_traffic_class", True, "from 0 to 255"),
    ("ashlar_agents", "yes please", "true or false"),
    ("ashlar_site", False, "put it in quotes"), ("ashlar_pools", {"pool1": {"sites": ["se", False]}}, "in quotes"),
    ("ashlar_pools", {"pool1": {"ramcache": False}}, "unknown option ramcache"),
    ("ashlar_pools", {"pool1": {"spare": False}}, "cannot be False"),
    ("ashlar_caches", {"/dev/sdb": "read"}, "must map"), ("ashlar_caches", {"/dev/sdb": {"mode": "fast"}}, "must map"),
    ("ashlar_caches", {"/dev/disk/by-id/nvme-A": {"mode": "read"}}, "appears twice")])
def test_inventory_mistakes(name, value, message):
    inventory = example()
    inventory["hosts"]["host1"][name] = value
    assert message in plan(inventory)["error"]


@pytest.mark.parametrize("first, second, names", [
    ("010", "8", None), ("010", "'8'", None), ("1.10", "1.1", None),
    ("'010'", "8", {"010", "8"}), ("1", "2", {"1", "2"})])
def test_numeric_names_work_unless_yaml_merges_them(tmp_path, first, second, names):
    text = (PLAYBOOKS / "inventory.example.yml").read_text().replace("rack1", first)
    (tmp_path / "inventory.yml").write_text(text)
    (tmp_path / "host_vars").mkdir()
    (tmp_path / "host_vars/host2.yml").write_text(f"ashlar_fault_set: {second}\n")
    inventory = yaml.safe_load(text)["all"]
    inventory["hosts"]["host2"]["ashlar_fault_set"] = yaml.safe_load(second)
    inventory["vars"]["inventory_file"] = str(tmp_path / "inventory.yml")
    found = plan(inventory)
    if names:
        assert {o["key"]["name"] for o in found["objects"] if o["noun"] == "fault-set"} == names | {"rack3"}
    else:
        assert "put them in quotes" in found["error"]


def test_the_inventory_takes_every_option_of_pool_create():
    usage = sh(f"{BIN}/ashlar pool create --help")
    options = set(re.findall(r"^ +--([a-z-]+)", usage, re.M))
    options -= {"name", "protection-domain", "mdm", "json", "timeout", "help"}
    known = runpy.run_path(str(PLAYBOOKS / "filter_plugins/ashlar_plan.py"))["POOL"]
    assert {option.replace("-", "_") for option in options} == known - {"pgs"}


class Site:
    def __init__(self, network, debs):
        self.network, self.shared, self.inventory = network, network.directory / "shared", example()
        self.inventory["vars"].update(ashlar_devices={"pool1": ["/opt/disk"]}, ashlar_timeout="3m",
                                      ansible_pipelining=True, ansible_python_interpreter="/usr/bin/python3")
        self.inventory["vars"]["ashlar_pools"]["pool1"].update(pg_count=64, media="hdd")
        self.inventory["hosts"]["host2"]["ashlar_caches"] = {"/opt/ssd": {"mode": "write-back"}}
        for host, name in zip(self.inventory["hosts"].values(), ("east", "west", "north")):
            host["ashlar_site"] = name
        self.inventory["children"]["ashlar_targets"]["hosts"] = {"host2": None, "host3": None}
        shutil.copytree(PLAYBOOKS, self.shared / "ansible")
        (self.shared / "ashlar-packages").mkdir()
        for deb in debs:
            shutil.copy(deb, self.shared / "ashlar-packages")
        self.first, *_ = (self.add_host() for _ in range(3))

    def add_host(self):
        host = self.network.add()
        host.run("truncate -s 1G /opt/disk; truncate -s 256M /opt/ssd; ! command -v cc")
        return host

    def play(self, playbook="site.yml", check=True):
        (self.shared / "inventory.yml").write_text(yaml.safe_dump({"all": self.inventory}))
        return self.first.run(f"cd /srv; ansible-playbook -i inventory.yml ansible/{playbook}", check)

    def ashlar(self, command):
        return json.loads(self.first.run(f"ashlar {command} --json 2>/dev/null"))

    def bump_package_versions(self):
        sh(r"""for deb in *.deb; do
            version=$(dpkg-deb --field $deb Version)
            dpkg-deb -R $deb tree; rm $deb
            sed -i -E "s/(^Version: |\(= )$version/&.1/g" tree/DEBIAN/control
            dpkg-deb -Znone -b tree .; rm -r tree
        done""", cwd=self.shared / "ashlar-packages")

    @contextlib.contextmanager
    def load(self):
        (self.shared / "load").write_text(f"until [ -e /run/stop ]; do {FIO} --offset=32M --rate=4m "
                                          "--randseed=$RANDOM || exit; done; touch /run/verified")
        self.first.run("systemd-run --unit=load bash /srv/load")
        yield
        self.first.run("touch /run/stop; while systemctl -q is-active load; do sleep 1; done; journalctl -u load -n 30;"
                       "test -e /run/verified")


@pytest.fixture(params=["native", "trixie"])
def site(request, tmp_path):
    if request.param == "native":
        suite, directory = platform.freedesktop_os_release()["VERSION_CODENAME"], request.getfixturevalue("packages")
    else:
        suite, directory = "trixie", ROOT / "build/debian13/packages"
        if "ASHLAR_TEST_PACKAGES" not in os.environ or not directory.exists():
            sh(f"{ROOT}/tests/compat/debian13 packages")
    debs = [deb for role in ("common", "mdm", "sds", "sdt", "gateway")
            for deb in directory.glob(f"ashlar-{role}_*.deb")]
    with contextlib.closing(containers.Network(tmp_path, containers.image(suite, debs))) as network:
        yield Site(network, debs)


def changes(output):
    return {int(count) for count in re.findall(r" changed=(\d+)", output)}


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")
def test_install_reboot_upgrade_and_expand(site):
    first, hosts = site.first, site.network.hosts
    hosts[2].run("mkswap /opt/disk")
    refused = site.play(check=False)
    assert "/opt/disk contains swap" in refused and changes(refused) == {0}, refused
    hosts[2].run("wipefs --all /opt/disk")

    site.inventory["vars"].update(ashlar_encryption="required", ashlar_floating_portals={"10.0.0.200": None})
    site.play()
    assert site.ashlar("security status")["encryption"]["policy"] == "required"
    assert [portal["state"] for portal in site.ashlar("target list-portals")["portals"]] == ["up"]
    assert sorted(mdm["site"] for mdm in site.ashlar("mdm list")["mdms"]) == ["east", "north", "west"]
    assert site.ashlar("security status")["mode"] == "enforced"
    assert [(row["sds"], row["state"]) for row in site.ashlar("cache list")["caches"]] == [("host2", "active")]
    states = hosts[2].run("dpkg-query -Wf '${db:Status-Status} ' ibverbs-providers rdma-core")
    assert states.split() == ["installed"] * 2
    first.run("ashlar volume create v1 --size 64M; ashlar volume map v1 host1-nbd")
    first.run(f"systemctl enable --now ashlar-nbd@v1; {FIO} --end_fsync=1")
    first.run("ashlar volume create v2 --size 64M; ashlar target publish v2 --protocol nvme-tcp --insecure "
              "--initiator nqn.2026-01.com.example:host")
    again = site.play()
    assert changes(again) == {0}, again

    with site.load():
        hosts[1].run("systemctl kill --kill-who=main --signal=KILL ashlar-sds")
        first.run("timeout 30 sh -c 'until ashlar event list | grep SDS_DOWN; do sleep 1; done'; ashlar wait healthy")
    assert [e["message"].rpartition(": ")[2] for e in site.ashlar("event list")["events"]
            if e["code"] == "SDS_DOWN"][-1:] == ["its process exited"]
    first.run("rm /run/stop /run/verified")

    for host in hosts:
        host.power_off()
    for host in hosts:
        host.boot()
    first.run(f"ashlar wait healthy --timeout 3m; systemctl start ashlar-nbd@v1; {FIO} --verify_only")

    def invocations():
        return {word for host in hosts for word in host.run("systemctl show -P InvocationID ashlar-{mdm,sds}").split()}
    before = invocations()
    site.bump_package_versions()
    site.add_host()
    site.inventory["hosts"]["host4"] = {"ashlar_address": "10.0.0.4", "ashlar_fault_set": "rack4"}
    site.inventory["children"]["ashlar_sds"]["hosts"]["host4"] = None
    with site.load():
        site.play()
        site.ashlar("wait rebalanced --timeout 3m")
    assert len(before) == 6 and not before & invocations()
    assert [device["used_bytes"] > 0 for device in site.ashlar("device list")["devices"]] == [True] * 4
    first.run(f"{FIO} --verify_only")
    assert [node["state"] for node in site.ashlar("target list-nodes")["nodes"]] == ["up"] * 2
    assert site.ashlar("target show v2")["state"] == "served"
    hosts[1].run("""python3 -c 'import urllib.request as u; u.urlopen("http://127.0.0.1:4443/healthz")'""")

    hosts[3].run("systemctl stop ashlar-sds; rm -r /var/lib/ashlar/sds")
    stopped = site.play(check=False)
    assert "`ashlar sds reinstall host4`" in stopped, stopped
    first.run(f"ashlar sds reinstall host4; ashlar wait healthy --timeout 3m; {FIO} --verify_only")

    site.play("support-bundle.yml")
    text = sh("for bundle in ashlar-support/*; do tar -xzOf $bundle; done", cwd=site.shared, errors="replace")
    secrets = re.findall(r"^[A-Za-z0-9+/]{60,}$", first.run("cat /var/lib/ashlar/*/credentials"), re.M)
    assert "host4 ashlar-sds" in text and secrets and not any(secret in text for secret in secrets)


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")
def test_the_release_replaces_the_packages_of_0_3_0(old_packages, portable, tmp_path):
    debs = [deb for role in ("common", "mdm", "sds", "sdt", "gateway")
            for deb in old_packages.glob(f"ashlar-{role}_*.deb")]
    with contextlib.closing(containers.Network(tmp_path, containers.image("bookworm", debs))) as network:
        site = Site(network, debs)
        first = site.first
        site.play()
        first.run("ashlar version | grep 0.3.0; ashlar volume create v1 --size 64M; ashlar volume map v1 host1-nbd")
        first.run(f"systemctl enable --now ashlar-nbd@v1; {FIO} --end_fsync=1")

        sh(f"rm *.deb; cp {portable}/* .", cwd=site.shared / "ashlar-packages")
        site.inventory["vars"]["ashlar_encryption"] = "preferred"
        site.add_host()
        site.inventory["hosts"]["host4"] = {"ashlar_address": "10.0.0.4", "ashlar_fault_set": "rack4"}
        site.inventory["children"]["ashlar_sds"]["hosts"]["host4"] = None
        with site.load():
            site.play()
        first.run(f"ashlar wait healthy --timeout 3m; systemctl restart ashlar-nbd@v1; {FIO} --verify_only")
        assert site.ashlar("security status")["encryption"]["policy"] == "preferred"
        assert network.hosts[1].run("systemctl show -P User ashlar-gateway") == "ashlar\n"
        for host in network.hosts:
            host.run("systemctl is-enabled ashlar-sds; "
                     "grep /usr/lib/ashlar/liburing /proc/$(systemctl show -P MainPID ashlar-sds)/maps")
        again = site.play()
        assert changes(again) == {0}, again
