# SPDX-License-Identifier: MIT
"""A volume keeps a deep queue of verified I/O in flight during other actions and faults. The fault is "greedy"."""
from engine import Soak, Violation, action, cleanup
from lib.load import Load
from lib.saturation import fill

VOLUME = "greedy"


@action(1, when=lambda soak: not {"greedy", "full"} & soak.faults.keys(), fault=True)
def saturate(soak: Soak) -> None:
    """The volume is allocated first, so that a full pool refuses none of its writes."""
    if VOLUME not in soak.model.private:
        soak.model.private.add(VOLUME)
        soak.ashlar("volume", "create", VOLUME, "--size", "16MiB")
        soak.ashlar("volume", "map", VOLUME, "sdc1")
    fill(soak.cluster, VOLUME)
    size, depth = soak.rng.choice((("4k", "512"), ("4k", "2048"), ("64k", "128")))
    soak.log(f"  {size} at QD {depth}")
    load = Load(soak.cluster, VOLUME, soak.steps, bs=size, qd=depth)

    def end() -> None:
        try:
            for _ in range(3):  # end() requires some hundred I/Os
                load.progress("the greedy load")
            soak.log(f"  longest I/O: {load.end()['max_ms']:.0f} ms")
        except AssertionError as error:
            raise Violation("data", f"greedy load: {error}") from None
    soak.begin("greedy", end, steps=(3, 12))


@cleanup
def delete_greedy_volume(soak: Soak) -> None:
    if VOLUME in soak.model.private:
        soak.ashlar("volume", "delete", VOLUME, "--force", "--purge")
        soak.model.private.remove(VOLUME)
