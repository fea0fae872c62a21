# SPDX-License-Identifier: MIT
"""Periods, schedules, switches, filters and questions, as operators type them."""
import datetime
import os
import pty
import select
import subprocess
import termios
import time
import zoneinfo

import pytest

from lib.clock import YEAR, FakeClock
from lib.snapshots import refused
from lib.wait import wait_until


def said(cluster, line):
    done = cluster.run(*line.split())
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def seconds_from_now(text):
    return datetime.datetime.fromisoformat(text).timestamp() - time.time()


class Terminal:
    """`ashlar` on a pseudo-terminal."""

    def __init__(self, cluster, line):
        self.pid, self.fd = pty.fork()
        if not self.pid:
            os.execve(f"{cluster.bin}/ashlar", ["ashlar", *line.split()], cluster.env)
        self.text = ""

    def answer(self, prompt, keys):
        """Types the keys after the prompt, and returns the exit code."""
        while prompt not in self.text:
            assert select.select([self.fd], [], [], 60)[0], self.text
            self.text += os.read(self.fd, 4096).decode()
        os.write(self.fd, keys)
        code = os.waitstatus_to_exitcode(wait_until("the exit", 10, self.exited)[1])
        assert termios.tcgetattr(self.fd)[3] & termios.ECHO
        os.close(self.fd)
        return code

    def exited(self):
        result = os.waitpid(self.pid, os.WNOHANG)
        return result[0] and result


@pytest.fixture(name="volume")
def fixture_volume(cluster, request):
    name = request.node.name.removeprefix("test_")[:24]
    cluster.ashlar("volume", "create", name, "--size", "8MiB")
    return name


def test_protection_periods_are_never_misread(cluster, volume, tmp_path):
    create = f"snapshot create --volume {volume}"
    for line in (f"{create} p --secure-for 3M", f"{create} p --secure-for 1h3M",
                 "pool set pool1 --undelete-retention 3M"):
        assert "months" in refused(cluster, *line.split())
    assert "--secure-until" in refused(cluster, *f"{create} p --secure-for 2099-12-31".split())
    assert "in the past" in refused(cluster, *f"{create} p --secure-until 2020-01-01".split())
    assert "not a date" in refused(cluster, *f"{create} p --secure-until 2099-02-30".split())
    text = said(cluster, f"{create} bare --secure-for 30")
    assert "warning: --secure-for 30 has no unit and means 30 seconds" in text
    assert "secure for 30 seconds, until 2" in text
    assert "secure for 90 days" in said(cluster, "snapshot set bare --secure-for 3mo")
    until = cluster.ashlar("snapshot", "show", "bare")["secure_until"]
    assert seconds_from_now(until) == pytest.approx(90 * 86400, abs=60)
    day = datetime.datetime.now(datetime.timezone.utc).date() + datetime.timedelta(40)
    with FakeClock(tmp_path / "clock", -YEAR).active() as wrong_clock:
        subprocess.run([f"{cluster.bin}/ashlar", *f"{create} dated --secure-until {day}".split()],
                       env=cluster.env | wrong_clock, check=True, timeout=60)
    until = cluster.ashlar("snapshot", "show", "dated")["secure_until"]
    assert seconds_from_now(until) == pytest.approx(seconds_from_now(f"{day}T23:59:59Z"), abs=60)
    assert "retained for 7 seconds" in said(cluster, "pool set pool1 --undelete-retention 7")
    assert "warning" not in said(cluster, "pool set pool1 --undelete-retention 0")
    assert "--every 1M read as 1 minute" in said(cluster, "snapshot-policy create m --every 1M --keep 3")
    assert "means 24 seconds" in said(cluster, "snapshot-policy set m --every 24")


