# SPDX-License-Identifier: MIT
"""snapshot diff, export and import between two clusters, and volume copy."""
import contextlib
import gzip
import random
import signal
import subprocess

import pytest

from lib.cluster import DevCluster
from lib.wait import wait_until

KIB, MIB = 1 << 10, 1 << 20


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        made = []
        for name in ("main", "backup"):
            made.append(DevCluster(tmp_path_factory.mktemp(name) / "c", "--mdm", "1", "--sds", "3", "--pgs", "64"))
            stack.callback(made[-1].down)
        yield made


@contextlib.contextmanager
def attached(cluster, name, *options):
    cluster.ashlar("volume", "map", name, "sdc1", *options)
    server = cluster.nbd(name)
    subprocess.check_output(["nbdinfo", "--size", server.uri], timeout=60)  # waits for the open
    yield server.uri
    server.stop()
    cluster.ashlar("volume", "unmap", name, "sdc1")


def contents(cluster, name):
    with attached(cluster, name, "--read-only") as uri:
        return subprocess.check_output(["nbdcopy", uri, "-"], timeout=120)


def change(cluster, name, *commands):
    with attached(cluster, name) as uri:
        subprocess.run(["qemu-io", "-f", "raw", "-d", "unmap", *(f"-c{command}" for command in commands), uri],
                       check=True, timeout=120, stdout=subprocess.DEVNULL)


def snapshot(cluster, volume, name, *commands):
    change(cluster, volume, *commands)
    cluster.ashlar("snapshot", "create", "--volume", volume, "--name", name)


def export(cluster, *args):
    return subprocess.check_output(["ashlar", "snapshot", "export", *args], env=cluster.env, timeout=120)


def restore(cluster, stream, *args):
    """Returns the error message, or "" after a success."""
    done = subprocess.run(["ashlar", "snapshot", "import", *args], env=cluster.env, input=stream, capture_output=True,
                          timeout=120, check=False)
    assert done.returncode in (0, 1), done.stderr
    return done.stderr.decode() if done.returncode else ""


def names(cluster):
    return set("".join(cluster.run(noun, "ls", "--names").stdout for noun in ("volume", "snapshot", "sdc")).split())


def test_full_export_and_three_increments(sites):
    main, backup = sites
    rng, model, versions = random.Random(1), bytearray(16 * MIB), []
    main.ashlar("volume", "create", "db", "--size", "16MiB")
    for day in range(4):
        if day == 2:
            main.ashlar("volume", "resize", "db", "--size", "24MiB")
            model += bytes(8 * MIB)
        commands = []
        for _ in range(60):
            length = rng.choice([512, 4 * KIB, 4 * KIB, 68 * KIB, 2 * MIB])
            offset, pattern = rng.randrange(0, len(model) - length, 512), rng.choice([0, *rng.sample(range(1, 256), 3)])
            commands.append(f"write {f'-P {pattern}' if pattern else rng.choice(['-zu', '-P 0'])} {offset} {length}")
            model[offset:offset + length] = bytes([pattern]) * length
        snapshot(main, "db", f"day{day}", *commands)
        versions.append(bytes(model))
        assert restore(backup, export(main, f"day{day}", *([f"--from=day{day - 1}"] if day else [])), "db") == ""
        if day:
            main.ashlar("snapshot", "delete", f"day{day - 1}")
    assert [contents(backup, f"day{day}") == versions[day] for day in range(4)] == [True] * 4
    assert contents(backup, "db") == model

    snapshot(backup, "db", "failback", "write -P 7 0 4k")
    assert restore(main, export(backup, "failback", "--from", "day3"), "db") == ""
    assert contents(main, "db") == b"\7" * 4096 + model[4096:]

    for site in sites:
        for name in names(site) - {"sdc1"}:
            site.ashlar("volume", "delete", name)
        wait_until("all space to return", 120,
                   lambda: all(device["used_bytes"] == 0 for device in site.ashlar("device", "list")["devices"]))


