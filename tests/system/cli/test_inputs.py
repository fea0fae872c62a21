# SPDX-License-Identifier: MIT
"""What people type on command lines and in configuration files, given to the real programs."""
import json
import subprocess

import pytest

from lib.cluster import DevCluster
from lib.env import BIN
from lib.ports import free_ports
from lib.wait import wait_until

MIB, GIB, TIB = 1 << 20, 1 << 30, 1 << 40


def run(*argv, program="ashlar"):
    return subprocess.run([f"{BIN}/{program}", *argv], capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("program", ["ashlar", "ashlar-mdm", "ashlar-sds"])
@pytest.mark.parametrize("short,long", [("-h", "--help"), ("-V", "--version")])
def test_short_options(program, short, long):
    p = run(short, program=program)
    assert p.returncode == 0 and program in p.stdout and p.stdout == run(long, program=program).stdout


@pytest.mark.parametrize("size,warns", [("4", True), ("4MiB", False)])
def test_checksum_cache_without_a_unit(size, warns):
    unusable = "/dev/null/state"  # ends the SDS after it has read its options
    p = run("--listen", "127.0.0.1", "--state-dir", unusable, "--checksum-cache", size, program="ashlar-sds")
    assert unusable in p.stderr and ("event=checksum_cache_small" in p.stderr) == warns


# ---- simulate

SIMULATE = ["simulate", "--pgs", "64", "--method", "flow"]


def simulate(*argv):
    p = run(*SIMULATE, *argv, "--json")
    assert p.returncode == 0, p.stderr
    return json.loads(p.stdout)


@pytest.mark.parametrize("option,text,key,value", [
    *[("--network", t, "network_bytes_per_s", 1250000000) for t in ("10Gb", "10Gbit", "10Gbps", "10GbE")],
    ("--network", "10G", "network_bytes_per_s", 10 * GIB),
    ("--device-size", "4TB", "device_size_bytes", 4 * TIB),
    ("--device-size", "3.84TB", "device_size_bytes", 4222124650660),
    ("--device-size", "1.92T", "device_size_bytes", 2111062325330),
    ("--device-size", "7.68TiB", "device_size_bytes", 8444249301320),
    ("--data", "60 %", "data_percent", 60),
    ("--spare", "33.4%", "spare_percent", 34),
    ("--grace", "5m", "grace_seconds", 300),
    ("--also", "SDS = 2, device_size=2 TiB", "device_size_bytes", 2 * TIB),
])
def test_simulate_values(option, text, key, value):
    inputs = simulate(option, text)["inputs"]
    assert {**inputs, **inputs["servers"][-1]}[key] == value


def test_a_gigabit_link_is_not_a_gibibyte():
    def seconds(network):
        return simulate("--rebuild", "unlimited", "--network", network)["results"][0]["ends_seconds"]
    assert seconds("1Gb") == pytest.approx(seconds("119MiB"), rel=0.01)
    assert seconds("1Gb") > 1.5 * seconds("1GiB")


def test_simulate_echoes_its_inputs():
    out = run(*SIMULATE, "--device-size", "4TB", "--network", "10G").stdout
    assert "device-size 4 TiB (4.398 TB)" in out and "network 10 GiB/s (85.9 Gbit/s)" in out


def test_blanks_in_a_policy():
    loose, strict = simulate("--compare", "Favor-App, concurrent=2", "--compare", "favor-app,concurrent=2")["results"]
    assert loose["ends_seconds"] == strict["ends_seconds"]


@pytest.mark.parametrize("text", [
    "[servers]\n  sds = 6\n  device-size = 2T",
    "sds = 6 # six\ndevice-size = 2T ; each",
    "sds = \"6\"\ndevice-size = '2T'",
    "SDS = 6\ndevice_size = 2T",
    "\ufeffsds = 6 \r\ndevice-size\u00a0= 2T\r\n",
    pytest.param("# " + "long " * 100 + "\nsds = 6\ndevice-size = 2T", id="long line"),
    '{"sds": 6.0, "device_size": "2T"}',
    '\ufeff{"sds": 6, "device-size": "2T"}',
    '{"also": {"sds": 6.0, "device-size": "2 TiB"}}',
])
def test_descriptions(tmp_path, text):
    (tmp_path / "c").write_bytes(text.encode())
    servers = simulate(tmp_path / "c")["inputs"]["servers"][-1]
    assert (servers["sds"], servers["device_size_bytes"]) == (6, 2 * TIB)


@pytest.mark.parametrize("data,words", [
    (b"[old]\nsds = 4\n[new]\nsds = 8", ["line 4", "twice", "also"]),
    (b"", ["no settings"]),
    (b"# nothing\n[servers]\n", ["no settings"]),
    (b"{}", ["no settings"]),
    (b"sds = 6\nalso =", ["also", "expected server settings"]),
    (b"device-size = 1,5T", ["comma"]),
    (b'{"also": {"device-flush": true}}', ["device-flush", "number"]),
    ("sds = 6".encode("utf-16"), ["UTF-16"]),
])
def test_refused_descriptions(tmp_path, data, words):
    (tmp_path / "c").write_bytes(data)
    p = run(*SIMULATE, tmp_path / "c")
    assert p.returncode == 2 and all(w in p.stderr for w in words), p.stderr


# ---- daemons

def daemon_log(kind, directory, conf, until="event=started"):
    """Runs a daemon in `directory` until it logs `until`."""
    port, other = free_ports(2)
    (directory / "conf").write_text(conf)
    argv = [f"{BIN}/ashlar-{kind}", "--conf", "conf", "--name", "n", "--run-dir", "run", "--listen",
            f"127.0.0.1:{port}", "--raft" if kind == "mdm" else "--mdm", f"127.0.0.1:{other}"]
    log = directory / "log"
    with log.open("w") as out, subprocess.Popen(argv, cwd=directory, stderr=out) as p:
        try:
            wait_until(until, 20, lambda: until in log.read_text() or p.poll() is not None)
            assert p.poll() is None, log.read_text()
        finally:
            p.kill()
    return log.read_text()


@pytest.mark.parametrize("word", ["yes", "Yes", "on"])
def test_an_indented_read_confirm(tmp_path, word):
    assert "read_confirm=1" in daemon_log("sds", tmp_path, f"state-dir = st\ndevices = *.img\n  read-confirm = {word}")


def test_device_patterns(tmp_path):
    (tmp_path / "a.img").touch()
    log = daemon_log("sds", tmp_path, "state-dir = st\ndevices = '*.img'\n  *.raw", 'devices_no_match pattern="*.raw"')
    assert log.count("devices_no_match") == 1


MISREAD = [("st\n  tie-breaker = yes", "tie-breaker = yes"), ('"st"', '"st"'), ("st # ssd", "st # ssd")]


@pytest.mark.parametrize("value", [value for value, _ in MISREAD])
def test_the_state_directory(tmp_path, value):
    log = daemon_log("mdm", tmp_path, f"state-dir = {value}")
    assert f"state_dir=st tie_breaker={int('tie' in value)}" in log and "legacy" not in log
    assert {p.name for p in tmp_path.iterdir()} == {"conf", "log", "run", "st"}


@pytest.mark.parametrize("kind,value,misread", [*[("mdm", *m) for m in MISREAD], ("sds", *MISREAD[1])])
def test_state_in_a_misread_directory_stays_in_use(tmp_path, kind, value, misread):
    daemon_log(kind, tmp_path, "state-dir = st")
    (tmp_path / "st").rename(tmp_path / misread)
    assert "event=legacy_state_dir" in daemon_log(kind, tmp_path, f"state-dir = {value}")
    assert not (tmp_path / "st").exists()


# ---- a cluster

@pytest.fixture(scope="module", name="c")
def fixture_cluster(tmp_path_factory):
    c = DevCluster(tmp_path_factory.mktemp("inputs") / "cluster", "--mdm", "1", "--sds", "3", "--pgs", "16",
                   "--device-size", "1.5G")
    c.volume("v1", "16MiB")
    yield c
    c.down()


@pytest.mark.parametrize("text,mib,note", [
    ("1.1G", 1127, "rounded up to 1127 MiB"), ("0.1G", 103, "rounded up to 103 MiB"), ("1GB", 1024, "read as 1 GiB"),
    ("1Gi", 1024, ""), (".5G", 512, "")])
def test_volume_sizes(c, text, mib, note):
    p = c.run("volume", "create", "v2", "--size", text)
    assert (p.returncode, p.stderr) == (0, note and f"ashlar: note: --size {text} {note}\n")
    c.ashlar("volume", "resize", "v2", "--size", "+1G")
    assert c.ashlar("volume", "show", "v2")["size_bytes"] == mib * MIB + GIB
    assert c.run("volume", "rm", "v2").stdout == 'volume "v2" deleted\n'


def test_limits(c):
    c.ashlar("volume", "create", "new", "--size=1M")
    c.ashlar("volume", "rename", "new", "limited")
    c.ashlar("volume", "map", "limited", "sdc1", "--bandwidth-limit", "100Mb", "--iops-limit", "5k")
    mapping = c.ashlar("mapping", "show", "limited", "sdc1")
    assert (mapping["bandwidth_limit_bytes"], mapping["iops_limit"]) == (12500000, 5000)
    assert c.run("volume", "remove", "limited", "v1", "--force").returncode == 2
    c.ashlar("volume", "remove", "limited", "--force")
    assert c.ashlar("volume", "ls", "--names")["volumes"] == ["v1"]
    assert c.run("mapping", "show", "limited", "sdc1").returncode == 1


def test_pool_settings(c):
    def after(verb, *options):
        c.ashlar("pool", verb, "p2", *options, "--timeout", "50s")
        return c.ashlar("pool", "show", "p2")
    assert after("create", "--pgs", "64")["pgs"] == 64
    assert after("set", "--spare", "33.4%")["spare_percent"] == 34
    for text, seconds in (("5m", 300), ("60s", 60)):
        assert after("set", "--rebuild-grace", text)["rebuild_grace_seconds"] == seconds
    for text in ("50MiB/s", "50MB/s"):
        assert after("set-rebuild-policy", "--policy", "Unlimited")["rebuild"]["policy"] == "unlimited"
        pool = after("set-rebuild-policy", "--policy", "favor-app", "--bandwidth", text)
        assert pool["rebuild"]["bandwidth_bytes"] == 50 * MIB
    p = c.run("volume", "create", "v3", "--size", "1M")
    assert p.returncode == 2 and "--pool is missing and there are 2" in p.stderr
    c.ashlar("pool", "rm", "p2")


@pytest.mark.parametrize("noun", ["mdm", "protection-domain", "fault-set", "sds", "pool", "device", "volume", "sdc"])
def test_show(c, noun):
    (rows,) = c.ashlar(noun, "ls").values()
    name = rows[-1]["name"]
    assert c.ashlar(noun, "show", name)["id"] == rows[-1]["id"]
    assert c.run(noun, "show", "--name", name).stdout.split()[:2] == ["Name", name]
    assert c.run(noun, "show", "none").returncode == 1


def test_sds_delete(c):
    c.ashlar("sds", "add", "unused", "--address", f"127.0.0.1:{free_ports(1)[0]}")
    c.ashlar("sds", "delete", "unused")
    assert "unused" not in c.ashlar("sds", "ls", "--names")["sds"]


def test_a_long_command_line(c, tmp_path):
    """The duplicate at the very end is found, so all 2,000 words were read."""
    words = [word for i in [*range(999), 0] for word in ("--volume", f"x{i}")]
    p = c.run("nbd", "--socket", tmp_path / "s", *words)
    assert p.returncode == 2 and "volume was given twice" in p.stderr


def drill_plan(c, tmp_path, text):
    (tmp_path / "drill.conf").write_text("sds-stop = true\n" + text)
    return c.run("drill", "run", "sds", "--sds", "sds1", "--outage", "5s", "--size", "16M", "--dry-run",
                 "--commands", tmp_path / "drill.conf")


@pytest.mark.parametrize("value,command", [
    ("echo up\n  mdm-stop = true", "echo up"),
    ("echo a \\\n   b", "echo a b"),
    ("echo c ; echo d", "echo c"),
    ("sh -c 'echo c ; echo d'", "sh -c 'echo c ; echo d'"),
    pytest.param("echo " + "x" * 300, "echo " + "x" * 300, id="long line"),
])
def test_drill_commands(c, tmp_path, value, command):
    p = drill_plan(c, tmp_path, f"sds-start = {value}")
    assert p.returncode == 0 and f" {command}\n" in p.stdout and "wait 5 s" in p.stdout, p
    assert ("starts a comment" in p.stderr) == (command == "echo c")


def test_a_repeated_drill_command(c, tmp_path):
    p = drill_plan(c, tmp_path, "sds-start = echo a\nsds-start = echo b")
    assert p.returncode == 2 and "line 3: sds-start is set twice" in p.stderr
