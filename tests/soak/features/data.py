# SPDX-License-Identifier: MIT
"""Verified I/O: on the model's volumes, and continuously on one more, so that every fault meets I/O in flight."""
import disk
from engine import Violation, action, check, cleanup
from lib.load import Load

BACKGROUND = "background"


@action(20, when=disk.writable_disks)
def change(soak):
    target = soak.rng.choice(disk.writable_disks(soak))
    target.submit_random()
    target.drain()
    if soak.rng.random() < 0.3:
        target.flush()


@action(8, when=lambda soak: soak.model.volumes)
def verify(soak):
    disk.verify(soak, soak.rng.choice(soak.model.volumes))


@action(1, when=disk.writable_disks, fault=True)
def kill_client(soak):
    target = soak.rng.choice(disk.writable_disks(soak))
    target.submit_random()
    target.handle.poll(0)
    target.disconnect(kill=True)
    target.connect()
    target.resolve()


@check
def verify_all(soak):
    for volume in soak.model.volumes:
        disk.verify(soak, volume)


def limit_background_load(soak, iops):
    soak.ashlar("mapping", "set", BACKGROUND, "sdc1", "--iops-limit", iops)


@action(50, when=lambda soak: BACKGROUND not in soak.state and not soak.faults)
def start_background_load(soak):
    """The volume is allocated first, so that a full pool refuses none of its writes."""
    if BACKGROUND not in soak.model.private:
        soak.model.private.add(BACKGROUND)
        soak.ashlar("volume", "create", BACKGROUND, "--size", "32MiB")
        soak.ashlar("volume", "map", BACKGROUND, "sdc1")
    done = soak.cluster.run("--volume", BACKGROUND, "--fill", "--bs", "1m", "--runtime", "1", program="ashlar-load")
    soak.expect(done.returncode == 0, "refusal", done.stderr)
    limit_background_load(soak, 300)
    soak.state[BACKGROUND] = Load(soak.cluster, BACKGROUND, soak.steps, qd="4")


@check
def end_background_load(soak):
    """Also reads back every acknowledged write."""
    if load := soak.state.pop(BACKGROUND, None):
        limit_background_load(soak, 0)
        try:
            for _ in range(3):  # end() requires some hundred I/Os
                load.progress("the background load")
            soak.log(f"  longest I/O: {load.end()['max_ms']:.0f} ms")
        except AssertionError as error:
            raise Violation("data", f"background load: {error}") from None


@cleanup
def delete_background_volume(soak):
    if BACKGROUND in soak.model.private:
        soak.ashlar("volume", "delete", BACKGROUND, "--force", "--purge")
        soak.model.private.remove(BACKGROUND)
