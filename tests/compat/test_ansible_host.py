# SPDX-License-Identifier: MIT
"""The playbook's host module, run by Ansible on this machine in the guise of other systems."""
import json
import os
import platform
import runpy
import subprocess

import pytest
from containers import ROOT
from lib.env import BIN
from lib.no_io_uring import denied

pytestmark = pytest.mark.full  # needs Ansible
MODULE = ROOT / "deploy/ansible/library/ashlar_host.py"
UBUNTU = "echo 'ID=ubuntu\nPRETTY_NAME=\"Ubuntu 24.04\"' >os; mount --bind os /etc/os-release"
ROCKY = "mount -t tmpfs none /etc; echo 'ID=\"rocky\"\nPRETTY_NAME=Rocky' >/etc/os-release; ln -sf /bin/true dnf"
FILES = ["/p/ashlar-sds_0.4.0_amd64.deb", "/p/ashlar_0.4.0-1_amd64.deb", "/p/ashlar_0.4.0-1_riscv64.deb",
         "/p/ashlar-0.4.0-1.x86_64.rpm"]


@pytest.fixture
def ask(tmp_path):
    def run(stage, roles=("sds",), files=(), setup=":", prefix=(), cli=True, services=()):
        node = {"roles": roles, "devices": [], "services": services, "packages": ["ashlar-sds"], "package_dir": "/p"}
        (tmp_path / "args").write_text(json.dumps({"ANSIBLE_MODULE_ARGS": dict(node=node, stage=stage, files=files)}))
        script = f'mount -t tmpfs none /run; mkdir -p /run/systemd/system; {setup}; exec "$@"'
        done = subprocess.run(["unshare", "--map-root-user", "--mount", "sh", "-ec", script, "sh", *prefix,
                               "/usr/bin/python3", MODULE, "args"], cwd=tmp_path, stdout=subprocess.PIPE, check=True,
                              env=dict(os.environ, PATH=f"{tmp_path}:/usr/bin" + f":{BIN}" * cli), timeout=120)
        return json.loads(done.stdout)
    return run


def test_io_uring_is_checked_with_and_without_the_cli(ask):
    assert ask("preflight")["problems"] == ask("preflight", cli=False)["problems"] == []
    assert "seccomp profile" in ask("preflight", ["sdc"], prefix=denied())["problems"][0]
    assert "kernel.io_uring_disabled=0" in ask("preflight", ["sdc"], prefix=denied(), cli=False)["problems"][0]
    assert ask("preflight", ["mdm"], prefix=denied())["problems"] == []


@pytest.mark.parametrize("before, after, flags, account", [
    (":", ":", "--tls-key /etc/ashlar/gateway-key.pem", "ashlar-gateway"),
    (":", ":", "--tls-key /srv/key.pem", "ashlar"),
    ("mkdir -p /var/lib/ashlar/gateway", ":", "", "ashlar"),
    (":", "mkdir -p /var/lib/ashlar/gateway", "--tls-key /srv/key.pem", "ashlar-gateway")])
def test_only_a_new_gateway_gets_its_own_account(ask, before, after, flags, account):
    setup = ("for each in /var/lib /etc/default /etc/systemd; do mount -t tmpfs none $each; done; "
             f"{before}; {ROOT}/deploy/systemd/select-account gateway; {after}")
    services = [{"role": "gateway", "settings": f'ASHLAR_GATEWAY_FLAGS="{flags}"'}]
    assert ask("installed", ["gateway"], setup=setup, services=services)["accounts"] == {"gateway": account}


def test_missing_headers_count_only_after_the_installation(ask):
    setup = "mount -t tmpfs none /lib/modules; mount -t tmpfs none /sys"
    assert ask("preflight", ["sdc"], setup=setup)["problems"] == []
    assert ask("installed", ["sdc"], setup=setup)["problems"][0].startswith("kernel_headers: not installed")


@pytest.mark.skipif(platform.machine() != "x86_64", reason="the file names are x86's")
def test_other_distributions_get_the_release(ask):
    assert "Ubuntu 24.04 needs the .deb" in ask("preflight", files=FILES[:1], setup=UBUNTU)["problems"][0]
    assert "Rocky needs the .rpm" in ask("preflight", files=FILES[:3], setup=ROCKY)["problems"][0]
    for setup, file in ((UBUNTU, FILES[1]), (ROCKY, FILES[3])):
        state = ask("preflight", files=FILES, setup=setup)
        assert (state["problems"], state["releases"], state["packages"]) == ([], [file], [])
    assert "only one release" in ask("preflight", files=[*FILES, "/p/ashlar_0.4.0-2_amd64.deb"])["problems"][0]


@pytest.mark.parametrize("form, kernel, packages", [
    ("deb", "6.8.12-4-pve", ["proxmox-headers-6.8.12-4-pve", "proxmox-default-headers"]),
    ("deb", "6.1.0-40-cloud-amd64", ["linux-headers-6.1.0-40-cloud-amd64", "linux-headers-cloud-amd64"]),
    ("rpm", "5.14.0-503.el9.x86_64", ["kernel-devel-5.14.0-503.el9.x86_64", "kernel-devel"])])
def test_header_packages(form, kernel, packages):
    assert runpy.run_path(str(MODULE))["header_packages"](form, kernel) == packages
