# SPDX-License-Identifier: MIT
"""Every MDM is lost, and the backup is older than the cluster."""
import contextlib
import copy
import json
import os
import shutil
import struct
import subprocess
import uuid

import pytest

from lib import iscsi, nvme_tcp as nvme
from lib.clock import DAY, YEAR, FakeClock, restart_with_clock
from lib.deduplication import altered, assert_exports, deduplicate, held_before, load as load_volumes
from lib.images import half_imported, leftovers, sparse_disk
from lib.load import Load
from lib.crc import crc32c
from lib.migration import add_pool, grow, migrations, start_and_pause, wait_moved
from lib.nvme_tls import Psk
from lib.site import MIB, Site
from lib.snapshots import assert_contents
from lib.wait import wait_until

MODES = [pytest.param((), id="open"), pytest.param(("--secure",), id="secure", marks=pytest.mark.full)]


def inflate(saved_map):
    """Adds an unknown field of 10 MiB to the first record, so that the upload takes several requests."""
    data = saved_map.read_bytes()
    end = 12 + struct.unpack_from("<I", data, 4)[0]
    record = data[12:end] + b"\xfa\x7f\x80\x80\x80\x05" + bytes(10 * MIB)
    saved_map.write_bytes(data[:4] + struct.pack("<II", len(record), crc32c(record)) + record + data[end:])


class Disaster(Site):
    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.backup = self.dir / "backup"
        self.restore = ("mdm", "restore", "--address", self.address("mdm1"))
        self.ashlar("mdm", "backup", str(self.backup))

    def import_backup(self, path=None):
        self.wipe("mdm1")
        self.succeeds("ashlar-mdm", "--state-dir", self.state("mdm1"), "--import-backup", path or self.backup)
        self.control("start", "mdm1")

    def plan(self, *options, until=lambda plan: not plan["blockers"]):
        def ask():
            plan = json.loads(self.c.run(*self.restore, *options, "--json", "--timeout", "2").stdout)
            if plan != asked[-1]:
                print(plan)
                asked.append(plan)
            return "blockers" in plan and until(plan) and plan
        asked = [None]
        return wait_until("the restore plan", 20, ask)

    def blocked(self, text, *options):
        plan = self.plan(*options, until=lambda plan: plan["blockers"] and all(text in b for b in plan["blockers"]))
        self.refused(text, *self.restore, *options, "--apply", "--timeout", "3")
        return plan

    def apply(self, *options):
        plan = self.plan(*options)
        assert not plan["applied"] and self.ashlar(*self.restore, *options, "--apply")["applied"]
        wait_until("a leader", 20, self.c.leader)
        return plan

    def make_sds2_stale(self):
        self.stop("sds2")
        self.write()


@pytest.mark.parametrize("mode", MODES)
def test_old_backup_is_reconciled_after_a_power_cut(make_cluster, mode):
    s = Disaster(make_cluster, *mode)
    s.c.volume("doomed", "8MiB")
    assert s.ashlar("mdm", "backup", str(s.backup))["secret"] == s.secure
    assert s.backup.stat().st_mode & 0o777 == 0o600
    s.ashlar("volume", "delete", "doomed", "--force")
    s.ashlar("volume", "resize", "v", "--size", "+8MiB")
    s.make_sds2_stale()
    s.create("late")
    last_id = s.ashlar("volume", "create", "brief", "--size", "8MiB")["id"]
    s.ashlar("volume", "delete", "brief")
    s.verify()
    last_event = s.ashlar("event", "list")["events"][-1]["seq"]
    s.control("kill", "all")

    s.import_backup()
    s.control("start", "sds2")  # alone, it agrees with the backup that its replicas are current
    s.plan(until=lambda plan: any(sds["name"] == "sds2" and sds["state"] != "missing" for sds in plan["sds"]))
    assert len(s.blocked("is not reporting")["blockers"]) == 2
    s.control("start", "sds1", "sds3")
    plan = s.apply()
    assert {(c["name"], c["change"]) for c in plan["changes"] if c["kind"] == "volume"} == {
        ("doomed", "deleted"), ("v", "resized"), ("late", "created")}
    assert plan["changed_pgs"]
    s.verify()
    assert s.ashlar("volume", "create", "next", "--size", "8MiB")["id"] > last_id
    assert s.ashlar("event", "list", "--after", str(last_event))["events"][0]["code"] == "SYSTEM_RESTORED"
    s.refused("member of a system", *s.restore, "--apply")
    s.verify_without("sds1")


