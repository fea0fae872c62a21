# SPDX-License-Identifier: MIT
"""Objects that outlast a snapshot policy's retention, or a change of their owner."""
import pytest

from lib.cluster import DevCluster
from lib.mdm_faults import restore_the_mdm
from lib.replication import write
from lib.tenants import Tenant, refusal, run_lines
from lib.wait import wait_until

SHAPE = ("--secure", "--mdm", "1", "--sds", "2", "--pgs", "16", "--targets", "1")
HOST = "--initiator iqn.2026-01.com.example:host --insecure"


@pytest.fixture(name="cluster", scope="module")
def fixture_cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("retention") / "cluster", *SHAPE)
    yield made
    made.down()


def with_room_for_one_snapshot(cluster, name):
    """A tenant, and the last two snapshots of its paused policy."""
    t = Tenant(cluster, name, "1GiB", "--max-snapshots", "3")
    run_lines(t.cli, f"""volume create {name} --size 1MiB
        snapshot-policy create {name} --every 1s --keep 2
        snapshot-policy add-volume {name} {name}""")

    def rounds():
        return t.cli.ashlar("snapshot-policy", "show", name)["rounds"]
    wait_until("two snapshots", 60, lambda: rounds() >= 2)
    run_lines(t.cli, f"snapshot-policy set {name} --paused on")
    last = rounds()
    return t, f"{name}-{name}-{last - 1}", f"{name}-{name}-{last}"


@pytest.mark.full
def test_a_suspended_publication_keeps_its_snapshot_counted(cluster):
    t, first, second = with_room_for_one_snapshot(cluster, "pinned")
    run_lines(t.cli, f"target publish {first} --protocol iscsi --read-only {HOST}\ntarget suspend {first}")
    assert refusal(t.cli, f"target publish {second} --protocol iscsi --read-only {HOST}")[0] == "quota-exceeded"
    run_lines(t.cli, f"target resume {first}\ntarget unpublish {first}")
    assert t.usage() == (1, 2, 1)


@pytest.mark.full
def test_undeleting_the_snapshots_of_a_policy_stays_within_the_quota(cluster):
    t, first, second = with_room_for_one_snapshot(cluster, "undone")
    run_lines(cluster, "pool set pool1 --undelete-retention 1d")
    run_lines(t.cli, f"volume delete {first}\nvolume delete {second}\nvolume undelete {first}")
    assert refusal(t.cli, f"volume undelete {second}")[0] == "quota-exceeded"
    run_lines(t.cli, f"volume delete {first}\nvolume undelete {second}\nvolume purge {first}")
    assert t.usage() == (1, 3, 1)


@pytest.mark.full
def test_an_mdm_restore_gives_no_tenant_a_host_group_with_foreign_volumes(make_cluster, tmp_path):
    c = make_cluster(*SHAPE)
    old, _ = Tenant(c, "old", "1GiB"), Tenant(c, "new", "1GiB")
    for name in "moved", "kept":
        run_lines(old.cli, f"""volume create {name} --size 1MiB
            host-group create {name}-hosts --protocol iscsi
            target publish {name} --host-group {name}-hosts""")
    run_lines(c, f"""mdm backup {tmp_path}/backup
        target unpublish kept
        tenant assign new --volume moved --host-group moved-hosts --volume kept
        volume create later --size 1MiB""")
    write(c, "later", (0, b"x" * 4096))
    restore_the_mdm(c, tmp_path / "backup")
    assert c.ashlar("volume", "show", "moved")["tenant"] == "new"
    assert refusal(old.cli, f"host-group add-host moved-hosts {HOST}")[0] == "not-found"
    run_lines(old.cli, f"host-group add-host kept-hosts {HOST}")
    run_lines(c, "tenant assign new --host-group moved-hosts")
