# SPDX-License-Identifier: MIT
"""The CLI, the native API and the gauges show the same objects with the same values."""
import collections
import datetime
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from lib.cluster import DevCluster
from lib.gateway import Api
from lib.native_api import Native
from lib.populated import OPTIONS, populate
from lib.wait import wait_until

pytestmark = pytest.mark.ci
Row = dict[str, Any]

# The collection, its command, the fields that identify an object, and API=CLI for each released name that differs.
# "API=" is a field that the CLI has in another form, or that changes by itself.
RESOURCES = {
    "protection-domains": ("protection-domain list", "name", "sds_count=sds pool_count=pools "
                           "fault_set_count=fault_sets"),
    "fault-sets": ("fault-set list", "name", "sds_ids=sds last_drill_id= last_drill_verdict= last_drill_unix_s="),
    "sdss": ("sds list", "name", "device_count=devices ram_cache_state= ram_cache_device_ids= ram_cache_statistics="),
    "servers": ("server list", "name", "daemons= cluster_operation_id=operation"),
    "sds-addresses": ("sds-address list", "address", ""),
    "devices": ("device list", "name", "effective_media=media media= pgs=copies eviction=failed_out wait_us= needed= "
                "failed_unix_s=failed_at sideline_trial_unix_s=sideline_trial_at cache_id= cache_state= "
                "cache_statistics= ram_cache_statistics="),
    "caches": ("cache list", "path", "device_ids=devices statistics="),
    "pools": ("pool list", "name", "media= rebuild= rebalance= is_quota="),
    "scrubs": ("scrub list", "pool_id", "pool_id=name done_bytes= total_bytes="),
    "volumes": ("volume list", "name", "consistency_group_id=group secure_until_unix_s=secure_until type= thick= "
                "read_only= locked= modified= blank= policy_round= snapshot_policy_id= created_by_policy_id= "
                "publication_protocol= publication_target= replication_group_id= replication_role= incomplete= "
                "last_backup_unix_s=last_backup_time lineage_id= contents_of_id= original_parent_id="),
    "deleted-volumes": ("volume list-deleted", "name", "retained_until_unix_s=retained_until type="),
    "snapshot-policies": ("snapshot-policy list", "name", "volume_ids=volumes snapshot_count=snapshots keep= schedule= "
                          "last_unix_s=last next_unix_s=next last_failure_unix_s=last_failure backup_keep="),
    "backup-targets": ("backup-target list", "name", "checked_unix_s=checked verified_unix_s=verified "
                       "pruned_unix_s=pruned"),
    "tenants": ("tenant list", "name", "quotas= class_quotas="),
    "classes": ("class list", "name", ""),
    "sdcs": ("sdc list", "name", ""),
    "mappings": ("mapping list", "volume_id", "effective_iops_limit=iops_limit probe= iops_limit= iops_per_gib= "
                 "effective_bandwidth_limit_bytes=bandwidth_limit_bytes bandwidth_limit_bytes= "
                 "bandwidth_per_gib_bytes="),
    "mdms": ("mdm list", "name", "join_blocked_by=why applied="),
    "targets": ("target list", "volume_id", "target_name=target node_id=owner initiators= reservation_keys="),
    "host-groups": ("host-group list", "name", "target_name=target node_ids=nodes volumes=volume_count initiators="),
    "target-nodes": ("target list-nodes", "name", "sdc_id=name"),
    "floating-portals": ("target list-portals", "address", "node_id=holder nodes= nvme_tls_port="),
    "peers": ("peer list", "name", "system_uuid=system bandwidth_limit_bytes_per_s=bandwidth_limit group_count=groups "
              "rtt_us="),
    "replication-groups": ("replication list", "name", "peer_pool_name=pool seeding_volume_ids=seeding_volumes "
                           "oversized_volume_ids=oversized_volumes unprotected_volume_ids=unprotected_volumes members= "
                           "shared_id= lag_ms= last_cycle_ms= verified= verify_done_bytes= verify_size_bytes= "
                           "test_volume_ids= diverged_snapshot_ids="),
    "replication-daemons": ("replication daemons", "address", ""),
    "drill-schedules": ("drill schedules", "name", "next_unix_s=next"),
    "credentials": ("security status", "name", ""),
    "users": ("user list", "name", ""),
    "api-keys": ("api-key list", "name", "created_unix_s=created expires_unix_s=expires"),
    "join-tokens": ("token list", "short_id", "id= short_id=id expires_unix_ms=expires"),
    "exceptions": ("exception list", "address", ""),
    "directories": ("directory list", "name", ""),
    "directory-grants": ("directory grants", "group_dn", ""),
    "syslog-servers": ("syslog list", "address", "error="),
}

# The collection, its metrics' prefix, their label with the field that it shows, and GAUGE[:LABEL's value][=FIELD].
GAUGES = [
    ("pools", "pool", "pool=name", "raw_bytes spare_bytes spare_spent_bytes usable_bytes used_bytes free_bytes "
     "provisioned_bytes reserved_thick_bytes reserved_migration_bytes replicas last_replica_pgs sidelined_pgs "
     "comparing_pgs delayed_pgs min_write_replicas write_blocked_pgs "
     "pgs:degraded=degraded_pgs pgs:maintenance=maintenance_pgs pgs:unavailable=failed_pgs hot_bytes"),
    ("volumes", "volume", "volume=name", "size_bytes allocated_bytes"),
    ("devices", "device", "device=name", "used_bytes bad_blocks checksum_errors_total=checksum_errors "
     "read_errors_total=medium_errors write_errors_total=write_errors timeouts_total=timeouts "
     "repaired_blocks_total=repaired_blocks redone_blocks_total=redone_blocks"),
    ("tenants", "tenant", "tenant=name", "volumes=volume_count max_volumes snapshots=snapshot_count"),
    ("classes", "class", "class=name", "min_iops weight"),
    ("sdss", "sds", "sds=name", "up"),
    ("servers", "server", "server=name", "held"),
    ("mdms", "mdm", "mdm=name", "up=reachable"),
    ("host-groups", "target_host_group", "host_group=name", "sessions volumes"),
    ("replication-groups", "replication", "group=name", "rpo_seconds rpo_violated cycles_total=cycles "
     "bytes_total=total_bytes"),
]


