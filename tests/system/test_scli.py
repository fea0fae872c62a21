# SPDX-License-Identifier: MIT
"""scli's output and exit codes, as the tools that parse it expect them."""
import re
import subprocess

import pytest

from conftest import DevCluster
from lib.gateway import SMALL, Api

ID = "[0-9a-f]{16}"
POOL = "--protection_domain_name pd1 --storage_pool_name pool1"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("scli") / "cluster", *SMALL, "--gateway", "https")
    yield made
    made.down()


@pytest.fixture
def scli(cluster, tmp_path):
    def run(line, expected="Successfully", code=0):
        done = subprocess.run([f"{cluster.bin}/scli", *line.split()], input="", capture_output=True, text=True,
                              env=cluster.env | {"XDG_STATE_HOME": str(tmp_path)}, timeout=120)
        assert done.returncode == code, done.stderr
        assert re.search(expected, done.stderr if code else done.stdout), done.stdout + done.stderr
    run(f"--login --username admin --password {cluster.env['ASHLAR_GATEWAY_PASSWORD']}",
        f"^Logged in. User role is SuperUser. System ID is {ID}$")
    return run


def test_volumes(scli):
    scli(f"{POOL} --add_volume --size_gb 9 --volume_name v --thin_provisioned --mdm_ip 127.0.0.1",
         f"^Rounding up volume size to 16 GB\nSuccessfully created volume of size 16 GB. Object ID {ID}$")
    scli("--modify_volume_capacity --volume_name v --size_gb 24", "^Successfully modified volume size to 24 GB$")
    scli("--map_volume_to_sdc --volume_name v --sdc_name sdc1", f"mapped volume with ID {ID} to SDC with ID {ID}.$")
    scli("--set_volume_sdc_limits --volume_name v --sdc_name sdc1 --limit_iops 100")
    scli("--query_all_volumes", rf" Volume ID: {ID} Name: v Size: 24.0 GB \(24576 MB\) Mapped to 1 SDC Thin-prov")
    scli("--query_volume --volume_name v", f"SDC ID: {ID} IP: N/A Name: sdc1")
    scli("--query_properties --object_type VOLUME --all_objects --properties TYPE,USER_DATA_READ_BWC,",
         f"^VOLUME {ID}:\n\tTYPE +THIN_PROVISIONED\n\tUSER_DATA_READ_BWC +0 IOPS 0 Bytes per-second\n")
    scli("--remove_volume --volume_name v --i_am_sure", "^Error: MDM failed command.  Status: Volume is mapped$", 7)
    scli("--unmap_volume_from_sdc --volume_name v --all_sdc --i_am_sure")
    scli("--remove_volume --volume_name v", "Not confirmed", 1)
    scli("--remove_volume --volume_name v --i_am_sure --mdm_ip 127.0.0.99", "another cluster", 1)
    scli("--remove_volume --volume_name v --i_am_sure", f"^Successfully removed volume ID {ID}$")


def test_policies(scli, cluster):
    scli(f"--set_rebuild_policy {POOL} --policy favor_application_io --concurrent_io_limit 3 --bandwidth_limit 2048")
    scli(f"--set_rebalance_policy {POOL} --policy no_limit")
    assert Api(cluster).all("StoragePool")[0].items() >= {
        "rebuildIoPriorityNumOfConcurrentIosPerDevice": 3, "rebuildIoPriorityBwLimitPerDeviceInKbps": 2048,
        "rebalanceIoPriorityPolicy": "unlimited"}.items()


def test_errors(scli):
    scli("--query_all --no_such_option", "Unknown option", 1)
    scli(f"--add_volume {POOL} --size_gb -8", "whole number", 1)
    scli("--snapshot_volume --volume_name v", "does not support", 7)
    scli("--logout", "Logged out")
    scli("--query_all", "Invalid session", 7)


@pytest.mark.full
def test_queries(scli):
    scli("--query_cluster", "(?s)Name: dev, Mode: 3_node, State: Normal, Active: 3/3, Replicas: 2/2.*Tie-Breakers:")
    scli("--query_all", rf"(?s)pd1 \(Id: {ID}\) has 1 storage pools, 3 Fault Sets, 3 SDS nodes.*MB\) total capacity")
    scli("--query_all_sds", rf"SDS ID: {ID} Name: sds1 State: Connected, Joined IP: 127.0.0.1 Port: \d+")
    scli("--query_all_sdc", f"SDC ID: {ID} Name: sdc1 IP: N/A State: Disconnected GUID: [-0-9A-F]{{36}}")
    scli("--query_sds --sds_name sds1", r"Storage Pool: pool1, Capacity: 6\d GB, State: Normal")
    scli(f"--query_storage_pool {POOL}", "Zero padding is enabled")
    scli("--query_users", f"-\n{ID} +Administrator +No +admin\n$")
    for kind, line in {"SYSTEM": "CAPACITY_ALERT_HIGH_THRESHOLD +80%", "MDM": "ROLE +MDM_ROLE_TIE_BREAKER",
                       "PROTECTION_DOMAIN": "STATE +PROTECTION_DOMAIN_ACTIVE", "FAULT_SET": "NAME +fs1",
                       "STORAGE_POOL": "SPARE_PERCENT +10%", "SDS": "MDM_CONNECTION_STATE +MDM_CONNECTED",
                       "DEVICE": "ERR_STATE +NO_ERROR", "SDC": "APPROVED +Yes"}.items():
        scli(f"--query_properties --object_type {kind} --all_objects --preset ALL", f"\t{line}\n")


@pytest.mark.full
def test_topology(scli, cluster):
    domain = "--protection_domain_name pd2"
    scli(f"--add_protection_domain {domain}", f"^Successfully created protection domain pd2. Object ID {ID}$")
    scli(f"--add_fault_set {domain} --fault_set_name rack")
    scli(f"--add_storage_pool {domain} --storage_pool_name pool1")
    scli(f"--modify_spare_policy {domain} --storage_pool_name pool1 --spare_percentage 34%")
    scli(f"--add_sds {domain} --sds_name new --sds_ip 127.0.0.9 --fault_set_name rack", "created SDS new. Object ID")
    scli("--rename_sds --sds_ip 127.0.0.9 --new_name newer")
    scli(f"--query_fault_set {domain} --fault_set_name rack", "Name: newer State: Disconnected")
    scli("--remove_sds --sds_ip 127.0.0.1", "matches 3 objects", 7)
    scli("--remove_sds --sds_name newer")
    path = f"{cluster.dir}/sds1/extra.img"
    with open(path, "wb") as file:
        file.truncate(1 << 30)
    scli(f"--add_sds_device --sds_name sds1 --storage_pool_name pool1 --device_path {path}")
    scli(f"--remove_sds_device --sds_name sds1 --device_path {path}")
    scli(f"--remove_storage_pool {domain} --storage_pool_name pool1")
    scli(f"--remove_fault_set {domain} --fault_set_name rack")
    scli(f"--remove_protection_domain {domain}")
