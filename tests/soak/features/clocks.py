# SPDX-License-Identifier: MIT
"""Steps the daemons' wall clocks. Secure snapshots and retained volumes must outlast that. The fault is "clock"."""
import time

from engine import action, check, setup
from features.daemons import leader
from lib.clock import DAY, YEAR, FakeClock

VAULT = "vault"  # stays empty, because its snapshots can never be deleted
MAX_SECURED = 8


@setup
def install_clocks(soak):
    names = soak.daemons("mdm") + soak.daemons("sds")
    soak.state["clocks"] = {name: FakeClock(soak.dir / f"clock-{name}") for name in names}
    soak.launch_context |= {name: clock.active for name, clock in soak.state["clocks"].items()}
    soak.cluster.control("stop", *names)
    soak.start(*names)
    soak.wait_in_sync()
    soak.ashlar("volume", "create", VAULT, "--size", "1MiB")
    soak.model.private.add(VAULT)
    soak.state["secured"] = []
    secure_snapshot(soak)


def last_move(soak):
    return soak.query("event", "list", "--code", "CLOCK_MOVED", "--limit", "1")["events"]


@action(1, when=lambda soak: "clock" not in soak.faults, fault=True)
def jump(soak):
    clocks = soak.state["clocks"]
    names = soak.rng.choice(([leader(soak)], soak.daemons("mdm"), [soak.rng.choice(list(clocks))], list(clocks)))
    offset_s = soak.rng.choice((10 * YEAR, 40 * DAY, 3600, -3600, -40 * DAY, -10 * YEAR))
    moved = last_move(soak)

    def step(seconds):
        soak.log(f"  clock of {names}: {seconds:+} s")
        for name in names:
            clocks[name].set(seconds)
        time.sleep(1.1)  # libfaketime reads the offset once per second

    def end():
        step(0)
        if last_move(soak) != moved:  # after an MDM outage, cluster time has followed the wrong clocks
            soak.ashlar("clock", "accept")
        soak.wait("the skew to clear", lambda: not soak.reasons("CLOCK"), "state")
    soak.begin("clock", end, steps=(10, 40))
    step(offset_s)


@action(0.3, when=lambda soak: len(soak.state["secured"]) < MAX_SECURED)
def secure_snapshot(soak):
    name = soak.model.new_name("secure")
    soak.ashlar("snapshot", "create", name, "--volume", VAULT, "--secure-for", "30d",
                refusals={"full": "% full"})
    soak.model.private.add(name)
    soak.state["secured"].append(name)


@action(2)
@check
def secure_snapshots_hold(soak):
    for name in soak.state["secured"]:
        soak.must_refuse("is secure", "snapshot", "delete", name, "--force", "--purge")