@pytest.mark.full
@pytest.mark.parametrize("mode", MODES)
def test_io_continues_through_two_restores_and_the_cluster_regrows(make_cluster, mode):
    s = Disaster(make_cluster, *mode, mdms=3)
    s.ashlar("mdm", "add-address", "mdm1", "--address", "127.0.0.5")
    client = copy.copy(s.c)  # one that the backup does not know
    client.env = dict(s.c.env, ASHLAR_SDC_GUID=str(uuid.uuid4()), ASHLAR_SDC_NAME="sdc2")
    s.ashlar("sdc", "add", "sdc2", "--guid", client.env["ASHLAR_SDC_GUID"])
    s.ashlar("volume", "create", "busy", "--size", "16MiB")
    s.ashlar("volume", "map", "busy", "sdc2")
    if s.secure:
        s.state("sdc2").mkdir(parents=True)
        s.give_token("sdc", "sdc2")
        client.env["ASHLAR_CREDENTIALS"] = str(s.state("sdc2") / "credentials")
        client.ashlar("security", "join", "--kind", "sdc", "--state-dir", str(s.state("sdc2")))
    load = Load(client, "busy", seed=1, qd="1")
    s.wipe("mdm1", "mdm2", "tb1")
    for volume in ("first", "second"):
        s.import_backup()
        s.apply()
        s.create(volume)
        if s.secure:
            s.wait_rotated()
            s.ashlar("mdm", "backup", str(s.backup))
        load.progress("I/O after the restore")
    load.end()
    assert s.ashlar("mdm", "show", "mdm1")["extra_client_addresses"]
    for name in ("mdm2", "tb1"):
        s.give_token("mdm", name)
    s.control("start", "mdm2", "tb1")
    switch = ("mdm", "switch", "--to", "3", "--add-mdm", s.member("mdm2"), "--add-tb", s.member("tb1"))
    wait_until("the new MDMs", 20, lambda: not s.c.run(*switch, "--dry-run").returncode)
    s.ashlar(*switch, "--timeout", "50")
    s.control("kill", "mdm1")
    wait_until("failover", 20, lambda: s.c.leader() == "mdm2")
    s.verify()


@pytest.mark.full
def test_lost_sds_and_reinstalled_sds_without_any_backup(make_cluster):
    s = Disaster(make_cluster)
    s.create("late")
    s.control("kill", "all")
    s.wipe("sds1")
    s.import_backup(s.state("sds2") / "map")
    s.control("start", "sds1", "sds2")
    s.blocked("remove it from --lost-sds", "--lost-sds", "sds2", "--lost-sds", "sds3")
    plan = s.apply("--lost-sds", "sds3")
    assert [sds["state"] for sds in plan["sds"]] == ["labels-only", "reported", "lost"]
    s.c.wait_down("sds1")
    s.ashlar("sds", "reinstall", "sds1")
    s.verify()
    s.write()
    s.control("start", "sds3")
    s.verify_without("sds2")


@pytest.mark.full
def test_labels_newer_than_every_map_need_consent(make_cluster):
    s = Disaster(make_cluster)
    s.make_sds2_stale()
    s.control("kill", "all")
    (s.state("sds1") / "map").unlink()
    (s.state("sds3") / "map").write_bytes(b"damaged")
    s.import_backup()
    s.control("start", "sds")
    s.blocked("--accept-data-loss")
    assert s.apply("--accept-data-loss")["warnings"]
    s.verify()
    s.verify_without("sds1")