def test_refused_imports_change_nothing(sites):
    main, backup = sites
    main.ashlar("volume", "create", "web", "--size", "8MiB")
    for index in (1, 2, 3):
        snapshot(main, "web", f"w{index}", f"write -P {index} 0 3M")
    full, second, third = export(main, "w1"), export(main, "w2", "--from=w1"), export(main, "w3", "--from=w2")
    before = names(backup)
    assert "truncated" in restore(backup, full[:-1], "web")
    assert "full stream first" in restore(backup, second, "web")
    assert names(backup) == before
    assert restore(backup, full, "web") == ""

    start, record = 8 + 32 + 640, 32 + MIB
    for stream, message in [(b"", "truncated"), (second[:-32], "truncated"), (second[:2 * MIB], "truncated"),
                            (second[:-99] + b"x" + second[-98:], "checksum"),
                            (second[:start] + second[start + record:], "checksum"),
                            (second[:start] + third[start:], "checksum"),
                            (second[:start + 7] + b"x" + second[start + 8:], "oversize"),
                            (second + third, "one at a time"), (gzip.compress(second), "decompress"),
                            (third, "wrong base"), (full, "already exists")]:
        assert message in restore(backup, stream, "web")
    with subprocess.Popen(["ashlar", "snapshot", "import", "web"], env=backup.env, stdin=subprocess.PIPE) as running:
        running.stdin.write(second[:2 * MIB])
        running.send_signal(signal.SIGINT)
        running.communicate(second[2 * MIB:], timeout=120)
    assert running.returncode == 1
    assert names(backup) == before | {"web", "w1"}
    assert contents(backup, "web") == b"\1" * 3 * MIB + bytes(5 * MIB)

    with attached(backup, "web", "--read-only"):
        assert "is mapped" in restore(backup, second, "web")
    change(backup, "web", "write -P 9 4M 4k")
    assert "--force" in restore(backup, second, "web")
    assert restore(backup, second, "web", "--force") == ""
    assert contents(backup, "web") == b"\2" * 3 * MIB + bytes(5 * MIB)

    change(main, "w2", "write 0 4k")
    assert "never mapped writable" in main.run("snapshot", "export", "w3", "--from", "w2").stderr


def test_diff_lists_the_changed_ranges(sites):
    main = sites[0]
    main.ashlar("volume", "create", "wide", "--size", "2GiB")
    snapshot(main, "wide", "old", "write 0 4M")
    snapshot(main, "wide", "new", "write 8k 4k", "discard 2M 1M", "write 1023M 2M")
    assert main.ashlar("snapshot", "diff", "new", "--from", "old") == {"changed_bytes": 3 * MIB + 4 * KIB, "ranges": [
        {"offset": 8 * KIB, "bytes": 4 * KIB, "type": "data"}, {"offset": 2 * MIB, "bytes": MIB, "type": "zero"},
        {"offset": 1023 * MIB, "bytes": 2 * MIB, "type": "data"}]}
    assert len(export(main, "new", "--from", "old")) < 2 * MIB + 8 * KIB


def test_copy_of_a_mapped_volume_into_another_pool(sites, tmp_path):
    main = sites[0]
    main.ashlar("pool", "create", "pool2", "--pg-count", "64")
    for sds in ("sds1", "sds2"):
        subprocess.run(["truncate", "-s", "1G", tmp_path / sds], check=True)
        main.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", str(tmp_path / sds))
    main.ashlar("volume", "create", "live", "--size", "64MiB", "--pool", "pool1")
    change(main, "live", "write -P 5 0 40M", "write -P 0 40M 8M")
    before = names(main)
    with attached(main, "live"):
        assert main.ashlar("volume", "copy", "live", "twin", "--pool", "pool2")["data_bytes"] == 40 * MIB
    assert names(main) == before | {"twin"}
    main.ashlar("volume", "delete", "live")
    assert main.ashlar("volume", "show", "twin")["pool"] == "pool2"
    assert contents(main, "twin") == b"\5" * 40 * MIB + bytes(24 * MIB)
    assert main.allocated("twin") == 40 * MIB