def test_a_schedule_follows_local_time(cluster, volume):
    zone = zoneinfo.ZoneInfo("Asia/Kathmandu")
    assert "every 7 days at Sun 02:00 Asia/Kathmandu" in said(
        cluster, "snapshot-policy create local --every weekly --at sun,02:00 --zone Asia/Kathmandu --keep 2")
    said(cluster, f"snapshot-policy add-volume local {volume}")

    def next_local():
        text = cluster.ashlar("snapshot-policy", "show", "local")["next"]
        return datetime.datetime.fromisoformat(text).astimezone(zone).strftime("%a %H:%M")
    assert next_local() == "Sun 02:00"
    advice = refused(cluster, "snapshot-policy", "set", "local", "--every", "7h").split("`")[1]
    said(cluster, "snapshot-policy set local --every daily --at 23:45")
    assert next_local().endswith(" 23:45")
    assert "tzdata" in refused(cluster, "snapshot-policy", "set", "local", "--zone", "Mars/Olympus")
    assert "time of day" in refused(cluster, "snapshot-policy", "set", "local", "--at", "25:00")
    said(cluster, advice.removeprefix("ashlar "))
    said(cluster, "snapshot-policy set local --every 7h")


@pytest.mark.full
def test_a_scheduled_snapshot_is_taken_at_its_time(cluster, volume):
    now = datetime.datetime.now(zoneinfo.ZoneInfo("America/St_Johns"))
    at = (now + datetime.timedelta(seconds=65)).replace(second=0)
    said(cluster, f"snapshot-policy create soon --every daily --at {at:%H:%M} --zone America/St_Johns --keep 2")
    said(cluster, f"snapshot-policy add-volume soon {volume}")
    taken = wait_until("the snapshot", 90,
                       lambda: time.sleep(1) or cluster.ashlar("snapshot", "list", volume)["snapshots"])
    assert len(taken) == 1 and 0 <= taken[0]["created_unix_s"] - int(at.timestamp()) < 30


def test_a_smaller_keep_asks_on_a_terminal_only(cluster, volume):
    def count():
        return len(cluster.ashlar("snapshot", "list", volume)["snapshots"])
    said(cluster, "snapshot-policy create k --every 1s --keep 50")
    said(cluster, f"snapshot-policy add-volume k {volume}")
    wait_until("three snapshots", 20, lambda: count() >= 3)
    said(cluster, "snapshot-policy set k --paused yes")
    had = count()
    assert Terminal(cluster, "snapshot-policy set k --keep 1").answer(f"deletes {had - 1} snapshots", b"\n") == 1
    assert cluster.ashlar("snapshot-policy", "show", "k")["keep"] == "50"
    assert Terminal(cluster, "snapshot-policy set k --keep 2").answer("[y/N]", b"y\n") == 0
    wait_until("the expiry", 10, lambda: count() == 2)
    assert "deletes 1 snapshot\n" in said(cluster, "snapshot-policy set k --keep 1")
    wait_until("the expiry", 10, lambda: count() == 1)


def test_switches_take_one_syntax(cluster, volume):
    def read_only(line, name):
        said(cluster, line)
        return "read-only" in cluster.ashlar("snapshot", "show", name)["flags"]
    create = f"snapshot create --volume {volume}"
    assert read_only(f"{create} --read-only a", "a")
    assert read_only(f"{create} b --read-only on", "b")
    assert not read_only(f"{create} --read-only no c", "c")
    assert not read_only(f"{create} d --read-only=off", "d")
    assert read_only(f"{create} --read-only off", "off")  # the only word is the name, as in 0.2.0
    assert '"no" is read as --name, and --read-only is on' in said(cluster, f"{create} --read-only no")
    assert read_only("snapshot set c --read-only", "c")
    assert read_only("snapshot set --read-only d", "d")
    assert not read_only("snapshot set d --read-only NO", "d")
    assert "expected off or on" in refused(cluster, "snapshot", "set", "d", "--read-only", "maybe")


def test_an_event_filter_needs_the_kind_of_object(cluster):
    assert "expected KIND:NAME" in refused(cluster, "event", "list", "--object", "sds1")
    assert {e["object"] for e in cluster.ashlar("event", "list", "--object", "sds:sds1")["events"]} == {"sds:sds1"}


