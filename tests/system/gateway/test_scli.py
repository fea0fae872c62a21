# SPDX-License-Identifier: MIT
"""scli's output and exit codes, as the tools that parse it expect them."""
import re

import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, Scli
from lib.mdms import Mdm
from lib.ports import free_ports
from lib.wait import wait_until

ID = "[0-9a-f]{16}"
POOL = "--protection_domain_name pd1 --storage_pool_name pool1"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("scli") / "cluster", *SMALL, "--secure", "--gateway", "https")
    yield made
    made.down()


@pytest.fixture
def scli(cluster, tmp_path):
    run = Scli(cluster, tmp_path)
    assert re.search(f"^Logged in. User role is SuperUser. System ID is {ID}$", run.greeting)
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
    scli(f"--set_rebuild_policy {POOL} --policy latency_target --max_p99_usec 5000 --min_bandwidth 1024")
    scli(f"--set_rebuild_policy {POOL} --policy favor_application_io --concurrent_io_limit 3 --bandwidth_limit 2048")
    scli(f"--set_rebalance_policy {POOL} --policy share --share_percent 8")
    scli(f"--query_storage_pool {POOL}", "Rebalance policy: unlimited\n\tRebalance share: 8% ")
    scli(f"--set_rebalance_policy {POOL} --policy no_limit")
    assert Api(cluster).all("StoragePool")[0].items() >= {
        "rebuildIoPriorityNumOfConcurrentIosPerDevice": 3, "rebuildIoPriorityBwLimitPerDeviceInKbps": 2048,
        "rebalanceIoPriorityPolicy": "unlimited"}.items()


def test_users(scli, cluster):
    temporary = scli("--add_user --username ops --user_role Monitor", r"password is '\w+'$").split("'")[1]
    scli("--query_user --username ops", f"{ID} +Monitor +Yes +ops")
    scli(f"--login --username ops --password {temporary}", "User role is Monitor")
    scli("--query_all_sds", "must be changed", 7)
    scli(f"--set_password --old_password {temporary} --new_password permanent", "^Password changed successfully$")
    scli("--add_protection_domain --protection_domain_name no", "Permission denied", 7)
    scli(f"--login --username admin --password {cluster.env['ASHLAR_GATEWAY_PASSWORD']}", "SuperUser")
    scli("--modify_user --username ops --user_role Configure")
    scli("--reset_password --username ops", r"password is '\w+'$")
    scli("--delete_user --username ops")


@pytest.mark.full
def test_snapshots(scli, cluster):
    for name in "ab":
        Api(cluster).volume(name)
    group = scli("--snapshot_volume --volume_name a,b --snapshot_name c,d",
                 f"^Snapshots on 2 volumes created successfully.\nConsistency group ID: {ID}\n"
                 f"   Source volume with ID {ID} => {ID} c\n").split()[9]
    scli("--query_volume --volume_name c", f"Snapshot of Volume ID {ID}")
    scli("--query_volume_tree --volume_name c", "\n>> Volume ID.* a .*\n  >> Volume ID.* c .* Snapshot")
    scli("--overwrite_volume_content --source_vol_name c --destination_vol_name a --i_am_sure")
    scli(f"--remove_consistency_group_snapshots --consistency_group_id {group} --i_am_sure", "2 snapshots were removed")
    schedule = "--snapshot_creation_cadence 60 --number_of_snapshots_per_retention_level"
    for line in (f"add_% {schedule} 3", f"modify_% {schedule} 24,7", "pause_%",
                 "add_source_volume_to_% --source_volume_name a"):
        scli("--" + line.replace("%", "snapshot_policy --snapshot_policy_name p"))
    scli("--query_all_snapshot_policies", "Name: p State: Paused Cadence: 60 min Retention: 24,7 Source volumes: 1")
    scli("--remove_source_volume_from_snapshot_policy --snapshot_policy_name p --source_volume_name a "
         "--detach_auto_snapshots")
    scli("--remove_snapshot_policy --snapshot_policy_name p")
    scli("--remove_volume --volume_name a --remove_mode WHOLE_VTREE --i_am_sure")


