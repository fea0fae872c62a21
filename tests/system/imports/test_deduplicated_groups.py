# SPDX-License-Identifier: MIT
"""Deduplication together with snapshots, policies, deletion and the APIs."""
import pytest

from lib.csi.driver import Controller, volume_id
from lib.deduplication import BLOCK, altered, assert_exports, deduplicate, load
from lib.gateway import Api
from lib.images import SMALL, leftovers
from lib.mdm_relay import relayed
from lib.sealing import noise
from lib.snapshots import MIB, refused, wait_space
from lib.wait import wait_until

pytestmark = pytest.mark.full
BASE = noise(1)
LIKE = ("v", "--like", "base")


def similar(c, *names):
    return load(c, {name: altered(BASE, 2, name) for name in names})


def test_deleting_a_vtree_says_whether_members_remain(c):
    similar(c, "base", "v", "w")
    deduplicate(c, "w", *LIKE)
    for name, text in (("v", "deduplication remain"), ("base", "deduplication remain"), ("w", "its vtree deleted")):
        assert text in c.run("volume", "delete", name, "--mode", "whole-vtree").stdout


def test_a_members_space_is_that_of_its_layers(c):
    base = noise(4)
    load(c, {"base": base, "v": noise(1, 7) + base[MIB:]})
    deduplicate(c, *LIKE)
    wait_space(c, "volume", "v", exclusive=1, shared=4)
    wait_space(c, "pool", "pool1", used=5)
    c.ashlar("volume", "delete", "base")
    wait_space(c, "volume", "v", exclusive=4, shared=0)


def test_a_snapshot_after_the_last_check_is_kept_and_reported(c):
    volumes, steps = similar(c, "base", "v"), iter(("clone", "resize", "map", "open", "unmap", "replace"))

    def snapshot_before_the_replacement(message):
        if b"-target" in message and next(steps, None) == "replace":
            c.ashlar("snapshot", "create", "late", "--volume", "v")
    with relayed(c) as relay:
        relay.before_request = snapshot_before_the_replacement
        note = deduplicate(c, *LIKE, "--mdm", relay.address, field="note")["v"]
    c.ashlar("volume", "delete", "v", "--mode", "whole-vtree")
    assert_exports(c, {"late": volumes["v"]})
    assert '"late"' in note and "old vtree" in c.messages("VOLUME_DEDUPLICATED")[-1]


def test_leaving_a_policy_covers_the_snapshots_in_the_old_vtree(c):
    def snapshots(name):
        return [each for each in leftovers(c) if each.startswith(f"{name}-p-")]
    _, *names = similar(c, "base", "purged", "detached", "deleted", "stays")
    c.ashlar("snapshot-policy", "create", "p", "--every", "1s", "--keep", 100)
    for name in names:
        c.ashlar("snapshot-policy", "add-volume", "p", name)
    wait_until("two snapshots", 30, lambda: len(snapshots("stays")) > 1)
    c.ashlar("snapshot-policy", "set", "p", "--paused", "on")
    deduplicate(c, *names, "--like", "base", "--keep-snapshots")
    before = {name: snapshots(name) for name in names}
    c.ashlar("snapshot-policy", "remove-volume", "p", "purged", "--delete-snapshots")
    assert {name: snapshots(name) for name in names} == before | {"purged": []}
    c.ashlar("snapshot-policy", "remove-volume", "p", "detached")
    c.ashlar("volume", "delete", "deleted")
    c.ashlar("snapshot-policy", "set", "p", "--keep", 1)
    wait_until("the expiry", 30, lambda: len(snapshots("stays")) == 1)
    assert all(snapshots(name) == before[name] for name in ("detached", "deleted"))


def test_a_base_in_use_keeps_layers_for_its_snapshots(c):
    similar(c, "base", "v")
    c.ashlar("volume", "map", "base", "sdc1")
    c.ashlar("snapshot-policy", "create", "long", "--every", "1d", "--keep", 200)
    c.ashlar("snapshot-policy", "set", "long", "--paused", "on")
    c.ashlar("snapshot-policy", "add-volume", "long", "base")
    reserved = 201 + 16
    load(c, {f"vm{i}": BASE[:BLOCK] for i in range(255 - reserved)}, "--like", "base")
    for command in (("copy", "v", "w", "--like", "base"), ("deduplicate", *LIKE)):
        assert "short of layers" in refused(c, "volume", *command)
    for i in range(reserved):
        c.ashlar("snapshot", "create", f"s{i}", "--volume", "base")
    assert "256 layers" in refused(c, "snapshot", "create", "over", "--volume", "base")
    assert deduplicate(c, "v", "--like", "s0")["v"] == "deduplicated"


def test_consistency_groups_before_and_after(c):
    def snapshot_both(label):
        c.ashlar("snapshot", "create", label, "--volume", "base", "--volume", "v")
        return {f"{name}-{label}": data for name, data in volumes.items()}
    volumes = similar(c, "base", "v")
    old = snapshot_both("old")
    assert "--keep-snapshots" in refused(c, "volume", "deduplicate", *LIKE)
    assert deduplicate(c, *LIKE, "--keep-snapshots")["v"] == "deduplicated"
    for group in (old, snapshot_both("new")):
        assert_exports(c, group)
        c.ashlar("snapshot", "delete", "--group", c.ashlar("snapshot", "show", min(group))["group"])
    assert sorted(leftovers(c)) == ["base", "v"]
    assert_exports(c, volumes)


@pytest.mark.parametrize("victim", ["base", "v"])
def test_each_scaleio_removal_mode_spares_the_other_members(make_cluster, victim):
    c = make_cluster("--mdm", "1", *SMALL, "--gateway")
    api = Api(c)
    for mode, gone in (("ONLY_ME", [""]), ("INCLUDING_DESCENDANTS", ["", "-s"]), ("DESCENDANTS_ONLY", ["-s"]),
                       ("WHOLE_VTREE", ["", "-s"])):
        volumes = similar(c, "base", "v") | load(c, {"w": BASE}, "--like", "base")
        assert deduplicate(c, *LIKE)["v"] == "deduplicated"
        for name in list(volumes):
            c.ashlar("snapshot", "create", f"{name}-s", "--volume", name)
            volumes[f"{name}-s"] = volumes[name]
        api.act("Volume", api.id_of("Volume", victim), "removeVolume", removeMode=mode)
        for suffix in gone:
            del volumes[victim + suffix]
        assert sorted(leftovers(c)) == sorted(volumes)
        assert_exports(c, volumes)
        for name in volumes:
            c.ashlar("volume", "delete", name)


def test_csi_deletes_only_its_member(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL, "--secure", "--gateway", "https")
    csi = Controller(c)
    claims = {csi.api.get_volume(volume_id(claim))["name"]: claim for claim in (csi.create(MIB) for _ in range(3))}
    volumes = load(c, {name: altered(BASE, 2, i).ljust(claim.capacity_bytes, b"\0")
                       for i, (name, claim) in enumerate(claims.items())}, "--replace")
    base, first, second = volumes
    assert set(deduplicate(c, first, second, "--like", base).values()) == {"base", "deduplicated"}
    for name in (first, base, second):
        csi.delete(claims[name])
        del volumes[name]
        assert sorted(leftovers(c)) == sorted(volumes)
        assert_exports(c, volumes)
