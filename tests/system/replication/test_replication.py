# SPDX-License-Identifier: MIT
"""Replication between two real clusters: the life of a group, role changes, and what can go wrong."""
import os
import random
import subprocess

import pytest

from lib.clock import YEAR, restart_with_clock
from lib.replication import (SMALL, active_daemon, events, group, pair, reasons, route, sync, wait_connected,
                             wait_copied, wait_group, write)
from lib.snapshots import KIB, MIB, assert_contents, contents, refused, wait_space
from lib.terminal import answer
from lib.wait import wait_until


def start(make_cluster, *options):
    return make_cluster(*SMALL, "--sdr", "1", *options)


@pytest.fixture(name="sites")
def fixture_sites(make_cluster):
    main, dr = start(make_cluster), start(make_cluster)
    pair(main, dr)
    return main, dr


def volume(c, name, size, data=b""):
    c.ashlar("volume", "create", name, "--size", size)
    write(c, name, (0, data))


def replicate(c, *volumes, name="g", rpo="1h", keep=1):
    c.ashlar("replication", "create", name, "--peer", "dr", "--rpo", rpo, "--keep", keep,
             *[word for v in volumes for word in ("--volume", v)])


def assert_equal(main, dr, *names):
    assert_contents(dr, {name: contents(main, name) for name in names})


def test_failover_promotion_failback_and_test(sites):
    main, dr = sites
    volume(main, "a", "16MiB", os.urandom(8 * MIB))
    volume(main, "b", "4MiB", b"b" * MIB)
    replicate(main, "a", "b")
    sync(main)
    assert "replication test g" in refused(dr, "volume", "map", "a", "sdc1")

    dr.ashlar("replication", "test", "g")
    tested = contents(main, "a")
    write(main, "a", (MIB, os.urandom(64 * KIB)), (2 * MIB, 2 * MIB))
    write(dr, "b-test", (0, b"t" * 4096))
    sync(main)
    assert_contents(dr, {"a-test": tested})
    dr.ashlar("volume", "create", "other", "--size", "1MiB")
    said = answer([f"{dr.bin}/ashlar", "replication", "test", "g", "--end"], dr.env | {"ASHLAR_CONFIRM": "on"}, "y",
                  meanwhile=lambda: dr.ashlar("volume", "delete", "other"))
    assert 'the deletion of "a-test", "b-test" cannot be undone' in said and "other" not in said

    write(main, "b", (0, b"last" * 1024))
    main.ashlar("volume", "map", "b", "sdc1")
    assert "volume unmap b sdc1" in refused(main, "replication", "failover", "g")
    main.ashlar("volume", "unmap", "b", "sdc1")
    main.ashlar("replication", "failover", "g")
    assert (group(main)["role"], group(dr)["role"]) == ("target", "source")
    assert_equal(main, dr, "a", "b")
    write(dr, "a", (0, b"from dr!" * 512))
    sync(dr)

    # The disaster strikes dr, after it has taken writes that main never gets.
    links = route(main, "dr", dr)
    back = route(dr, "main", main)
    for link in links + back:
        link.cut()
    recovered = contents(dr, "a")
    write(dr, "a", (5 * MIB, os.urandom(MIB)), (12 * MIB, b"x" * 4096))
    diverged = contents(dr, "a")
    assert "--force" in refused(main, "replication", "promote", "g")
    main.ashlar("replication", "promote", "g", "--force")
    assert_contents(main, {"a": recovered})
    changes = [(offset * 4096, os.urandom(4096)) for offset in random.Random(1).sample(range(2048, 3000), 600)]
    write(main, "a", *changes)
    for link in links + back:
        link.restore()
    for c in sites:
        wait_group(c, state="conflict", error="replication failback g")
        assert "REPLICATION_CONFLICT" in reasons(c)
    assert "--force" in refused(dr, "replication", "failback", "g")
    assert_contents(dr, {"a": diverged})

    before = links[0].bytes
    dr.ashlar("replication", "failback", "g", "--force")
    ratio = (links[0].bytes - before) / (len(changes) * 4096)
    print(f"failback sent {ratio:.3f} times the changed data")
    assert 1 <= ratio <= 1.1
    assert_equal(main, dr, "a", "b")
    assert_contents(dr, {group(dr)["diverged_snapshots"][0]: diverged})

    for c in sites:
        c.ashlar("replication", "delete", "g")
        for name in c.ashlar("volume", "list", "--names")["volumes"]:
            c.run("volume", "delete", name, "--mode", "whole-vtree")
        wait_space(c, "pool", "pool1", used=0)


