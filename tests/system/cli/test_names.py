# SPDX-License-Identifier: MIT
"""A name that means several objects is refused, and one that changes its meaning does not change a command's object."""
import re
import subprocess

import pytest

from lib import migration
from lib.snapshots import attached, refused
from lib.wait import wait_until


@pytest.fixture
def namesakes(cluster):
    """A second domain with a pool1 and a fault set fs1."""
    objects = (("pool", "pool1"), ("fault-set", "fs1"))
    cluster.ashlar("protection-domain", "create", "pd2")
    for noun, name in objects:
        cluster.ashlar(noun, "create", name, "--protection-domain", "pd2")
    yield
    for noun, name in objects:
        cluster.ashlar(noun, "delete", name, "--protection-domain", "pd2")
    cluster.ashlar("protection-domain", "delete", "pd2")


def create(cluster, name, size="1MiB"):
    pool = ("--pool", "pool1", "--protection-domain", "pd1")
    return cluster.ashlar("volume", "create", name, "--size", size, *pool)["id"]


def waiting(cluster, *command):
    return subprocess.Popen(["ashlar", *command, "--wait", "--timeout", "120"], env=cluster.env, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def test_a_refusal_names_the_domains(cluster, namesakes):
    for line in ("pool show pool1", "fault-set show fs1", "pool set pool1 --spare 40", "scrub start pool1",
                 "bench --pool pool1", "drill tune --pool pool1 --max-p99 10ms",
                 "drill run mdm --pool pool1 --dry-run"):
        assert "specify --protection-domain pd1 or pd2" in refused(cluster, *line.split()), line


def test_lists_tell_pools_of_one_name_apart(cluster, namesakes):
    create(cluster, "listed")
    cluster.ashlar("snapshot", "create", "listed-snapshot", "--volume", "listed")
    for noun in ("volume", "snapshot", "device"):
        first, second = (cluster.ashlar(noun, "list", "--pool", "pool1", "--protection-domain", domain)[f"{noun}s"]
                         for domain in ("pd1", "pd2"))
        assert first and not second


def test_a_volume_migrates_to_the_pool_of_its_own_domain(cluster, namesakes):
    create(cluster, "staying")
    assert "already" in refused(cluster, "volume", "migrate", "staying", "--pool", "pool1")


def test_a_name_with_an_id_refuses_the_volume_that_has_taken_the_name(cluster):
    old = f"db@{create(cluster, 'db')}"
    cluster.ashlar("volume", "resize", old, "--size", "+1MiB")
    cluster.ashlar("volume", "rename", old, "db-old")
    new = f"db@{create(cluster, 'db')}"
    for line in (f"volume delete {old}", f"volume map {old} sdc1", f"volume show {old}", f"volume clone {old} clone",
                 f"snapshot create s --volume {old}", f"mapping list --volume {old}"):
        assert 'is named "db-old", not "db"' in refused(cluster, *line.split()), line
    cluster.ashlar("volume", "delete", new)
    assert "there is no volume" in refused(cluster, "volume", "delete", new)
    for wrong in ("db-old@", "db-old@x", "db-old@1x", "@1", "db-old@" + "9" * 20):
        assert cluster.run("volume", "delete", wrong).returncode == 2


def test_deleted_namesakes(cluster):
    def retained(name):
        return [v["id"] for v in cluster.ashlar("volume", "list-deleted")["deleted_volumes"] if v["name"] == name]
    cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    for _ in range(2):
        create(cluster, "twice")
        cluster.ashlar("snapshot", "create", "daily", "--volume", "twice")
        cluster.ashlar("volume", "delete", "twice", "--mode", "whole-vtree")
    for verb, name in (("purge", "twice"), ("undelete", "daily")):
        ids = retained(name)
        assert [int(each) for each in re.findall(r"--id (\d+)", refused(cluster, "volume", verb, name))] == ids
        cluster.ashlar("volume", verb, "--id", ids[0])
        assert retained(name) == ids[1:]
    cluster.ashlar("volume", "purge", "twice")


@pytest.mark.ci
def test_a_wait_follows_its_object_through_a_rename(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "4", "--pgs", "32")
    migration.add_pool(c, "--pgs", "32")
    create(c, "v", "32MiB")
    with attached(c, "v") as disk:
        disk.pwrite(b"v" * (32 << 20), 0)
    with migration.start_partly(c, "v", "pool2", 25):
        migrate = waiting(c, "volume", "migrate", "v", "--cancel")
        assert "cancelled" in migrate.stdout.readline()
        c.ashlar("volume", "rename", "v", "w")
    assert "back in the source pool" in migrate.stdout.read()
    migrate.communicate()

    # A removal cannot end while degraded PGs may need the device.
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1h")
    c.control("kill", "sds2")
    c.wait_down("sds2")
    removal = waiting(c, "device", "remove", "sds1-d1")
    assert "is being removed" in removal.stdout.readline()
    c.ashlar("device", "rename", "sds1-d1", "renamed")
    c.ashlar("device", "remove", "renamed", "--cancel")
    assert 'the removal of "renamed" was cancelled' in removal.communicate()[1]


def test_commands_take_and_show_the_real_name(cluster):
    real, stored = "SQL Data 01", "b64.U1FMIERhdGEgMDE"
    create(cluster, stored)
    create(cluster, "logs")
    shown = cluster.ashlar("volume", "show", real)
    assert (shown["name"], shown["display_name"]) == (stored, real)
    cluster.ashlar("snapshot", "create", "monday", "--volume", real, "--volume", "logs")
    assert cluster.ashlar("snapshot", "show", f"{real}-monday")["parent"] == stored
    for line in (("volume", "list"), ("snapshot", "list", real), ("volume", "map", real, "sdc1"), ("mapping", "list"),
                 ("audit", "list")):
        text = cluster.run(*line).stdout
        assert real in text and "b64." not in text, line
    assert f'"{real}"' in refused(cluster, "volume", "delete", stored)
    cluster.ashlar("volume", "delete", real, "--force")
    assert "is not a valid name" in refused(cluster, "volume", "show", real)


def test_ids_stand_for_names(cluster, namesakes):
    volume, sdc = create(cluster, "numbered"), cluster.ashlar("sdc", "show", "sdc1")["id"]
    cluster.ashlar("volume", "map", f"id:{volume}", f"id:{sdc}")
    assert cluster.ashlar("volume", "show", f"id:{volume}")["mapped_to"] == ["sdc1"]
    assert f"there is no volume with id {sdc}" in refused(cluster, "volume", "delete", f"id:{sdc}", "--force")
    for noun, key in (("pool", "pools"), ("fault-set", "fault_sets"), ("mdm", "mdms"), ("device", "devices")):
        for row in cluster.ashlar(noun, "list")[key]:
            assert cluster.ashlar(noun, "show", f"id:{row['id']}")["id"] == row["id"]
    other = next(row["id"] for row in cluster.ashlar("fault-set", "list")["fault_sets"]
                 if row["protection_domain"] == "pd2")
    assert "different protection domains" in refused(cluster, "sds", "set-fault-set", "sds1", f"id:{other}")


def test_labels_take_utf8_and_derived_names_start_from_the_real_one(cluster):
    create(cluster, "b64.WsO8cmljaCAx")
    cluster.ashlar("volume", "label", "Zürich 1", "--set", "site=Zürich")
    assert cluster.ashlar("volume", "list", "--label", "site=Zürich")["volumes"][0]["labels"] == {"site": "Zürich"}
    assert "printable" in refused(cluster, "volume", "label", "Zürich 1", "--set", "site=a\u202eb")
    cluster.ashlar("snapshot-policy", "create", "often", "--every", "1s", "--keep", "2")
    cluster.ashlar("snapshot-policy", "add-volume", "often", "Zürich 1")
    taken = wait_until("a snapshot", 60, lambda: cluster.ashlar("snapshot", "list", "Zürich 1")["snapshots"])
    cluster.ashlar("snapshot-policy", "set", "often", "--every", "1d")
    assert re.fullmatch(r"Zürich 1-often-\d+", taken[0]["display_name"])
