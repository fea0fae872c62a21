# SPDX-License-Identifier: MIT
"""A vhost-user guest keeps its volume and its serial number, whatever happens to names and sockets."""
import os
import re
import uuid

import pytest

from lib import vhost
from lib.replication import SMALL, pair, sync
from lib.snapshots import MIB
from lib.vhost import WRITE
from lib.wait import wait_until


def create(cluster, *volumes):
    for name in volumes:
        cluster.volume(name, "4MiB")


def refusal(cluster, server, volumes, sockets):
    done = cluster.run("vhost", *volumes, *[f"--socket={server.socket(name)}" for name in sockets])
    assert done.returncode == 1, done.stderr
    return done.stderr


def test_swapped_sockets_are_refused(cluster):
    create(cluster, "a", "b")
    server = vhost.Server(cluster, "swap", ["a", "b"], sockets=["1", "2"])
    guest = vhost.Client(server.socket("1"))
    server.kill()
    pending = guest.submit(WRITE, 0, b"a" * 512)
    message = refusal(cluster, server, ["b", "a"], ["1", "2"])
    assert '"b" is a different volume than this socket served, "a"' in message

    # Without the files, the guest's journal still names its volume.
    for path in re.findall(r"delete (\S+)", message):
        os.unlink(path)
    swapped = vhost.Server(cluster, "swap", ["b", "a"], sockets=["1", "2"])
    with pytest.raises(ConnectionError):
        guest.connect()
    swapped.wait_log("event=vhost_disconnected")
    assert "the guest was using a different volume" in swapped.log() and not guest.done(pending)
    newcomer = vhost.Client(swapped.socket("1"))
    assert newcomer.read(0, 4 * MIB) == bytes(4 * MIB)
    newcomer.close()
    swapped.wait_log("event=vhost_disconnected", 2)
    assert swapped.end() == 0

    server.start()
    guest.connect()
    guest.check(pending)
    assert guest.read(0, 512) == b"a" * 512


def test_a_refused_server_does_not_fence_the_volumes_own_server(cluster):
    create(cluster, "crashed", "bystander")
    crashed, other = (vhost.Server(cluster, name, [name]) for name in ("crashed", "bystander"))
    guest = vhost.Client(other.socket("bystander"))
    crashed.kill()
    assert "different volume" in refusal(cluster, crashed, ["bystander"], ["crashed"])
    guest.write(0, b"x" * 512)


def test_a_socket_follows_its_volume_through_a_rename(cluster):
    create(cluster, "before")
    server = vhost.Server(cluster, "rename", ["before"])
    guest = vhost.Client(server.socket("before"))
    guest.write(0, b"x" * 512)
    cluster.ashlar("volume", "rename", "before", "after")
    for name in ("before", "after"):
        assert server.end() == 0
        server = vhost.Server(cluster, "rename", [name], sockets=["before"])
        guest.connect()
        assert (guest.serial(), guest.read(0, 512)) == ("before", b"x" * 512)
    assert "event=export_renamed volume=before name=after" in server.log()
    server.kill()
    create(cluster, "before")
    assert 'socket served, "after"' in refusal(cluster, server, ["before"], ["before"])


def test_a_socket_refuses_a_recreated_volume_and_takes_back_the_undeleted_one(cluster):
    cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    create(cluster, "again")
    server = vhost.Server(cluster, "again", ["again"])
    guest = vhost.Client(server.socket("again"))
    guest.write(0, b"x" * 512)
    assert server.end() == 0
    cluster.ashlar("volume", "delete", "again", "--force")
    create(cluster, "again")
    assert "different volume" in refusal(cluster, server, ["again"], ["again"])
    cluster.ashlar("volume", "undelete", "again", "--name", "undeleted")
    cluster.ashlar("volume", "map", "undeleted", "sdc1")
    vhost.Server(cluster, "again", ["undeleted"], sockets=["again"])
    guest.connect()
    assert guest.read(0, 512) == b"x" * 512


def serial_in_a_new_guest(cluster, name):
    server = vhost.Server(cluster, uuid.uuid4().hex[:8], [name], sockets=["disk"])
    guest = vhost.Client(server.socket("disk"))
    serial = guest.serial()
    guest.close()
    assert server.end() == 0
    assert cluster.ashlar("volume", "show", name)["serial"] == serial
    return serial


def test_a_serial_number_survives_a_rename_and_is_not_given_twice(cluster):
    create(cluster, "unseen")
    cluster.ashlar("volume", "rename", "unseen", "db")
    assert serial_in_a_new_guest(cluster, "db") == "db"
    cluster.ashlar("volume", "rename", "db", "db-old")
    cluster.ashlar("volume", "clone", "db-old", "db")
    cluster.ashlar("volume", "map", "db", "sdc1")
    assert re.fullmatch("db-[0-9a-f]{8}", serial_in_a_new_guest(cluster, "db"))
    assert serial_in_a_new_guest(cluster, "db-old") == "db"

    assert cluster.run("volume", "set-serial", "db", "x" * 21).returncode == 1
    assert '"db-old" has this serial number too' in cluster.run("volume", "set-serial", "db", "db").stderr
    assert serial_in_a_new_guest(cluster, "db") == "db"


def test_an_undeleted_volume_leaves_its_serial_number_to_its_successor(cluster):
    cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    for _ in range(2):
        create(cluster, "data")
        assert serial_in_a_new_guest(cluster, "data") == "data"
        cluster.ashlar("volume", "delete", "data", "--force")
    for name, serial in (("second", "data"), ("first", "first")):
        cluster.ashlar("volume", "undelete", "data", "--name", name)
        cluster.ashlar("volume", "map", name, "sdc1")
        assert serial_in_a_new_guest(cluster, name) == serial


@pytest.mark.ci
def test_a_serial_number_survives_a_failover(make_cluster):
    main, dr = (make_cluster(*SMALL, "--sdr", "1") for _ in range(2))
    pair(main, dr)
    create(main, "early", "late")
    assert serial_in_a_new_guest(main, "early") == "early"
    main.ashlar("volume", "rename", "early", "renamed")
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "renamed", "--volume", "late=copy",
                "--rpo", "1h")
    sync(main)
    assert serial_in_a_new_guest(main, "late") == "late"
    wait_until("the serial number at the target", 30, lambda: dr.ashlar("volume", "show", "copy")["serial"])
    for name in ("renamed", "late"):
        main.ashlar("volume", "unmap", name, "sdc1")
    main.ashlar("replication", "failover", "g")
    for name, serial in (("renamed", "early"), ("copy", "late")):
        dr.ashlar("volume", "map", name, "sdc1")
        assert serial_in_a_new_guest(dr, name) == serial

    # The peer knows pools only by name.
    main.ashlar("protection-domain", "create", "pd2")
    main.ashlar("pool", "create", "pool1", "--protection-domain", "pd2")
    wait_until("the refusal", 30,
               lambda: "pool rename" in dr.run("replication", "set", "g", "--pool", "pool1").stderr)