@pytest.mark.ci
def test_disks_that_were_opened_since_the_backup_are_admitted(make_cluster):
    s = Disaster(make_cluster)
    s.stop("sds1", "sds2", "sds3")
    s.control("start", "sds")
    s.c.wait_in_sync()
    s.stop("sds3")
    s.write()
    s.control("kill", "all")
    for sds in "sds1", "sds2", "sds3":
        (s.state(sds) / "map").unlink()
    s.import_backup()
    s.control("start", "sds1", "sds2")
    s.apply("--accept-data-loss", "--lost-sds", "sds3")
    s.control("start", "sds3")
    s.verify_without("sds1")


@pytest.mark.full
def test_old_state_directory_is_refused_and_serves_as_the_backup(make_cluster, tmp_path):
    s = Disaster(make_cluster)
    s.control("stop", "mdm1")
    shutil.copytree(s.state("mdm1"), tmp_path / "old")
    s.refused("holds the state", "--state-dir", s.state("mdm1"), "--import-backup", s.backup, program="ashlar-mdm")
    s.control("start", "mdm1")
    wait_until("a leader", 20, s.c.leader)
    s.create("late")
    s.control("kill", "all")
    s.wipe("mdm1")
    (tmp_path / "old").rename(s.state("mdm1"))
    s.control("start", "all")
    s.wait_log("mdm1", "event=outdated")
    s.refused("mdm restore", "mdm", "recover", "--address", s.address("mdm1"))
    s.ashlar("mdm", "backup", str(s.backup), "--address", s.address("mdm1"))
    whole = s.backup.read_bytes()
    for damaged in (b"", whole[:-1], whole + b"\n", whole[:99] + bytes([whole[99] ^ 1]) + whole[100:]):
        (tmp_path / "bad").write_bytes(damaged)
        s.refused("damaged", "--state-dir", tmp_path / "new", "--import-backup", tmp_path / "bad",
                  program="ashlar-mdm")
    assert not (tmp_path / "new").exists()
    s.import_backup()
    s.apply()
    s.verify()


@pytest.mark.full
@pytest.mark.parametrize("mode", MODES)
def test_protection_domain_created_after_the_backup(make_cluster, mode):
    s = Disaster(make_cluster, *mode, sdss=4)
    s.ashlar("protection-domain", "create", "pd2")
    s.ashlar("pool", "create", "pool2", "--protection-domain", "pd2", "--pgs", "16")
    for sds in ("sds3", "sds4"):
        s.ashlar("sds", "remove", sds, "--wait", timeout=180)
        s.wipe(sds)
        s.give_token("sds", sds)
        s.control("start", sds)
        s.ashlar("sds", "add", sds, "--protection-domain", "pd2", "--address", s.address(sds))
        s.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", str(s.disk(sds)))
        s.wait_up(f"{sds}-d1")
    s.ashlar("volume", "create", "w", "--pool", "pool2", "--size", "16MiB")
    s.ashlar("volume", "map", "w", "sdc1")
    s.contents["w"] = [None] * 16
    s.write("w")
    s.stop("sds3", "sds4")  # their maps end before the other domain's
    s.create("late")
    s.control("kill", "all")
    s.control("start", "sds")
    s.import_backup()
    s.plan(until=lambda plan: [sds["state"] for sds in plan["sds"]] == ["reported"] * 4)
    s.apply()
    s.verify()


