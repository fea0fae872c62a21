# SPDX-License-Identifier: MIT
"""The package, the unit and the Ansible group of ashlar-sdr: two clusters of two containers each."""
import contextlib
import json
import os
import platform
import shutil

import containers
import pytest
import yaml

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")]


def inventory(system, first, second, replicators):
    hosts = {f"host{n}": {"ashlar_address": f"10.0.0.{n}", "ashlar_fault_set": f"rack{n}"} for n in (first, second)}
    groups = {"managers": [first], "sds": [first, second], "replicators": replicators}
    return {"all": {
        "vars": {"ansible_user": "root", "ansible_pipelining": True, "ansible_python_interpreter": "/usr/bin/python3",
                 "ashlar_system": system, "ashlar_packages": "/srv/ashlar-packages", "ashlar_timeout": "3m",
                 "ashlar_pools": {"pool1": {"pg_count": 64}}, "ashlar_devices": {"pool1": ["/opt/disk"]}},
        "hosts": hosts,
        "children": {f"ashlar_{name}": {"hosts": {f"host{n}": None for n in members}}
                     for name, members in groups.items()}}}


@pytest.fixture(name="network")
def fixture_network(packages, tmp_path):
    debs = [deb for role in ("common", "mdm", "sds", "sdr") for deb in packages.glob(f"ashlar-{role}_*.deb")]
    image = containers.image(platform.freedesktop_os_release()["VERSION_CODENAME"], debs)
    with contextlib.closing(containers.Network(tmp_path, image)) as network:
        shared = tmp_path / "shared"
        shutil.copytree(containers.ROOT / "deploy/ansible", shared / "ansible")
        (shared / "ashlar-packages").mkdir()
        for deb in debs:
            shutil.copy(deb, shared / "ashlar-packages")
        (shared / "main.yml").write_text(yaml.safe_dump(inventory("main", 1, 2, [1, 2])))
        (shared / "dr.yml").write_text(yaml.safe_dump(inventory("dr", 3, 4, [4])))
        for _ in range(4):
            network.add().run("truncate -s 1G /opt/disk")
        yield network


def test_replication_between_installed_clusters(network):
    main, _, dr, receiver = network.hosts
    for host, name in ((main, "main"), (dr, "dr")):
        host.run(f"cd /srv; ansible-playbook -i {name}.yml ansible/site.yml")
    dr.run("ashlar peer token >/srv/token")
    main.run("""ashlar peer add dr </srv/token; ashlar volume create v --size 16M
        ashlar replication create g --peer dr --volume v --rpo 1h; ashlar replication sync g --wait --timeout 2m""")

    daemons = json.loads(main.run("ashlar replication daemons --json"))["daemons"]
    active, standby = sorted(daemons, key=lambda daemon: daemon["state"])
    next(host for host in network.hosts if host.name == active["name"]).run("systemctl stop ashlar-sdr")
    receiver.power_off()
    receiver.boot()
    main.run("""ashlar volume create w --size 16M
        ashlar bench --volume w --profile write --verify --overwrite --runtime 1
        ashlar replication add-volume g w; ashlar replication sync g --wait --timeout 2m""")
    assert json.loads(main.run("ashlar replication daemons --json"))["daemons"] == [standby | {"state": "active"}]
    digest = "ashlar snapshot export w 2>/dev/null | tail -c 500000 | head -c 400000 | tee /tmp/part | sha256sum"
    assert main.run(digest) == dr.run(digest)
    dr.run("test $(tr -d '\\0' </tmp/part | wc -c) -gt 1000")