def test_what_puppet_needs(scli):
    new = "--protection_domain_name pd1 --storage_pool_name puppet"
    pools = "--query_properties --object_type STORAGE_POOL --all_objects --properties NAME,"
    scanner = pools + "DI_SCANNER_MODE,DI_SCANNER_BANDWIDTH_LIMIT"
    scli("--query_all", "MDM restricted SDC mode: enabled\n\tSDS connection authentication: Enabled")
    scli("--set_restricted_sdc_mode --restricted_sdc_mode enabled")
    scli("--set_restricted_sdc_mode --restricted_sdc_mode disabled", "needs approval", 7)
    scli("--set_component_authentication_properties --use_authentication --i_am_sure")
    scli("--stop_remote_syslog --remote_syslog_server_ip 127.0.0.1")
    scli(f"--add_storage_pool {new}")
    scli(scanner, r"puppet\s+\w+ +DISABLED\s+\w+ +1024\n")
    scli(f"--query_storage_pool {new}", "Scrub is running")
    scli(f"--enable_background_device_scanner {new} --scanner_mode device_only --scanner_bandwidth_limit 2048")
    scli(scanner, r"puppet\s+\w+ +DEVICE_ONLY\s+\w+ +2048\n")
    scli(f"--remove_storage_pool {new}")
    scli("--add_sdc --sdc_ip 127.0.0.7 --sdc_name h")
    scli("--query_properties --object_type SDC --all_objects --properties IP,APPROVED", r"127.0.0.7\s+APPROVED +Yes")
    scli("--remove_sdc --sdc_ip 127.0.0.7")


def test_query_cluster_with_the_credentials_of_the_host(scli, cluster, monkeypatch):
    listing = scli("--query_cluster", "Master MDM:")
    scli("--logout", "Logged out")
    assert scli("--query_cluster --approve_certificate", "Master MDM:") == listing
    monkeypatch.setitem(cluster.env, "ASHLAR_CREDENTIALS", "none")
    scli("--query_cluster", "Invalid session", 7)


def test_errors(scli):
    scli("--query_all --no_such_option", "Unknown option", 1)
    scli(f"--add_volume {POOL} --size_gb -8", "whole number", 1)
    scli("--add_standby_mdm", "does not support", 7)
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
    scli("--query_users", f"-\n{ID} +SuperUser +No +admin\n$")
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
    scli("--remove_sds --sds_ip 127.0.0.1", f"matches 3 objects: sds1 .ID {ID}., sds2", 7)
    scli("--remove_sds --sds_name newer")
    path = f"{cluster.dir}/sds1/extra.img"
    with open(path, "wb") as file:
        file.truncate(1 << 30)
    scli(f"--add_sds_device --sds_name sds1 --storage_pool_name pool1 --device_path {path}")
    scli(f"--remove_sds_device --sds_name sds1 --device_path {path}")
    scli(f"--remove_storage_pool {domain} --storage_pool_name pool1")
    scli(f"--remove_fault_set {domain} --fault_set_name rack")
    scli(f"--remove_protection_domain {domain}")


@pytest.mark.full
def test_settings(scli):
    port, = free_ports(1)
    scli(f"--start_remote_syslog --remote_syslog_server_ip 127.0.0.1 --remote_syslog_server_port {port}")
    scli("--query_remote_syslog", rf"1 clients configured:\n\[0] Host: 127.0.0.1 Port: {port} Facility: 16")
    scli("--stop_remote_syslog --remote_syslog_server_ip 127.0.0.1")
    scli("--query_license", "Unlimited")
    scli("--disable_sds_rmcache --sds_name sds1")
    scli(f"--set_rfcache_usage {POOL} --use_rfcache")
    scli("--query_all_device_latency_meters --protection_domain_name pd1", r"Device: \S+ Path: \S+ Read: \d+ Write")


@pytest.mark.full
def test_mdms(scli, cluster, tmp_path):
    def wait_for(text):
        wait_until(text, 60, lambda: re.search(f"(?s)State: Normal.*{text}", scli("--query_cluster", "")))
    new, token = Mdm(tmp_path, "tb2", tie_breaker=True), tmp_path / "tb2" / "join-token"
    token.parent.mkdir()
    token.touch(mode=0o600)
    token.write_text(cluster.ashlar("token", "create", "--kind", "mdm", "--name", "tb2")["token"])
    new.start()
    cluster.servers.append(new)
    scli("--switch_mdm_ownership --new_master_mdm_name mdm1")
    scli(f"--replace_cluster_mdm --remove_tb_name tb1 --add_tb_name tb2 --add_tb_ip 127.0.0.1 "
         f"--new_mdm_port {new.raft_port} --new_mdm_management_port {new.port}")
    wait_for("Name: tb2")
    scli("--switch_cluster_mode --cluster_mode 1_node --remove_slave_mdm_name mdm2 --remove_tb_name tb2")
    wait_for("Active: 1/1")
    scli("--rename_mdm --target_mdm_name mdm1 --new_name first")
    wait_for("Name: first")