@pytest.mark.full
def test_backup_with_an_obsolete_ca(make_cluster):
    s = Disaster(make_cluster, "--secure")
    s.wait_rotated()
    wait_until("the SDSs to give up the old CA", 30, lambda: all(
        row["state"] == "current" for row in s.ashlar("security", "status")["credentials"] if row["kind"] == "sds"))
    s.create("late")
    s.import_backup()
    s.plan(until=lambda plan: plan["blockers"] and "--without-keys" in plan["warnings"][0])
    s.control("stop", "all")
    importing = ("--state-dir", s.state("mdm1"), "--import-backup")
    s.refused("lacks the keys", *importing, s.state("sds1") / "map", program="ashlar-mdm")
    s.succeeds("ashlar-mdm", *importing, s.backup, "--without-keys")
    for path in (*s.dir.glob("sds*/state/credentials"), *s.dir.glob("sds*/state/join-token")):
        path.unlink()
    s.c.env["ASHLAR_CREDENTIALS"] = "none"
    s.control("start", "all")
    assert "security off" in s.apply()["warnings"][0]
    s.verify()
    s.act_as("mdm1")
    s.ashlar("security", "enable")
    assert s.ashlar("security", "status")["mode"] == "permissive"


def warned_of_credentials(s, count):
    warnings = s.plan(until=lambda plan: f"{count} cannot report for lack of credentials" in str(plan))["warnings"]
    assert "if the CA was rotated" not in str(warnings)
    return warnings[0]


@pytest.mark.full
def test_every_system_disk_of_a_secure_cluster_is_lost(make_cluster):
    s = Disaster(make_cluster, "--secure")
    s.make_sds2_stale()
    s.wipe("mdm1", "sds1", "sds2", "sds3")
    s.import_backup()
    s.control("start", "sds")
    assert "--without-keys" in warned_of_credentials(s, "3 SDSs")

    s.control("stop", "mdm1")
    s.succeeds("ashlar-mdm", "--state-dir", s.state("mdm1"), "--import-backup", s.backup, "--without-keys")
    s.c.env["ASHLAR_CREDENTIALS"] = "none"
    s.control("start", "mdm1")
    s.blocked("--accept-data-loss")
    assert [sds["state"] for sds in s.apply("--accept-data-loss")["sds"]] == ["labels-only"] * 3
    for sds in "sds2", "sds1", "sds3":
        s.ashlar("sds", "reinstall", sds)
    s.verify_without("sds1")


@pytest.mark.full
def test_one_sds_of_a_secure_cluster_is_reinstalled_with_the_mdm(make_cluster):
    s = Disaster(make_cluster, "--secure")
    s.wipe("sds1")
    s.import_backup()
    s.control("start", "sds1")
    s.blocked('"sds1" is not reporting')
    assert "--lost-sds" in warned_of_credentials(s, "1 SDS")
    s.apply("--lost-sds", "sds1")
    s.give_token("sds", "sds1")
    s.ashlar("sds", "reinstall", "sds1")
    s.verify_without("sds2")


@pytest.mark.full
def test_snapshots_taken_and_merged_after_the_backup(make_cluster):
    s = Disaster(make_cluster, sdss=2)

    def snapshot(name, step):
        s.ashlar("snapshot", "create", name, "--volume", "v")
        s.ashlar("volume", "map", name, "sdc1", "--read-only")
        s.contents[name] = list(s.contents["v"])
        s.write(step=step)

    def used():
        return s.c.status()["capacity"]["used"]

    snapshot("old", 1)
    s.ashlar("mdm", "backup", str(s.backup))
    s.c.roll_call()
    assert used() == 65 * MIB  # the newer one fits a shared extent
    s.ashlar("snapshot", "delete", "old", "--force")
    del s.contents["old"]
    wait_until("the merge", 30, lambda: used() == 64 * MIB)
    snapshot("new", 2)
    snapshot("retained", 3)
    s.ashlar("pool", "set", "pool1", "--undelete-retention", "1h")
    s.ashlar("snapshot", "delete", "retained", "--force")
    s.control("kill", "all")
    inflate(s.state("sds1") / "map")
    inflate(s.state("sds2") / "map")
    s.import_backup()
    s.control("start", "sds")
    s.apply()
    s.refused("there is no", "volume", "show", "old")
    s.ashlar("volume", "undelete", "retained")
    s.ashlar("volume", "map", "retained", "sdc1", "--read-only")
    s.verify()


def is_protected(s):
    until = s.ashlar("snapshot", "show", "vault")["secure_until"]
    return until and "secure" in s.c.run("snapshot", "delete", "vault").stderr


