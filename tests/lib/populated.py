# SPDX-License-Identifier: MIT
"""A small cluster with at least one object of every resource, and settings that differ from the defaults."""
from lib.access import create_user
from lib.backups import add_target
from lib.cluster import DevCluster
from lib.directory import UNREACHABLE
from lib.native_api import Native
from lib.native_storage import MIB, disk
from lib.replication import sync, verify, wait_connected, write
from lib.wait import wait_until

OPTIONS = ("--secure", "--gateway", "http", "--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "1GiB",
           "--targets", "2", "--nvme-tls", "--replication", "--sdr", "1")
HOST = "iqn.2026-01.org.example:host"
COMMANDS = f"""
protection-domain create pd2
fault-set create rack9 --protection-domain pd2 --site east
pool create empty --protection-domain pd2 --pg-count 16 --media hdd
sds add absent --protection-domain pd2 --address 127.0.0.1:1
sds-address add --sds sds1 --address 127.0.0.2 --role sds
cache set --sds sds2 --ram 16MiB
pool set pool1 --undelete-retention 1d --compression zstd
pool set-alerts pool1 --high 70% --critical 85%
pool set-rebalance-policy pool1 --policy latency-target --max-p99 10ms
mdm set-site mdm1 --site east
sdc add web --guid 6ba7b810-9dad-41d1-80b4-00c04fd430c8 --address rack9
sdc set-site web --site east
volume create limited --pool pool1 --size 8MiB --label owner=web
volume map limited web --iops-limit 500 --bandwidth-per-gib 1MiB --probe on
volume set-serial limited disk7
volume create thick --pool pool1 --size 8MiB --thick
snapshot create --volume data --name snap --read-only
volume clone snap clone
volume create gone --pool pool1 --size 8MiB
volume delete gone
snapshot-policy create nightly --every daily --keep 7,4 --at 02:00
snapshot-policy create idle --every 1h --keep 3 --paused
snapshot-policy add-volume idle limited
volume create lun --pool pool1 --size 8MiB
volume create namespace --pool pool1 --size 8MiB
volume create member --pool pool1 --size 8MiB
target publish lun --protocol iscsi --initiator {HOST} --generate-secret --generate-target-secret
target publish namespace --protocol nvme-tcp --initiator nqn.2026-01.org.example:host --generate-tls-key
host-group create esx --protocol iscsi --node sdt2 --network 127.0.0.0/8
host-group add-host esx --initiator {HOST} --generate-secret
target publish member --host-group esx
drill schedule weekly --at sun,02:00 --protection-domain pd1 --accept-no-redundancy on --paused on
api-key create csi --role FrontendConfig --expires 90d
tenant create k8s --max-volumes 5
tenant quota k8s --pool pool1 --provisioned 1GiB
tenant assign k8s --volume thick
class create gold --min-iops 100 --iops-limit 90000 --burst-iops 99000 --weight 2
pool set pool1 --guarantee-iops 100000
tenant class-quota k8s gold --max-volumes 3
volume set thick --class gold
token create --kind sdc --uses 2
exception add 127.0.0.7 --role Monitor
exception add 127.0.0.8 --sdc web
syslog add 127.0.0.1:1 --protocol udp
"""


def populate(cluster: DevCluster) -> None:
    """`cluster` was started with OPTIONS."""
    cluster.ashlar("volume", "create", "data", "--pool", "pool1", "--size", "8MiB")
    write(cluster, "data", (0, b"x" * MIB))
    for line in COMMANDS.strip().splitlines():
        cluster.ashlar(*line.split())
    cluster.ashlar("cache", "add", "--sds", "sds1", "--path", disk(cluster, "ssd.img", 512 * MIB), "--mode", "read",
                   "--device", "sds1-d1")
    # No node has this network, so none takes the address.
    assert "was added" in cluster.run("target", "add-portal", "192.0.2.77").stderr
    add_target(cluster)
    create_user(cluster, "alice", "Monitor")
    Native(cluster).post("/directories", name="corp", **UNREACHABLE)
    cluster.ashlar("directory", "grant", "corp", "--group", "cn=staff", "--role", "Monitor")
    wait_connected(cluster)
    peer, = cluster.ashlar("peer", "list")["peers"]
    cluster.ashlar("replication", "create", "g", "--peer", peer["name"], "--volume", "data", "--rpo", "1h")
    sync(cluster)
    verify(cluster)
    wait_until("the publications to be served", 30,
               lambda: {t["state"] for t in cluster.ashlar("target", "list")["targets"]} == {"served"})