@pytest.fixture(name="site", scope="module")
def fixture_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[DevCluster, Native]]:
    cluster = DevCluster(tmp_path_factory.mktemp("views") / "cluster", *OPTIONS)
    try:
        populate(cluster)
        yield cluster, Native(cluster)
    finally:
        cluster.down()


def in_cli_form(field: str, key: str, value: Any, names: dict[str, str]) -> Any:
    """The CLI has names or numbers for ids, and dates for times."""
    if value is None:
        return None
    if field.endswith("_ids"):
        return [names[each] for each in value]
    if field == "id" or key in ("vtree", "group"):
        return int(value)
    if field.endswith("_id") and field != "short_id":
        return names[value]
    if "_unix_" in field and "unix" not in key:
        seconds = value // 1000 if field.endswith("_ms") else value
        return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
    return value


def agree(differences: Callable[[], Iterator[str]]) -> None:
    """The gateway's status is a few seconds older than the CLI's."""
    found: list[str] = []

    def none_left() -> bool:
        found[:] = differences()
        return not found
    try:
        wait_until("the values to agree", 15, none_left, 0.5)
    except AssertionError as error:
        raise AssertionError("\n".join(found)) from error


@pytest.mark.parametrize("collection", RESOURCES)
def test_the_cli_and_the_api_agree(site: tuple[DevCluster, Native], collection: str) -> None:
    cluster, api = site
    command, identity, renamed = RESOURCES[collection]
    aliases = dict(pair.split("=") for pair in renamed.split())
    named = ("protection-domains", "fault-sets", "sdss", "devices", "pools", "volumes", "sdcs", "host-groups", "peers",
             "tenants", "directories", "classes")
    names = {item["id"]: item["name"] for each in named for item in api.all(f"/{each}")}

    def key_of(field: str) -> str:
        return aliases.get(field, field.removesuffix("_id"))

    def differences() -> Iterator[str]:
        shown = cluster.ashlar(*command.split())
        listed, = [shown[collection]] if collection in shown else shown.values()
        rows = {row[key_of(identity)]: row for row in listed if row.get("kind") != "ram"}
        items = {in_cli_form(identity, "", item[identity], names): item for item in api.all(f"/{collection}")}
        assert rows and rows.keys() == items.keys()
        for name, item in items.items():
            row = rows[name]
            for field in item.keys() - {"etag"} - (set() if "id" in row else {"id"}):
                key = key_of(field)
                wanted = in_cli_form(field, key, item[field], names) if key else None
                if key and row.get(key) != wanted and (wanted, row.get(key)) != (None, ""):
                    yield f"{name}: the API's {field} is {item[field]!r}, the CLI's {key} {row.get(key)!r}"
    agree(differences)


@pytest.mark.parametrize("noun", ["volume", "snapshot", "pool", "sds", "fault-set", "sdc", "snapshot-policy", "user",
                                  "protection-domain", "server"])
def test_show_has_the_row_of_the_list(site: tuple[DevCluster, Native], noun: str) -> None:
    cluster, _ = site

    def differences() -> Iterator[str]:
        listed, = cluster.ashlar(noun, "list").values()
        if (shown := cluster.ashlar(noun, "show", listed[-1]["name"])) != listed[-1]:
            yield f"{shown} is listed as {listed[-1]}"
    agree(differences)


def samples(text: str, label: str) -> dict[str, Row]:
    """By the value of `label`, and then by METRIC or METRIC:STATE."""
    found: dict[str, Row] = collections.defaultdict(dict)
    for metric, pairs, value in re.findall(r"^ashlar_(\w+)\{(.*)\} (\d+)$", text, re.M):
        labels = dict(re.findall(r'(\w+)="([^"]*)"', pairs))
        if label in labels:
            found[labels[label]][metric + (f":{labels['state']}" if "state" in labels else "")] = int(value)
    return found


@pytest.mark.parametrize("collection, prefix, label, gauges", GAUGES, ids=[each[0] for each in GAUGES])
def test_the_gauges_and_the_api_agree(site: tuple[DevCluster, Native], collection: str, prefix: str, label: str,
                                      gauges: str) -> None:
    cluster, api = site
    label, identity = label.split("=")

    def differences() -> Iterator[str]:
        found = samples(Api(cluster).raw("GET", "/metrics").text, label)
        items = api.all(f"/{collection}")
        assert items
        for item in items:
            for gauge, _, field in (each.partition("=") for each in gauges.split()):
                if (value := found[item[identity]].get(f"{prefix}_{gauge}")) != item[field or gauge]:
                    yield f"{item[identity]}: the gauge {gauge} is {value}, the API has {item[field or gauge]}"
    agree(differences)


def test_each_metric_is_written_once(site: tuple[DevCluster, Native]) -> None:
    """Prometheus refuses a repeated family or series."""
    lines = Api(site[0]).raw("GET", "/metrics").text.splitlines()
    heads = [" ".join(line.split()[:3]) if line.startswith("#") else line.rpartition(" ")[0] for line in lines]
    assert [head for head, count in collections.Counter(heads).items() if count > 1] == []