def test_a_policy_is_accepted_as_it_is_printed(cluster):
    said(cluster, "pool set-rebuild-policy pool1 --policy favor-app,concurrent=2,bandwidth=50MiB")
    rebuild = cluster.ashlar("pool", "show", "pool1")["rebuild"]
    assert (rebuild["policy"], rebuild["concurrent"], rebuild["bandwidth_bytes"]) == ("favor-app", 2, 50 << 20)
    for wrong in ("unlimited,concurrent=2", "favor-app,pool=x", "favor-app,2", "favor-app,", ",concurrent=2"):
        refused(cluster, "pool", "set-rebuild-policy", "pool1", "--policy", wrong)


def test_verbs_of_snapshots_policies_and_users(cluster, volume):
    for line in (f"snapshot create s1 --volume {volume}", "snapshot rename s1 s2", "snapshot clone s2 clone1",
                 "snapshot-policy create p1 --every hourly --keep 1", "snapshot-policy rename p1 p2"):
        said(cluster, line)
    assert cluster.ashlar("volume", "show", "clone1")["parent"] == "s2"
    assert cluster.ashlar("snapshot-policy", "show", "p2")["every_seconds"] == 3600
    assert "no snapshot" in refused(cluster, "snapshot", "rename", volume, "x")
    assert "no user" in refused(cluster, "user", "show", "nobody")


def test_lists_take_filters(cluster, volume):
    def events(*options):
        return cluster.ashlar("event", "list", *options)["events"]
    said(cluster, f"volume map {volume} sdc1")
    assert said(cluster, "device list --sds sds2 --pool pool1 --names") == "sds2-d1\n"
    assert said(cluster, "device list --state failed --names") == ""
    assert said(cluster, "volume list --pool pool1 --sdc sdc1 --names") == f"{volume}\n"
    assert said(cluster, "sds list --fault-set fs3 --names") == "sds3\n"
    assert len(cluster.ashlar("mapping", "list", "--volume", volume)["mappings"]) == 1
    assert 'no sds "sds9"' in refused(cluster, "device", "list", "--sds", "sds9")
    added = events("--code", "SDS_ADDED")
    assert len(added) == 4 and events("--code", "SDS_ADDED", "--limit", "1") == added[-1:]
    assert events("--code", "SDS_ADDED", "--limit", "1", "--after", str(added[0]["seq"])) == added[1:2]
    assert events("--code", "SDS_ADDED", "--since", "1d") == added
    assert events("--code", "SDS_ADDED", "--since", added[0]["time"]) == added
    assert not events("--since", "2099-01-01") and not events("--code", "SDS_ADDED", "--severity", "warning")
    refused(cluster, "event", "list", "--since", "5")


def test_maintenance_is_neither_degraded_nor_a_rebuild(cluster, volume):
    said(cluster, "sds enter-maintenance sds1 --wait")
    status = wait_until("no work", 10, lambda: not (s := cluster.status())["work"] and s)
    assert status["degraded_pgs"] == 0 and status["maintenance_pgs"] == status["one_copy_pgs"] > 0
    assert f"degraded 0 in maintenance {status['maintenance_pgs']} " in " ".join(said(cluster, "status").split())
    assert Terminal(cluster, "top").answer(f"Health ok; PGs: 0 degraded, {status['maintenance_pgs']} in", b"q") == 0
    assert Terminal(cluster, "top").answer("Health", b"\x03") == -2
    said(cluster, "sds exit-maintenance sds1 --wait")


def test_simulate_says_out_of_space(cluster):
    text = " ".join(said(cluster, "simulate --sds 3 --spare 10 --data 80% --pgs 256 --network 25G").split())
    assert "Rebuild completes after - " in text and "Bottleneck out of space" in text
    assert "note: --network 25G read as 25 GiB/s (214.7 Gbit/s)" in text
    assert "too few fault units" in said(cluster, "simulate --sds 2 --pgs 256")


def test_the_help_fits_a_page(cluster):
    lines = said(cluster, "--help").splitlines()
    assert lines[1] == "Daily work:" and lines[8] == "Monitoring:"
    assert len(lines[:1] + lines[8:]) <= 60 and max(map(len, lines)) <= 100
    for command in said(cluster, "help --all").splitlines()[:-2]:
        assert set(command.strip().split("  ")[0].split()) <= set(" ".join(lines).replace(",", "").split())
