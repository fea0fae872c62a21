# SPDX-License-Identifier: MIT
"""The dev cluster's own command: what it cannot do it says, and it leaves nothing behind."""
import functools
import json
import os
import shutil
import subprocess
import types

import pytest

from lib.env import BIN, DEVCLUSTER
from lib.ports import claim_base

SMALL = ["--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16"]


def devcluster(verb, directory, *args):
    return subprocess.run([DEVCLUSTER, verb, "--dir", str(directory), *args], capture_output=True, text=True, timeout=240)


@functools.cache
def ports():
    return claim_base()


def up(directory, *args):
    return devcluster("up", directory, "--bin", BIN, "--base-port", str(ports()[1]), *args)


@pytest.fixture
def place(tmp_path):
    """A directory for a cluster, which ends with the test."""
    yield tmp_path / "c"
    devcluster("down", tmp_path / "c")


def daemons(directory):
    """Processes that were started with files of this directory."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/cmdline", "rb") as f:
                argv = f.read().split(b"\0")
        except (FileNotFoundError, ProcessLookupError):
            continue
        if argv[0].startswith(BIN.encode() + b"/ashlar-") and any(str(directory).encode() in a for a in argv):
            found.append(int(pid))
    return found


@pytest.mark.parametrize("args,words", [
    (["--fault-sets", "0"], ["--fault-sets 0", "1 to 4"]),
    (["--fault-sets", "5"], ["--fault-sets 5", "1 to 4"]),
    (["--device-size", "255MiB"], ["255MiB", "256MiB"]),
    (["--device-size", "much"], ["much", "GiB"]),
    (["--device-size", "999999TiB"], ["dev1.img", "--device-size"]),
    (["--base-port", "65500"], ["65500", "--base-port"]),
    (["--bin", "/nonexistent"], ["/nonexistent/ashlar", "--bin"]),
], ids=lambda x: " ".join(x) if x[0].startswith("--") else "")
def test_what_cannot_be_is_refused(place, args, words):
    p = up(place, *args)
    assert p.returncode == 1 and "Traceback" not in p.stderr, p.stderr
    assert all(w in p.stderr for w in words), p.stderr
    assert not daemons(place)


def test_a_directory_that_cannot_be_made_is_refused():
    p = up("/proc/none", *SMALL)
    assert p.returncode == 1 and "/proc/none: " in p.stderr and "--dir" in p.stderr and "Traceback" not in p.stderr, p.stderr


def test_a_start_that_fails_leaves_no_daemon_and_no_cluster(place):
    p = up(place, *SMALL, "--spare", "200%")
    assert p.returncode == 1 and "200%" in p.stderr, p.stderr
    assert not daemons(place)
    p = up(place, *SMALL)  # what is left of the first one is not in the way
    assert p.returncode == 0, p.stderr
    assert len(daemons(place)) == 3 + 2  # each SDS has an exit reporter
    p = up(place, *SMALL)
    assert p.returncode == 1 and "already" in p.stderr and "down" in p.stderr, p.stderr
    for verb in ("kill", "pause", "stop", "start"):
        p = devcluster(verb, place, "sds7")
        assert p.returncode == 1 and "sds7" in p.stderr and "sds1" in p.stderr, p.stderr
    p = devcluster("isolate", place, "sds1")
    assert p.returncode == 1 and "loopback" in p.stderr, p.stderr
    assert devcluster("down", place).returncode == 0
    assert not daemons(place)
    assert not os.path.exists(place)


def test_a_cluster_that_is_up_has_nothing_to_complain_of(place):
    """Its groups are placed, and its spare is enough for what any fault set holds."""
    assert up(place, "--mdm", "1", "--sds", "3", "--device-size", "256MiB", "--pgs", "64").returncode == 0
    mdm = next(line.split("=", 1)[1] for line in devcluster("env", place).stdout.splitlines() if "ASHLAR_MDM=" in line)
    p = subprocess.run([f"{BIN}/ashlar", "status", "--mdm", mdm, "--json"], capture_output=True, text=True, timeout=60)
    assert json.loads(p.stdout)["reasons"] == [], p.stdout


def test_files_that_were_kept_are_those_of_an_ended_cluster(place):
    assert up(place, *SMALL).returncode == 0
    assert devcluster("down", place, "--keep").returncode == 0
    assert os.path.exists(place / "sds1" / "dev1.img") and os.path.exists(place / "mdm1" / "log")
    p = devcluster("ps", place)
    assert p.returncode == 1 and str(place) in p.stderr, p.stderr
    assert up(place, *SMALL).returncode == 0
    with open(place / "cluster.json", encoding="utf-8") as f:
        assert sorted(json.load(f)["nodes"]) == ["mdm1", "sds1", "sds2"]


@pytest.mark.ci
def test_a_directory_with_shell_and_wildcard_characters(tmp_path):
    """Because of the backslash, only the path that the SDS has recorded finds its device after a restart."""
    odd = tmp_path / "my (1) [a] $b 'c' \\x20"
    try:
        assert up(odd, *SMALL).returncode == 0
        script = """eval "$("$0" env --dir "$1")"; test "$ASHLAR_DEVCLUSTER_DIR" = "$1"
            for action in stop start; do
                eval "$(sed -n "s/{name}/sds1/; s/^sds-$action = //p" "$ASHLAR_DRILL_COMMANDS")"
            done
            ashlar wait healthy --timeout 2m"""
        before = daemons(odd)
        subprocess.run(["bash", "-ec", script, DEVCLUSTER, odd], check=True, timeout=240)
        assert daemons(odd) != before
    finally:
        devcluster("down", odd)


def test_a_copied_or_moved_cluster_leaves_the_original_directory_alone(place, tmp_path):
    other = tmp_path / "other"
    assert up(place, *SMALL).returncode == 0
    running = daemons(place)
    other.mkdir()
    shutil.copy(place / "cluster.json", other)
    p = devcluster("kill", other, "all")
    assert p.returncode == 1 and f"moved or copied from {place}" in p.stderr, p.stderr
    assert devcluster("down", other).returncode == 0 and not other.exists()
    assert daemons(place) == running and (place / "sds1/dev1.img").exists()
    place.rename(other)
    (place / "sds1").mkdir(parents=True)
    try:
        p = devcluster("start", other, "all")
        assert p.returncode == 1 and "move it back" in p.stderr, p.stderr
    finally:
        assert devcluster("down", other).returncode == 0
    assert not daemons(place) and not other.exists() and (place / "sds1").exists()


def test_two_commands_at_once_forget_no_daemon(place):
    """Whoever saves last must not lose what the other has started: nothing could end it any more."""
    assert up(place, *SMALL).returncode == 0
    for _ in range(5):
        assert devcluster("kill", place, "sds").returncode == 0
        both = [subprocess.Popen([DEVCLUSTER, "start", "--dir", str(place), name], stderr=subprocess.PIPE) for name in ("sds1", "sds2")]
        assert [p.wait(60) for p in both] == [0, 0], [p.stderr.read() for p in both]
        listed = {int(line.split()[3]) for line in devcluster("ps", place).stdout.splitlines()[1:]}
        nodes = json.loads((place / "cluster.json").read_text())["nodes"]
        assert listed | {nodes[name]["reporter"]["pid"] for name in ("sds1", "sds2")} == set(daemons(place))
    assert devcluster("down", place).returncode == 0
    assert not daemons(place)


def test_a_process_that_ends_while_it_is_looked_at(monkeypatch):
    """Between the look and the signal there is always room for its end."""
    monkeypatch.syspath_prepend(os.path.dirname(DEVCLUSTER))
    from devcluster_parts import process
    p = subprocess.Popen(["sleep", "60"])
    node = {"pid": p.pid, "started": process.look(p.pid)[1]}
    assert process.state_of(node) == "up"
    real = process.state_of

    def ends_after(n):
        state = real(n)
        p.kill()
        p.wait()
        return state
    monkeypatch.setattr(process, "state_of", ends_after)
    assert process.send(node, 15) is False
    assert real(node) == "down"


@pytest.mark.skipif(os.geteuid() != 0, reason="makes a network device")
def test_a_cluster_in_namespaces_keeps_its_number(monkeypatch):
    """Its ports are free on this host. A second one with them would end the first one's network when it fails."""
    monkeypatch.syspath_prepend(os.path.dirname(DEVCLUSTER))
    from devcluster_parts import bringup  # pylint: disable=import-outside-toplevel,import-error
    base = ports()[1]
    wanted = types.SimpleNamespace(mdm=1, sds=2, reactors=1, gateway=False, targets=0, sdr=0)
    assert bringup.free_base_port(base, wanted) == base
    subprocess.run(["ip", "link", "add", f"ashbr{base}", "type", "bridge"], check=True)
    try:
        assert bringup.free_base_port(base, wanted) != base
    finally:
        subprocess.run(["ip", "link", "del", f"ashbr{base}"], check=True)
