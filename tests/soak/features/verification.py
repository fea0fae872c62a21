# SPDX-License-Identifier: MIT
"""Verifies the replication group, on request and on a schedule, and sends full copies. No pass may find differences."""
from engine import action, check
from features.replication import GROUP, has_room, is_running, peer, session


def at_source(soak):
    show = ("replication", "show", GROUP)
    return peer(soak).ashlar(*show) if session(soak).away else soak.query(*show)


def expect_equal(soak, group):
    for result in filter(None, (group["verification"], group["verified"])):
        soak.expect(not result["differing_bytes"], "data", f"a verification has found differences: {result}")


def verify_and_wait(soak):
    number = session(soak).at_source("replication", "verify", GROUP)["id"]
    soak.wait("the verification", lambda: (at_source(soak)["verified"] or {}).get("number", 0) >= number)
    expect_equal(soak, at_source(soak))


@action(1.5, when=has_room)
def verify(soak):
    verify_and_wait(soak)


@action(0.5, when=is_running)
def start_and_leave(soak):
    """Later actions and faults hit the running pass."""
    session(soak).at_source("replication", "verify", GROUP)


@action(0.3, when=is_running)
def set_interval(soak):
    session(soak).at_source("replication", "set", GROUP, "--verify-interval", soak.rng.choice(("0", "2s", "20s")))


@action(0.5, when=has_room)
def full_copy(soak):
    session(soak).sync("--full")


@action(0.3, when=lambda soak: is_running(soak) and not soak.faults.keys() - {"away"})
def withdraw_full_copy(soak):
    """The pause keeps the copy from completing first."""
    session(soak).at_target("replication", "pause", GROUP)
    session(soak).at_source("replication", "sync", GROUP, "--full")
    if at_source(soak)["full_copy_requested"]:
        session(soak).at_source("replication", "sync", GROUP, "--cancel")
    session(soak).at_target("replication", "resume", GROUP)
    session(soak).sync()


@check
def copies_are_equal(soak):
    if is_running(soak):
        verify_and_wait(soak)


@check
def no_pass_has_differed(soak):
    """The next point repairs a difference, and the next pass replaces the result."""
    if is_running(soak):
        for run in (soak.query, peer(soak).ashlar):
            found = [e for e in run("event", "list", "--limit", "1000")["events"] if e["code"] == "REPLICATION_DIFFERS"]
            soak.expect(not found, "data", f"a verification has found differences: {found}")