def protect(s):
    s.ashlar("volume", "create", "base", "--size", "8MiB")
    s.ashlar("snapshot", "create", "vault", "--volume", "base", "--secure-for", "30d")


@pytest.mark.full
def test_saved_map_is_not_restored_under_a_wrong_clock(make_cluster):
    s = Disaster(make_cluster)
    protect(s)
    s.write()
    s.control("stop", "sds")
    s.control("kill", "all")
    clock = FakeClock(s.dir / "clock", YEAR)
    with clock.active():
        s.import_backup(s.state("sds2") / "map")
    s.control("start", "sds")
    s.blocked("correct the wrong clocks")
    clock.set(0)
    s.apply()
    assert is_protected(s)


@pytest.mark.full
def test_a_restore_under_a_wrong_clock_is_dated_in_cluster_time(make_cluster):
    s = Disaster(make_cluster)
    protect(s)
    s.control("kill", "mdm")
    with FakeClock(s.dir / "clock", YEAR).active():
        s.import_backup()
    s.apply()
    event, = s.ashlar("event", "list", "--code", "SYSTEM_RESTORED")["events"]
    assert is_protected(s) and event["time"] < s.ashlar("snapshot", "show", "vault")["secure_until"]


@pytest.mark.full
def test_backup_from_before_time_was_moved_back(make_cluster):
    s = Disaster(make_cluster)
    protect(s)
    clock = restart_with_clock(s.c, "mdm1", offset_s=YEAR)

    def accept(offset_s):
        wait_until("the skew", 30, lambda: s.c.leader() and abs(s.ashlar("clock", "show")["offset_s"] - offset_s) < DAY)
        s.ashlar("clock", "accept", "--force")
    accept(YEAR)
    s.ashlar("mdm", "backup", str(s.dir / "ahead"))
    clock.set(0)
    accept(-YEAR)
    s.write()
    s.import_backup(s.dir / "ahead")
    s.apply()
    assert is_protected(s) and abs(s.ashlar("clock", "show")["offset_s"]) < DAY


@pytest.mark.full
def test_backups_from_before_and_during_a_migration(make_cluster):
    s = Disaster(make_cluster)
    add_pool(s.c, "--pgs", "64")
    grow(s.c, "pool1", 128)
    start_and_pause(s.c, "v", "pool2", 5)
    s.write()
    during = s.dir / "during"
    s.ashlar("mdm", "backup", str(during))
    s.import_backup()
    s.apply()
    assert [m["state"] for m in migrations(s.c)] == ["paused"]
    s.verify()
    s.ashlar("volume", "migrate", "v", "--resume")
    wait_moved(s.c, "v", "pool2", "pool1")
    s.write(step=2)
    s.import_backup(during)
    s.apply()
    assert migrations(s.c) == [] and s.ashlar("pool", "show", "pool1")["pgs"] == 128
    s.verify_without("sds1")


@pytest.mark.full
def test_a_restore_ends_a_pending_shutdown(make_cluster):
    s = Disaster(make_cluster)
    s.ashlar("system", "shutdown", "--window", "1d")
    s.ashlar("mdm", "backup", str(s.backup))
    s.import_backup()
    s.apply()
    assert "SHUTDOWN_PENDING" not in {r["code"] for r in s.c.status()["reason_details"]}
    s.verify_without("sds1")


