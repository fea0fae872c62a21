# SPDX-License-Identifier: MIT
"""The playbooks with agents, in containers."""
# pylint: disable=redefined-outer-name
import contextlib
import pathlib
from collections.abc import Iterator

import containers
import pytest
import test_agents
from containers import sh
from test_agents import PIDS, agents, ashlar, members
from test_ansible import Site, changes

pytestmark, releases = test_agents.pytestmark, test_agents.releases


@pytest.fixture
def site(releases: pathlib.Path, tmp_path: pathlib.Path) -> Iterator[Site]:
    debs = list(releases.glob("1/*.deb"))
    with contextlib.closing(containers.Network(tmp_path, containers.image("bookworm", debs))) as network:
        yield Site(network, debs)


def check_upgrade(site: Site, releases: pathlib.Path, playbook: str) -> None:
    sh(f"rm *.deb; cp {releases}/2/*.deb .", cwd=site.shared / "ashlar-packages")
    site.inventory["vars"]["ashlar_settle_seconds"] = 1
    site.play(playbook)
    assert [(row["kind"], row["state"]) for row in ashlar(site.first, "operation list")["operations"]] == \
        [("upgrade", "succeeded")]
    assert {(row["installed_version"][-2:], *row["needs_restart"]) for row in agents(site.first).values()} == {("-2",)}
    again = site.play(playbook)
    assert changes(again) == {0}, again


def test_a_cluster_of_the_playbook_is_adopted_and_upgraded(site: Site, releases: pathlib.Path) -> None:
    hosts = site.network.hosts
    sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=host2 -keyout key -out cert",
       cwd=site.shared)
    site.inventory["vars"].update(ashlar_gateway_cert="/srv/cert", ashlar_gateway_key="/srv/key")
    site.inventory["children"]["ashlar_targets"]["hosts"] = {}
    site.play()
    assert hosts[1].run("stat -c %U /proc/$(systemctl show -P MainPID ashlar-gateway)") == "ashlar-gateway\n"
    assert hosts[1].run("stat -c %U /proc/$(systemctl show -P MainPID ashlar-mdm)") == "ashlar-mdm\n"
    hosts[1].run("""python3 -c 'import ssl, urllib.request as u
u.urlopen("https://host2/healthz", context=ssl.create_default_context(cafile="/srv/cert"))'""")

    before = [host.run(PIDS) for host in hosts]
    site.inventory["vars"]["ashlar_agents"] = True
    site.play()
    assert [host.run(PIDS) for host in hosts] == before
    assert {name: row["roles"] for name, row in agents(site.first).items()} == {
        "host1": ["sds", "mdm"], "host2": ["sds", "mdm", "gateway"], "host3": ["sds", "mdm"]}
    check_upgrade(site, releases, "site.yml")


def test_init_join_and_upgrade(site: Site, releases: pathlib.Path) -> None:
    site.inventory["children"] = {"ashlar_servers": {"hosts": dict.fromkeys(site.inventory["hosts"])}}
    output = site.play("agents.yml")
    assert "https://10.0.0.1/" in output and "ashlar1." not in output
    assert sorted(members(site.first).values()) == ["manager", "manager", "tie-breaker"]
    assert "do not use --limit" in site.play("agents.yml --limit host3", check=False)
    check_upgrade(site, releases, "agents.yml")
