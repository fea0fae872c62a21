# SPDX-License-Identifier: MIT
"""Service classes: which one a volume gets, what its mappings get from it, and who may choose it."""
import uuid

import pytest

from lib import replication
from lib.gateway import Api, add_pool, metric
from lib.load import Load, Program
from lib.mdm_faults import elect_a_leader_with_a_wrong_clock, restore_the_mdm
from lib.native_api import Native
from lib.tenants import SHAPE, Tenant, refusal, run_lines
from lib.wait import wait_until

SMALL = ("--mdm", "1", "--sds", "2", "--pgs", "16")
CLASSES = """class create standard --iops-limit 500 --bandwidth-per-gib 256KiB --burst-iops 2000
    class create gold --min-iops 1000 --weight 4
    pool set pool1 --default-class standard --guarantee-iops 1000"""


def classes(c):
    return {volume["name"]: volume["class"] for volume in c.ashlar("volume", "list")["volumes"]}


def terms(c, volume):
    """The IOPS limit and the minimum of each mapping."""
    return [(m["iops_limit"], m["min_iops"]) for m in c.ashlar("mapping", "list", "--volume", volume)["mappings"]]


def over_budget(c, line):
    code, message = refusal(c, line)
    assert code == "capacity" and "cannot guarantee" in message, message
    return message


def reserved(c):
    return [pool["reserved_iops"] for pool in c.ashlar("pool", "list")["pools"]]


def test_limits_and_classes_survive_a_live_migration(make_cluster):
    c = make_cluster(*SMALL)
    run_lines(c, f"""sdc add hv2 --guid {uuid.uuid4()}
        volume create plain --size 1MiB
        {CLASSES}
        volume create web --size 1MiB
        volume create db --size 1MiB --class gold""")
    for name, own, expected in (("plain", 200, (200, None)), ("web", 900, (500, None)), ("db", 0, (None, 1000))):
        run_lines(c, f"""volume map {name} sdc1 --iops-limit {own}
            volume map {name} hv2 --shared
            volume unmap {name} sdc1
            mapping set {name} hv2 --exclusive""")
        assert terms(c, name) == [expected]
    run_lines(c, "volume set web --class none\nvolume map web sdc1 --shared --iops-limit 0")
    assert terms(c, "web") == [(900, None), (None, None)]
    run_lines(c, over_budget(c, "volume set web --class gold").split("`")[1].removeprefix("ashlar"))
    run_lines(c, "volume set web --class gold\nclass set gold --min-iops 700")
    assert terms(c, "web") == [(900, 700), (None, 700)] and reserved(c) == [1400]


@pytest.mark.full
def test_every_way_to_a_minimum_is_admitted(make_cluster):
    c = make_cluster(*SHAPE, "--mdm", "1")
    run_lines(c, f"""{CLASSES}
        pool set pool1 --undelete-retention 1d
        volume create gone --size 1MiB --class gold
        volume delete gone
        volume create db --size 1MiB
        snapshot create --volume db --name snap
        volume set db --class gold
        volume clone snap cheap --class standard
        volume copy db copy --pool pool1""")
    assert classes(c) == {"db": "gold", "snap": "gold", "cheap": "standard", "copy": "standard"}
    add_pool(c, Api(c), "pool2")
    run_lines(c, "pool set pool2 --default-class gold")
    for line in ("volume create new --pool pool2 --size 1MiB", "volume clone snap new", "volume map snap sdc1",
                 "volume undelete gone", "volume copy db new --pool pool2", "volume migrate copy --pool pool2",
                 "class set standard --min-iops 10"):
        over_budget(c, line)
    assert "2000 more" in over_budget(c, "volume migrate db --pool pool2")
    run_lines(c, "pool set pool2 --guarantee-iops 2000\nvolume migrate db --pool pool2 --wait\nvolume undelete gone")
    assert classes(c)["cheap"] == "gold" and reserved(c) == [1000, 2000]
    for line in "class create none", "class set gold --weight 101", "class set gold --burst-iops 5000":
        assert refusal(c, line)[0] == "invalid"
    run_lines(c, refusal(c, "class delete standard")[1].split("`")[1].removeprefix("ashlar"))
    run_lines(c, "volume delete copy\nclass delete standard\nvolume undelete copy")
    assert classes(c)["copy"] is None


@pytest.mark.full
def test_a_benchmark_measures_the_pool_without_its_default_class(make_cluster):
    c = make_cluster(*SMALL)
    run_lines(c, "class create slow --iops-limit 10 --min-iops 10\npool set pool1 --default-class slow")
    bench = Program([f"{c.bin}/ashlar", *"bench --size 8MiB --runtime 600 --profile randread".split()], env=c.env)
    c.servers.append(bench)
    bench.wait("its volume", 30, lambda: classes(c))
    assert list(classes(c).values()) == [None]
    bench.stop()