@pytest.mark.ci
def test_publications_of_the_backup_keep_their_reservations(make_cluster):
    s, host = Disaster(make_cluster, "--targets", "1"), "nqn.2026-01.com.example:a"

    def publish(name):
        s.ashlar("volume", "create", name, "--size", "1MiB")
        s.ashlar("target", "publish", name, "--protocol", "nvme-tcp", "--initiator", host)
        return s.ashlar("target", "show", name)["urls"]
    urls = publish("early")
    wait_until("the node to know the publication", 20, lambda: nvme.discover(urls[0], host))
    initiator = nvme.Multipath(urls, host, 30, timeout=3)
    initiator.write(0, b"data" * 1024)
    initiator.register(7)
    initiator.acquire(7, nvme.WRITE_EXCLUSIVE)
    publish("paused")
    s.ashlar("mapping", "set", "paused", "sdt1", "--iops-limit", "5000")
    publish("resumed")
    s.ashlar("target", "suspend", "resumed")
    s.ashlar("mdm", "backup", str(s.dir / "published"))
    s.ashlar("target", "suspend", "paused")
    s.ashlar("target", "resume", "resumed", "--read-only")
    publish("late")
    s.import_backup(s.dir / "published")
    warnings = " ".join(s.apply()["warnings"])
    assert 'volume "late" was published after the backup' in warnings and "initiators and secrets" in warnings
    wait_until("the later publication to end", 20,
               lambda: s.ashlar("event", "list", "--code", "VOLUME_UNPUBLISHED")["events"])
    assert s.ashlar("target", "show", "early")["urls"] == urls
    assert s.ashlar("target", "show", "paused")["state"] == "suspended"
    s.ashlar("target", "resume", "paused")
    assert s.ashlar("mapping", "show", "paused", "sdt1")["iops_limit"] == 5000
    wait_until("the resumed volume", 20, lambda: {"state": "served", "read_only": True}.items() <=
               s.ashlar("target", "show", "resumed").items())
    assert initiator.read(0, 4096) == b"data" * 1024
    assert initiator.report() == (nvme.WRITE_EXCLUSIVE, {nvme.host_id(host): (7, True)})
    s.ashlar("target", "publish", "late", "--protocol", "nvme-tcp", "--initiator", host)


@pytest.mark.full
def test_a_restore_brings_back_the_tls_key_of_the_backup(make_cluster):
    s, host = Disaster(make_cluster, "--targets", "1", "--nvme-tls"), "nqn.2026-01.com.example:a"
    s.ashlar("volume", "create", "tls", "--size", "1MiB")
    publish = ("target", "publish", "tls", "--protocol", "nvme-tcp", "--initiator", host, "--generate-tls-key")
    first = s.ashlar(*publish)
    s.ashlar("mdm", "backup", str(s.dir / "keyed"))
    old, new = (Psk(shown["initiators"][0]["secret"]) for shown in (first, s.ashlar(*publish)))
    url = f"nvme+tcp://{first['tls_portals'][0]}/{first['target']}"
    with nvme.Multipath([url], host, 60, psk=new) as initiator:
        initiator.write(0, b"data" * 1024)
        s.import_backup(s.dir / "keyed")
        s.apply()
        with pytest.raises(ConnectionError):
            initiator.path.admin.receive(1)
    with nvme.Multipath([url], host, 60, psk=old) as initiator:
        assert initiator.read(0, 4096) == b"data" * 1024
    with pytest.raises(ConnectionError):
        nvme.Controller(url, host, psk=new)


@pytest.mark.full
def test_a_lun_that_was_reused_after_the_backup_takes_no_stale_writes(make_cluster):
    s, host = Disaster(make_cluster, "--targets", "1"), "iqn.2026-01.com.example:a"
    s.ashlar("host-group", "create", "g", "--protocol", "iscsi")
    s.ashlar("host-group", "add-host", "g", "--initiator", host)
    for name in ("former", "later"):
        s.ashlar("volume", "create", name, "--size", "1MiB")
    target = s.ashlar("target", "publish", "former", "--host-group", "g")
    s.ashlar("mdm", "backup", str(s.dir / "published"))
    s.ashlar("target", "unpublish", "former")
    s.ashlar("target", "publish", "later", "--host-group", "g", "--lun", "0", "--reuse-lun")
    s.import_backup(s.dir / "published")
    s.apply()
    wait_until("the publications to end", 20, lambda: not s.ashlar("target", "list")["targets"])
    assert s.ashlar("target", "publish", "former", "--host-group", "g")["lun"] == 0
    with contextlib.closing(iscsi.connect(host, target)) as session:
        assert session.write(0, b"for later".ljust(512)) == iscsi.CHECK_CONDITION
        session.inquiry()
        assert session.read(0) == bytes(512)


