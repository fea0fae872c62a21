# SPDX-License-Identifier: MIT
"""Day 2N is like day N: nothing has grown, and what was due has happened."""
import contextlib
import fnmatch
import re
import types

import pytest

from lib import backups
from lib.aging import ARCHIVE_MIB, BACKUPS, DATA_MIB, MIB, SNAPSHOTS, WEEK, Cloud
from lib.wait import wait_until

RUNS = [pytest.param((WEEK, {"disk", "recovery"}), id="short", marks=pytest.mark.ci),
        *(pytest.param((4 * WEEK, {condition}), id=condition, marks=pytest.mark.full)
          for condition in ("healthy", "disk", "server", "recovery"))]

# What may still grow on day N, and up to what.
BOUNDS = {
    "table events": 1000 + 200 * 20,  # the newest, and 200 of each of the codes that occur here
    "table secrets.access.audit": 10000 + 200 * 20,  # likewise
    "table removed": 4096,
    "slack in the saved map": MIB,
    "table secrets.security.tokens": 10000,  # until they expire
    "table secrets.security.credentials": 10 + 2 * 4 * WEEK,  # the daemons, and the hosts since the last CA rotation
    "table secrets.operations.operations": 50,
    "table secrets.operations.operations.*": 50 * 5,
}
RECORD_BYTES = 512  # of the MDM's heap, for each such entry that is added
# What varies between equal days, and by how much. At least 2,500 volumes come and go between the two.
NOISE = {
    "heap of gateway": (64 + 6 * 55) << 10,  # a volume's chart begins when a sample sees I/O
    "heap of sds1": 512 << 10,
    "heap of *": 256 << 10,  # an idle connection to a restarted server may be closed or open, and takes 70 KB
    "descriptors of *": 3,  # likewise
    "threads of *": 2,  # a request or a task may be running
    "device requests per read": 3,
    "used bytes": 8 * MIB,
    "repository bytes": 5 * MIB,  # restic finds more or fewer duplicates
    "repository files": 6,
}


def entry(table, name):
    return next((value for pattern, value in table.items() if fnmatch.fnmatch(name, pattern)), 0)


@pytest.fixture(scope="module", params=RUNS)
def aged(request, tmp_path_factory):
    days, conditions = request.param
    with contextlib.ExitStack() as stack:
        cloud = Cloud(stack, tmp_path_factory.mktemp("aged"), conditions)
        cloud.set_up()
        for _ in range(days):
            cloud.live_a_day()
        sealed_mib = cloud.restart_until_sealed()
        before = cloud.sizes()
        for day in range(1, days + 1):
            cloud.live_a_day(is_slow=day == days)
        after = cloud.sizes()
        cloud.c.ashlar("security", "rotate", *["--force"] * ("server" in conditions), "--timeout", 120, timeout=140)
        yield types.SimpleNamespace(c=cloud.c, sealed_mib=sealed_mib, before=before, after=after)


def test_nothing_grows(aged):
    before = {name: aged.before.get(name, 0) for name in aged.after}
    print(*(f"{name}: {before[name]} -> {size}" for name, size in aged.after.items()), sep="\n")
    limits = {name: entry(BOUNDS, name) or size + entry(NOISE, name) for name, size in before.items()}
    limits["heap of mdm1"] += RECORD_BYTES * sum(max(0, size - before[name]) for name, size in aged.after.items()
                                                 if name.startswith("table ") and entry(BOUNDS, name))
    grown = [f"{name}: {before[name]} -> {size}" for name, size in aged.after.items() if size > limits[name]]
    assert not grown, "\n".join(grown)


def test_snapshots_hold_little_more_than_what_has_changed(aged):
    """That is 0.14 times the data, to which the other volumes and partly used extents add."""
    assert aged.after["used bytes"] / (2 * DATA_MIB * MIB) - 1 <= 0.3


def test_snapshots_and_backups_have_expired(aged):
    assert len(aged.c.ashlar("snapshot", "list")["snapshots"]) == SNAPSHOTS + BACKUPS
    assert len(backups.listed(aged.c)) == BACKUPS


def test_cold_data_is_sealed_despite_restarts(aged):
    assert aged.sealed_mib == ARCHIVE_MIB


def test_removed_hosts_are_forgotten_after_a_ca_rotation(aged):
    wait_until("the hosts to go", 5, lambda: not re.search(r"host\d", str(aged.c.ashlar("security", "status"))))


def test_the_failure_of_the_first_day_is_still_listed(aged):
    events = aged.c.ashlar("event", "list", "--severity", "warning", "--limit", 1000)["events"]
    assert "DEVICE_FAILED" in {event["code"] for event in events}
