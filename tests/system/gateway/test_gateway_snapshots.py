# SPDX-License-Identifier: MIT
"""Snapshots, clones, groups and policies through the REST API."""
import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, qemu_io, refusal
from lib.wait import wait_until


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("snapshots") / "cluster", *SMALL, "--mdm", "1", "--gateway")
    yield made
    made.down()


@pytest.fixture
def api(cluster):
    return Api(cluster)


def small(api, name):
    return api.volume(name, volumeSizeInKb=None, exactSizeInKb=4096)


def snapshot(api, volume, name=None, action="snapshotVolumes", **body):
    return api.system(action, snapshotDefs=[{"volumeId": volume, "snapshotName": name}], **body)["volumeIdList"][0]


def related(api, kind, ident, name):
    return api.get(f"/api/instances/{kind}::{ident}/relationships/{name}")


def test_group_clone_and_revert(cluster, api):
    data, log = small(api, "data"), small(api, "log")
    qemu_io(cluster, api, data, "write -P 1 0 4k")
    taken = api.system("snapshotVolumes", accessModeLimit="ReadOnly",
                       snapshotDefs=[{"volumeId": log}, {"volumeId": data, "snapshotName": "a/b"}])
    group, (of_log, of_data) = taken["snapshotGroupId"], taken["volumeIdList"]
    assert api.show("Volume", of_data).items() >= {
        "name": "a/b", "volumeType": "Snapshot", "ancestorVolumeId": data, "consistencyGroupId": group,
        "vtreeId": api.show("Volume", data)["vtreeId"], "accessModeLimit": "ReadOnly"}.items()
    qemu_io(cluster, api, data, "write -P 2 0 4k")
    clone = snapshot(api, of_data, "clone", "createThinClone")
    qemu_io(cluster, api, clone, "read -P 1 0 4k")
    stats = related(api, "Volume", data, "Statistics")
    assert (stats["childVolumeIds"], stats["descendantVolumeIds"]) == ([of_data], [of_data, clone])
    assert refusal(api.act, "Volume", data, "overwriteVolumeContent", srcVolumeId=of_log) == (500, 198)
    assert refusal(api.act, "Volume", data, "overwriteVolumeContent", srcVolumeId=data) == (500, 330)
    api.act("Volume", data, "overwriteVolumeContent", srcVolumeId=of_data)
    qemu_io(cluster, api, data, "read -P 1 0 4k")
    api.act("Volume", of_log, "addMappedSdc", sdcId=api.id_of("Sdc", "sdc1"))
    assert refusal(api.system, "removeConsistencyGroupSnapshots", snapGroupId=group) == (500, 104)
    api.act("Volume", of_log, "removeMappedSdc", allSdcs="")
    assert api.system("removeConsistencyGroupSnapshots", snapGroupId=group)["numberOfVolumes"] == 2
    assert refusal(api.system, "removeConsistencyGroupSnapshots", snapGroupId=group) == (500, 185)
    assert api.show("Volume", clone)["ancestorVolumeId"] == data


@pytest.mark.parametrize("mode, left", [("ONLY_ME", [0, 2]), ("INCLUDING_DESCENDANTS", [0]),
                                        ("DESCENDANTS_ONLY", [0, 1]), ("WHOLE_VTREE", [])])
def test_removal_modes(api, mode, left):
    chain = [small(api, mode)]
    for _ in range(2):
        chain.append(snapshot(api, chain[-1]))
    vtree = api.show("Volume", chain[2])["vtreeId"]
    assert api.show("VTree", vtree).items() >= {"name": mode, "rootVolumes": chain[:1]}.items()
    assert [volume["id"] for volume in related(api, "VTree", vtree, "Volume")] == chain
    api.act("Volume", chain[1], "removeVolume", removeMode=mode)
    assert [volume["id"] for volume in api.all("Volume") if volume["vtreeId"] == vtree] == [chain[i] for i in left]


def test_refusals(api):
    volume = small(api, "refused")
    before = len(api.all("Volume"))
    for defs, expected in (([], (500, 62)), ([7], (400, 0)), ([{"volumeId": volume}, {"volumeId": "ffff"}], (500, 79)),
                           ([{"volumeId": volume, "snapshotName": "refused"}], (500, 99))):
        assert refusal(api.system, "snapshotVolumes", snapshotDefs=defs) == expected
    assert len(api.all("Volume")) == before
    secure = snapshot(api, volume, retentionPeriodInMin="60")
    assert refusal(api.act, "Volume", secure, "removeVolume") == (500, 105)
    assert refusal(api.act, "Volume", secure, "lockAutoSnapshot") == (500, 62)
    assert refusal(api.act, "Volume", secure, "setSnapshotSecurity", retentionPeriodInMin="long") == (400, 0)


@pytest.mark.full
def test_snapshot_limit(api):
    members = [small(api, "limit")]
    while (response := api.raw("POST", "/api/instances/System/action/snapshotVolumes",
                               json={"snapshotDefs": [{"volumeId": member} for member in members[:128]]})).ok:
        members += response.json()["volumeIdList"]
    assert response.json()["details"][0]["rc"] == 182
    api.act("Volume", members[0], "removeVolume", removeMode="WHOLE_VTREE")


def test_policy(cluster, api):
    volume = small(api, "scheduled")
    policy = api.create("SnapshotPolicy", autoSnapshotCreationCadenceInMin="60", paused="true",
                        numOfRetainedSnapshotsPerLevel=["24", 7])

    def act(action, **body):
        api.act("SnapshotPolicy", policy, f"{action}SnapshotPolicy", **body)
    act("rename", newName="hourly")
    act("modify", numOfRetainedSnapshotsPerLevel=[50])
    assert refusal(act, "modify", autoSnapshotCreationCadenceInMin=0) == (500, 64)
    act("addSourceVolumeTo", sourceVolumeId=volume)
    assert api.show("SnapshotPolicy", api.id_of("SnapshotPolicy", "hourly")).items() >= {
        "snapshotPolicyState": "Paused", "autoSnapshotCreationCadenceInMin": 60, "numOfSourceVolumes": 1,
        "numOfRetainedSnapshotsPerLevel": [50]}.items()
    assert [v["snplIdOfSourceVolume"] for v in related(api, "SnapshotPolicy", policy, "SourceVolume")] == [policy]
    cluster.ashlar("snapshot-policy", "set", "hourly", "--interval", "1")
    act("resume")
    first = wait_until("a snapshot", 30, lambda: related(api, "SnapshotPolicy", policy, "AutoSnapshotVolume"))[0]["id"]
    api.act("Volume", first, "lockAutoSnapshot")
    act("removeSourceVolumeFrom", sourceVolumeId=volume, autoSnapshotRemovalAction="Remove")
    assert related(api, "Volume", volume, "Statistics")["childVolumeIds"] == [first]
    act("remove")
    assert api.all("SnapshotPolicy") == []
