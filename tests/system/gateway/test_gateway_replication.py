# SPDX-License-Identifier: MIT
"""Replication between two clusters through the ScaleIO API and scli, in the order in which its clients call them."""
import subprocess
import sys
from urllib.parse import urlsplit

import pytest

from lib.env import ROOT
from lib.gateway import Api, ApiError, Scli, qemu_io, refusal
from lib.replication import SMALL, events, pair
from lib.wait import wait_until

pytestmark = pytest.mark.full
KIND = "ReplicationConsistencyGroup"
GROUP = "--replication_consistency_group_name g"


class Site(Api):
    def __init__(self, cluster):
        super().__init__(cluster)
        self.cluster = cluster

    def order(self, prefix, **body):
        return self.act(KIND, self.id_of(KIND, "g"), prefix + KIND, **body)

    def wait_group(self, **fields):
        wait_until(f"the group to have {fields}", 30,
                   lambda: any(g.items() >= fields.items() for g in self.all(KIND)), 0.1)

    def sync(self):
        key = self.order("syncNow")
        wait_until("the recovery point", 30, lambda: self.order("querySyncNow", **key)["syncNowState"] == "Done", 0.1)

    def io(self, name, command):
        qemu_io(self.cluster, self, self.id_of("Volume", name), command)

    def assert_replica(self, pattern):
        self.order("testFailover")
        self.io("v-test", f"read -P {pattern} 0 64k")
        self.order("testFailoverStop")

    def grant_control(self):
        self.cluster.ashlar("peer", "set", self.all("PeerMdm")[0]["name"], "--remote-control", "on")

    def add_group(self, far):
        return self.create(KIND, name="g", rpoInSeconds="3600", destinationSystemId=far.all("System")[0]["id"],
                           protectionDomainId=self.id_of("ProtectionDomain", "pd1"),
                           remoteProtectionDomainId=far.id_of("ProtectionDomain", "pd1"))

    def add_pair(self, source, destination, **body):
        return self.create("ReplicationPair", replicationConsistencyGroupId=self.id_of(KIND, "g"),
                           copyType="OnlineCopy", sourceVolumeId=source, destinationVolumeId=destination, **body)


@pytest.fixture(name="sites")
def fixture_sites(make_cluster):
    clusters = [make_cluster(*SMALL, "--device-size", "64GiB", "--sdr", "1", "--secure", "--gateway", "https")
                for _ in range(2)]
    pair(*clusters)
    return [Site(cluster) for cluster in clusters]


def test_groups_and_pairs(sites, tmp_path):
    near, far = sites
    peer, = near.all("PeerMdm")
    assert (peer["peerSystemId"], peer["couplingRC"]) == (far.all("System")[0]["id"], "SUCCESS")
    group = near.add_group(far)
    remote = far.show(KIND, near.show(KIND, group)["remoteId"])
    assert (remote["name"], remote["replicationDirection"], remote["rpoInSeconds"]) == ("g", "RemoteToLocal", 3600)
    assert remote["remoteProtectionDomainId"] == near.id_of("ProtectionDomain", "pd1")
    with pytest.raises(ApiError, match="The Replication Consistency Group already exists"):
        near.add_group(far)

    source, used, target = near.volume("v"), far.volume("used"), far.volume("v", volumeType="ThickProvisioned")
    near.io("v", "write -P 1 0 64k")
    far.io("used", "write -P 9 0 64k")
    with pytest.raises(ApiError, match="ashlar peer set main --remote-control on"):
        near.add_pair(source, target)
    far.grant_control()
    with pytest.raises(ApiError, match="has been used"):
        near.add_pair(source, used)
    assert near.all("ReplicationPair") == []
    ident = near.add_pair(source, target, name="first")
    with pytest.raises(ApiError, match="A Replication Pair for the specified local volume already exists"):
        near.add_pair(source, target)
    mirrored = far.show("ReplicationPair", near.show("ReplicationPair", ident)["remoteId"])
    assert (mirrored["name"], mirrored["localVolumeId"], mirrored["remoteVolumeId"]) == ("first", target, source)
    wait_until("the initial copy", 30, lambda: near.statistics("ReplicationPair", ident)["initialCopyProgress"] == 1)
    far.assert_replica(1)
    assert near.show("Volume", source)["volumeReplicationState"] == "Replicated"
    assert near.query(KIND, "querySelectedStatistics", allIds="", properties=["rplPairIds", "rplCgRpoCompliance"]) == {
        group: {"rplPairIds": [ident], "rplCgRpoCompliance": True}}
    for link in near.show(KIND, group)["links"] + near.show("ReplicationPair", ident)["links"] + peer["links"]:
        near.get(link["href"])

    for stop, body, field, value, start in (
            ("pause", {"pauseMode": "OnlyTrackChanges"}, "pauseMode", "OnlyTrackChanges", "resume"),
            ("freezeApply", {}, "freezeState", "Frozen", "unfreezeApply"),
            ("terminate", {}, "localActivityState", "Inactive", "activate")):
        near.order(stop, **body)
        for site in sites:
            site.wait_group(ashlarState="paused", **{field: value})
        near.order(start)
        assert near.show(KIND, group)[field] != value

    scli = Scli(near.cluster, tmp_path)
    near.volume("w")
    scli(f"--add_replication_pair {GROUP} --source_volume_name w --destination_volume_name copy")
    scli(f"--modify_replication_consistency_group_rpo {GROUP} --rpo 1800")
    near.sync()
    scli("--query_all_replication_pairs", f"Remote volume ID: {far.id_of('Volume', 'copy')} Initial copy: Done")
    scli(f"--pause_replication_consistency_group {GROUP}")
    scli("--query_all_replication_consistency_groups", "State: paused RPO: 1800 seconds")
    for member in near.all("ReplicationPair"):
        scli(f"--remove_replication_pair --replication_pair_id {member['id']} --i_am_sure")
        far.act("Volume", member["remoteVolumeId"], "removeVolume", removeMode="ONLY_ME")
    scli(f"--remove_replication_consistency_group {GROUP} --i_am_sure")
    wait_until("the peer to follow", 20, lambda: not far.all(KIND), 0.2)
    scli(f"--add_replication_consistency_group {GROUP} --rpo 60 --destination_system_id {peer['peerSystemId']} "
         "--protection_domain_name pd1")
    scli("--query_replication_peer_system", "Name: dr .* State: Joined")