@pytest.mark.full
def test_a_tenant_stays_within_its_classes(make_cluster):
    c = make_cluster(*SHAPE, "--mdm", "1")
    run_lines(c, f"{CLASSES}\nsdc set sdc1 --common on\nclass create slow --iops-limit 10")
    t = Tenant(c, "shop", "1GiB")
    run_lines(t.cli, "volume create a --size 1MiB\nvolume create b --size 1MiB\nvolume map a sdc1 --iops-limit 9000")
    assert terms(t.cli, "a") == [(500, None)] and [each["name"] for each in t.api().all("/classes")] == ["standard"]
    assert refusal(t.cli, "volume set a --class gold")[0] == "not-found"
    run_lines(c, "volume set b --class slow\ntenant class-quota shop gold --max-volumes 1 --provisioned 2MiB")
    for line in "volume set a --class none", "volume set b --class standard", "class set standard --iops-limit 900":
        assert refusal(t.cli, line)[0] == "denied"
    run_lines(t.cli, "volume set a --class gold")
    for line in "volume clone a new", "volume clone b new", "volume resize a --size 3MiB", "volume set a --class slow":
        assert refusal(t.cli, line)[0] == "quota-exceeded"
    assert "gold 1 of 1 volumes (1 MiB of 2 MiB)" in c.run("tenant", "list").stdout
    wait_until("the metric", 20, lambda: metric(Api(c), "tenant_class_volumes", tenant="shop") == 1)
    run_lines(c, "tenant class-quota shop gold")
    assert "budget" not in over_budget(t.cli, "volume clone a new")


@pytest.mark.full
def test_targets_and_both_apis_keep_own_limits_apart(make_cluster):
    c = make_cluster(*SHAPE, "--mdm", "1", "--targets", "2")
    run_lines(c, f"""{CLASSES}
        volume create lun --size 1MiB
        target publish lun --protocol iscsi --initiator iqn.2026-01.com.example:a --insecure""")
    node = c.ashlar("mapping", "list")["mappings"][0]["sdc"]
    run_lines(c, f"mapping set lun {node} --iops-limit 9000\ntarget suspend lun\ntarget resume lun")
    run_lines(c, f"target drain-node {node}")
    wait_until("the move", 30, lambda: c.ashlar("mapping", "list")["mappings"][0]["sdc"] != node)
    mapping, = Native(c).all("/mappings")
    assert (mapping["iops_limit"], mapping["effective_iops_limit"]) == (9000, 500)
    assert Api(c).all("Volume")[0]["mappedSdcInfo"][0]["limitIops"] == 9000
    run_lines(c, "volume set lun --class gold")
    assert terms(c, "lun") == [(9000, 1000)]


@pytest.mark.full
def test_replication_may_overbook_its_target(make_cluster):
    main, dr = (make_cluster(*replication.SMALL, "--sdr", "1") for _ in range(2))
    replication.pair(main, dr)
    run_lines(dr, "class create gold --min-iops 1000\npool set pool1 --default-class gold")
    run_lines(main, "volume create db --size 1MiB\nreplication create g --peer dr --volume db --rpo 1h")
    replication.wait_copied(dr)
    assert classes(dr)["db"] == "gold" and "GUARANTEE_OVERBOOKED" in replication.reasons(dr)
    run_lines(dr, "pool set pool1 --guarantee-iops 1000")
    assert "GUARANTEE_OVERBOOKED" not in replication.reasons(dr)


@pytest.mark.full
def test_an_mdm_restore_keeps_later_classes(make_cluster, tmp_path):
    c = make_cluster("--secure", *SMALL)
    run_lines(c, f"""class create former
        mdm backup {tmp_path}/backup
        class delete former
        {CLASSES}
        volume create db --size 1MiB --class gold
        volume map db sdc1
        volume create web --size 1MiB""")
    replication.write(c, "web", (0, b"x" * 4096))
    restore_the_mdm(c, tmp_path / "backup")
    assert c.ashlar("class", "list", "--names")["classes"] == ["standard", "gold"]
    assert classes(c) == {"db": "gold", "web": "standard"} and terms(c, "db") == [(None, 1000)]
    over_budget(c, "volume set web --class gold")


@pytest.mark.full
def test_throttling_and_guarantees_are_reported_through_faults(make_cluster):
    def rate(field):
        return sum(volume[field] for volume in c.ashlar("top")["volumes"])

    c = make_cluster("--secure", "--gateway", "--sds", "3", "--pgs", "16")
    run_lines(c, """class create gold --min-iops 50 --iops-limit 200
        pool set pool1 --guarantee-iops 50
        volume create db --size 8MiB --class gold
        volume map db sdc1""")
    load, api = Load(c, "db", 1), Api(c)
    wait_until("the rates", 30, lambda: rate("throttled_percent") and rate("guaranteed_iops"))
    wait_until("the volume", 30, lambda: c.ashlar("volume", "show", "db")["throttled_percent"])
    assert metric(api, "volume_throttled_operations_total") and metric(api, "volume_guaranteed_operations_total")
    report = c.run(*"drill run sds sds1 --builtin --before 2 --outage 8 --no-load".split(), timeout=180)
    assert "Guarantees  " in report.stdout, report
    assert Native(c).all("/drills")[0]["guarantees"]["volumes"] == 1

    c.control("kill", "sds1")
    c.ashlar("security", "rotate", "--no-wait")
    elect_a_leader_with_a_wrong_clock(c)
    over_budget(c, "volume clone db new")
    run_lines(c, "class set gold --iops-limit 0")
    wait_until("the limit to end", 60, lambda: rate("guaranteed_iops") and not rate("throttled_percent"))
    load.end()