@pytest.mark.full
def test_contents_that_were_replaced_after_the_backup_stay(make_cluster, tmp_path):
    s = Disaster(make_cluster)
    sparse_disk(tmp_path / "old")
    s.ashlar("volume", "import", "r", str(tmp_path / "old"))
    s.ashlar("mdm", "backup", str(s.backup))
    data = sparse_disk(tmp_path / "new.incomplete", seed=1)
    s.ashlar("volume", "import", "r", str(tmp_path / "new.incomplete"), "--replace", "--skip-unreadable")
    assert_contents(s.c, {"r": data})
    s.control("kill", "all")
    s.import_backup()
    s.control("start", "sds1", "sds2", "sds3")
    s.apply()
    assert_contents(s.c, {"r": data})
    assert s.ashlar("volume", "show", "r")["flags"] == ["incomplete"]


@pytest.mark.full
@pytest.mark.parametrize("lossy", [False, True], ids=["complete", "lossy"])
def test_a_restore_during_transfers(make_cluster, lossy):
    s = Disaster(make_cluster)
    c, base, new = s.c, os.urandom(8 * MIB), os.urandom(8 * MIB)
    volumes = load_volumes(c, {"base": base, "early": altered(base, 2), "twin": altered(base, 3), "r": b"r" * 8 * MIB})
    deduplicate(c, "early", "--like", "base")
    with half_imported(c, "new", new) as (_, imported), half_imported(c, "r", new, "--replace") as (_, replaced), \
            held_before(c, "verifying", "twin", "base") as (_, deduplicated), \
            subprocess.Popen(["ashlar", "volume", "export", "base", "-"], env=c.env, bufsize=0, stdout=subprocess.PIPE,
                             stderr=subprocess.PIPE) as export:
        first = export.stdout.read(1)
        s.make_sds2_stale()
        s.control("kill", "all")
        for sds in ("sds1", "sds3") if lossy else ():
            (s.state(sds) / "map").unlink()
        s.import_backup()
        s.control("start", "sds")
        s.apply(*["--accept-data-loss"] * lossy)
        c.wait_in_sync()
        rest, errors = export.communicate(timeout=120)
        outcomes = [imported(), replaced(), deduplicated(), (export.returncode, errors.decode())]
    print(outcomes)
    if lossy:
        assert all(code == 1 and "a data loss was accepted" in errors for code, errors in outcomes)
        assert deduplicate(c, "twin", "--like", "base")["twin"] == "deduplicated"
    else:
        assert [code for code, _ in outcomes] == [0] * 4 and first + rest == base
        volumes |= {"new": new, "r": new}
    c.ashlar("volume", "delete", "base", "--mode", "whole-vtree")
    del volumes["base"]
    assert_exports(c, volumes)
    assert sorted(leftovers(c)) == sorted(["v", *volumes])


@pytest.mark.full
def test_a_secure_backup_from_before_a_deduplication(make_cluster):
    s = Disaster(make_cluster, "--secure")
    c, base = s.c, os.urandom(2 * MIB)
    volumes = load_volumes(c, {"base": base, "twin": altered(base, 2), "kept": altered(base, 3)})
    s.ashlar("snapshot", "create", "old", "--volume", "kept")
    volumes["old"] = volumes["kept"]
    s.ashlar("mdm", "backup", str(s.backup))
    deduplicate(c, "twin", "kept", "--like", "base", "--keep-snapshots")
    assert_contents(c, volumes)
    s.control("kill", "all")
    s.import_backup()
    s.control("start", "sds")
    s.apply()
    assert len({s.ashlar("volume", "show", name)["vtree"] for name in ("base", "twin", "kept")}) == 1
    assert_exports(c, volumes)
    s.ashlar("volume", "delete", "base", "--mode", "whole-vtree", "--force")
    del volumes["base"]
    assert_exports(c, volumes)