@pytest.mark.full
def test_members_change_and_points_are_kept(sites):
    main, dr = sites
    volume(main, "a", "1GiB", os.urandom(2 * MIB))
    volume(main, "b", "4MiB", b"1" * 4096)
    volume(dr, "c", "4MiB", b"mine" * 1024)
    assert "no storage pool" in refused(main, "replication", "create", "g", "--peer", "dr", "--volume", "a",
                                        "--rpo", "1h", "--pool", "nope")
    replicate(main, "a", "b", keep=2)
    sync(main)
    wait_space(dr, "volume", "a", shared=2)
    first = group(dr)["points"][-1]
    dr.ashlar("snapshot", "set", first["snapshots"][1], "--secure-for", "1h")
    assert "recovery point" in refused(dr, "snapshot", "delete", first["snapshots"][0])
    assert "remove-volume" in refused(main, "volume", "delete", "a")
    dr.ashlar("volume", "resize", "b", "--size", "6MiB")

    volume(main, "c", "4MiB", b"c" * 4096)
    main.ashlar("replication", "add-volume", "g", "c")
    sync(main)
    assert "REPLICATION_NAME_TAKEN" in reasons(dr)
    main.ashlar("replication", "remove-volume", "g", "c")
    main.ashlar("replication", "add-volume", "g", "c=c2")
    main.ashlar("volume", "resize", "b", "--size", "8MiB")
    states = []
    for n in range(3):
        write(main, "b", (7 * MIB, bytes([n + 1]) * 4096))
        states.append(contents(main, "b"))
        sync(main)
    assert_contents(dr, {"c2": contents(main, "c"), "b": states[-1]})
    assert contents(dr, "c").startswith(b"mine")
    points = group(dr)["points"]
    assert [p["number"] for p in points][0] == first["number"] and len(points) == 3

    main.ashlar("replication", "pause", "g")
    wait_group(dr, state="paused")
    assert "resume" in refused(main, "replication", "sync", "g")
    main.ashlar("replication", "resume", "g")
    dr.ashlar("replication", "pause", "g")
    wait_group(main, state="paused")
    for command in (["failover", "g"], ["sync", "g", "--wait"]):
        assert "on that cluster, run `ashlar replication resume g`" in refused(main, "replication", *command)
    dr.ashlar("replication", "resume", "g")
    wait_group(main, state="replicating")
    main.ashlar("replication", "remove-volume", "g", "a")
    sync(main)
    write(dr, "a", (0, b"free" * 1024))

    write(main, "b", (0, b"virus..." * 512))
    sync(main)
    dr.ashlar("replication", "promote", "g", "--force", "--point", group(dr)["points"][-2]["number"])
    assert_contents(dr, {"b": states[-1]})
    wait_group(main, state="conflict")
    main.ashlar("replication", "failback", "g", "--force")
    assert_contents(main, {"b": states[-1]})
    main.ashlar("replication", "delete", "g")
    wait_group(dr, error="has deleted the group")
    dr.ashlar("replication", "delete", "g")
    assert dr.ashlar("snapshot", "show", first["snapshots"][1])


@pytest.mark.full
def test_transfer_resumes_after_a_cut_damage_a_new_leader_and_a_takeover(make_cluster):
    main, dr = start(make_cluster), make_cluster("--sds", "3", "--pgs", "64", "--sdr", "2")
    pair(main, dr)
    links = route(main, "dr", dr)
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "4MiB")
    volume(main, "a", "64MiB", os.urandom(64 * MIB))

    def sent():
        return sum(link.bytes for link in links)
    replicate(main, "a", rpo="5s")
    wait_until("a part to be sent", 30, lambda: sent() > 12 * MIB)
    assert "initial copy" in refused(dr, "replication", "promote", "g", "--force")
    for link in links:
        link.cut()
    wait_until("a warning", 20, lambda: "PEER_UNREACHABLE" in reasons(main))
    for link in links:
        link.damage_at = link.bytes + 8 * MIB
        link.restore()
    wait_until("more to be sent", 30, lambda: sent() > 40 * MIB)
    dr.control("kill", dr.leader())
    wait_until("more to be sent", 30, lambda: sent() > 56 * MIB)
    active = wait_until("the daemon's report", 20, lambda: active_daemon(dr))
    dr.control("pause", active)
    wait_copied(main)
    dr.control("resume", active)
    print(f"{sent() / MIB:.1f} MiB were sent for 64")
    assert sent() < 100 * MIB and any(link.damage_at is None for link in links)
    assert_equal(main, dr, "a")

    wait_group(main, rpo_violated=False)
    dr.control("kill", "sdr")
    wait_group(main, state="stalled", error="unreachable", rpo_violated=True)
    assert "both clusters" in refused(main, "replication", "failover", "g")
    wait_until("warnings", 20, lambda: {"SDR_DOWN", "REPLICATION_RPO_VIOLATED"} <= reasons(dr))
    dr.control("start", "sdr")
    wait_group(main, state="replicating", rpo_violated=False)
    wait_until("the event", 10, lambda: [e for e in events(main) if "RPO" in e][-1] == "REPLICATION_RPO_RESTORED")