def test_every_way_into_and_out_of_a_failover(sites):
    for site in sites:
        site.grant_control()
    source, target = sites
    source.add_group(target)
    source.add_pair(source.volume("v"), target.volume("v"))
    assert refusal(source.order, "reverse") == (500, 105)
    cases = [(start, end, at_source) for start in ("switchover", "failover") for end in ("reverse", "restore")
             for at_source in (True, False)]
    for n, (start, end, at_source) in enumerate(cases):
        old, new = 2 * n + 1, 2 * n + 2
        source.io("v", f"write -P {old} 0 64k")
        if start == "failover":
            source.sync()
        (source if start == "switchover" else target).order(start)
        for site, direction in ((source, "LocalToRemote"), (target, "RemoteToLocal")):
            site.wait_group(failoverType=start.title(), failoverState="Done", replicationDirection=direction,
                            disasterRecoveryState="Neutral", remoteDisasterRecoveryState="Neutral")
        target.order("failover")
        target.io("v", f"read -P {old} 0 64k")
        target.io("v", f"write -P {new} 0 64k")
        (source if at_source else target).order(end)
        if end == "reverse":
            source, target = target, source
        for site, direction in ((source, "LocalToRemote"), (target, "RemoteToLocal")):
            site.wait_group(failoverType="None", replicationDirection=direction, ashlarState="replicating")
        source.sync()
        target.assert_replica(new if end == "reverse" else old)


def test_one_gateway_manages_the_group_in_both_directions(sites):
    near, far = sites

    def snapshot(site):
        return site.act(KIND, site.id_of(KIND, "g"), f"create{KIND}Snapshots", force="false")

    def assert_kept(target, result, pattern):
        volume, = (v for v in target.all("Volume") if v["consistencyGroupId"] == result["snapshotGroupId"])
        assert volume["ancestorVolumeId"] == target.id_of("Volume", "v")
        target.io(volume["name"], f"read -P {pattern} 0 64k")
        assert target.system("removeConsistencyGroupSnapshots", snapGroupId=result["snapshotGroupId"])

    def set_rpo(site, seconds):
        return site.act(KIND, site.id_of(KIND, "g"), f"Modify{KIND}Rpo", rpoInSeconds=str(seconds))

    far.grant_control()
    near.add_group(far)
    near.add_pair(near.volume("v"), far.volume("v"))
    near.io("v", "write -P 1 0 64k")
    kept = snapshot(near)
    near.io("v", "write -P 2 0 64k")
    near.sync()
    assert "note" not in kept
    assert_kept(far, kept, 1)
    with pytest.raises(ApiError, match="has not granted remote control"):
        set_rpo(far, 600)
    assert "no new recovery point" in (kept := snapshot(far))["note"]
    assert_kept(far, kept, 2)

    near.order("switchover")
    near.wait_group(failoverState="Done")
    near.order("reverse")
    near.wait_group(replicationDirection="RemoteToLocal", ashlarState="replicating")
    set_rpo(near, 600)
    assert [site.all(KIND)[0]["rpoInSeconds"] for site in sites] == [600, 600]
    with pytest.raises(ApiError, match="the RPO must be"):
        set_rpo(near, 1)
    far.io("v", "write -P 3 0 64k")
    near.sync()
    near.assert_replica(3)
    far.io("v", "write -P 4 0 64k")
    assert_kept(near, snapshot(near), 4)

    near.act("ReplicationPair", near.all("ReplicationPair")[0]["id"], "removeReplicationPair")
    assert near.all("ReplicationPair") == [] == far.all("ReplicationPair")
    near.order("remove")
    assert near.all(KIND) == [] == far.all(KIND)
    assert events(far.cluster).count("REPLICATION_REMOTE_CHANGE") == 4


def test_cinder_driver(sites, tmp_path):
    near, far = sites
    far.grant_control()
    near.add_group(far)
    config = tmp_path / "cinder.conf"
    config.write_text(f"""[ashlar]
san_ip = 127.0.0.1
san_login = {near.login[0]}
san_password = {near.login[1]}
powerflex_rest_server_port = {urlsplit(near.url).port}
powerflex_storage_pools = pd1:pool1
replication_device = backend_id:dr,san_ip:127.0.0.1,san_login:{far.login[0]},san_password:{far.login[1]},\
powerflex_rest_server_port:{urlsplit(far.url).port}
""")
    with subprocess.Popen([sys.executable, f"{ROOT}/tests/lib/cinder_replication.py", config], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          env=near.cluster.env | {"no_proxy": "127.0.0.1"}) as driver:
        for line in driver.stdout:
            where, volume, command = line.strip().split(" ", 2)
            site = near if where == "near" else far
            if site is near:
                near.wait_group(ashlarState="replicating")
            qemu_io(site.cluster, site, volume, command)
            if site is near:
                near.sync()
            else:
                near.wait_group(failoverType="Failover")
            print(file=driver.stdin, flush=True)
    assert driver.returncode == 0 and near.all("Volume") == []
    assert all("diverged" in volume["name"] for volume in far.all("Volume"))