@pytest.mark.full
def test_full_target_keeps_the_last_point(make_cluster):
    main, dr = start(make_cluster), start(make_cluster, "--device-size", "256MiB")
    pair(main, dr)
    volume(main, "a", "512MiB", b"1" * MIB)
    replicate(main, "a")
    sync(main)
    dr.ashlar("volume", "create", "other", "--size", "1MiB")
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "10MiB")
    volume(dr, "hog", "200MiB", b"h" * (200 * MIB))
    write(main, "a", (0, data := os.urandom(150 * MIB)))
    main.ashlar("replication", "sync", "g")
    for c in (main, dr):
        error = wait_group(c, state="stalled", error="pool is full")["error"]
        assert error.count("the peer reports") == (c is main) and "--keep" not in error
    assert contents(dr, "a")[:2 * MIB] == b"1" * MIB + bytes(MIB)
    write(dr, "other", (0, b"o" * MIB))
    wait_until("the space of the partial point", 20, lambda: group(dr)["staged_bytes"] > 50 * MIB, 0.2)
    dr.ashlar("replication", "pause", "g", "--discard")
    wait_space(dr, "pool", "pool1", used=202)
    dr.ashlar("replication", "resume", "g")
    dr.ashlar("volume", "delete", "hog")
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "0")
    sync(main)
    assert contents(dr, "a")[:151 * MIB] == data + bytes(MIB)


@pytest.mark.full
def test_source_that_its_own_point_has_filled_continues(make_cluster):
    main, dr = start(make_cluster, "--device-size", "256MiB"), start(make_cluster)
    pair(main, dr)
    size = main.ashlar("pool", "show", "pool1")["usable_bytes"] * 46 // 100 // MIB * MIB
    volume(main, "a", size, b"1" * size)
    replicate(main, "a")
    sync(main)
    write(main, "a", (0, b"2" * size))
    wait_space(main, "pool", "pool1", used=2 * size // MIB)
    assert "90 % full" in refused(main, "snapshot", "create", "--volume", "a", "--name", "s")
    sync(main)
    wait_space(main, "pool", "pool1", used=size // MIB)
    assert_equal(main, dr, "a")


@pytest.mark.full
def test_points_continue_while_a_new_volume_is_copied(sites):
    main, dr = sites
    links = route(main, "dr", dr)
    volume(main, "a", "1MiB", b"a" * 4096)
    volume(main, "big", "64MiB", os.urandom(32 * MIB))
    replicate(main, "a", rpo="6s")
    sync(main)
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "2MiB")
    main.ashlar("replication", "add-volume", "g", "big")
    for n in range(3):
        point = wait_group(main, seeding_volumes=["big"])["point"]
        write(main, "big", (n * MIB, os.urandom(64 * KIB)), (n * MIB + 512 * KIB, 64 * KIB), ((29 + n) * MIB, MIB))
        wait_until("another point", 30, lambda point=point: group(main)["point"] > point, 0.1)
        if not n:
            assert group(dr)["volumes"] == ["a"]
            main.ashlar("volume", "resize", "big", "--size", "72MiB")
            dr.control("kill", "sdr1")
            dr.control("start", "sdr1")
    sync(main)
    assert_equal(main, dr, "a", "big")
    assert links[0].bytes < 40 * MIB


@pytest.mark.full
def test_secure_clusters_with_rotation_wrong_clock_and_lost_sds(make_cluster):
    main, dr = start(make_cluster, "--secure"), start(make_cluster, "--secure")
    restart_with_clock(dr, "mdm1", "sdr1", offset_s=YEAR)
    wait_until("the skew", 20, lambda: "CLOCK_SKEW" in reasons(dr))
    dr.ashlar("clock", "accept", "--force")
    token = pair(main, dr)
    stranger = start(make_cluster)
    done = subprocess.run([f"{stranger.bin}/ashlar", "peer", "add", "dr", "--timeout", "4"], input=token,
                          env=stranger.env, text=True, capture_output=True, timeout=60, check=False)
    assert done.returncode == 1 and "the token is used" in done.stderr
    volume(main, "a", "8MiB", os.urandom(MIB))
    replicate(main, "a")
    sync(main)
    assert group(dr)["lag_seconds"] < 120
    assert group(dr)["points"][0]["time"][:4] > group(main)["points"][0]["time"][:4]
    for c in (main, dr):
        c.ashlar("security", "rotate")
        wait_until("the rotation", 30, lambda c=c: not c.ashlar("security", "status")["pending"], 0.2)
        c.control("kill", "sds2", "sdr1")
        c.control("start", "sdr1")
        c.wait_down("sds2")
    wait_connected(main)
    main.ashlar("volume", "create", "b", "--size", "4MiB")
    main.ashlar("replication", "add-volume", "g", "b")
    main.ashlar("replication", "failover", "g")
    assert group(dr)["volumes"] == ["a", "b"] and group(dr)["role"] == "source"
    assert contents_by_export(main, "a") == contents_by_export(dr, "a")


def contents_by_export(c, name):
    """The data of a volume that has one extent, without the stream's header and checksums."""
    stream = subprocess.run([f"{c.bin}/ashlar", "snapshot", "export", name], env=c.env, capture_output=True,
                            check=True).stdout
    assert len(stream) > MIB
    return stream[-32 - MIB:-32]
