# SPDX-License-Identifier: MIT
"""Turns sealing on and off and changes the code. Chunks are then sealed a second after their last write."""
from engine import Soak, action, check
from lib.sealing import AT_RISK, OFF, PARTS

CODES = ("off", "1+1", "2+1", "2+1")


def status(soak: Soak) -> dict:
    return soak.query("pool", "show", "pool1")


def is_on(soak: Soak) -> bool:
    return "sealing" in soak.state


def wait_settled(soak: Soak) -> None:
    def pending() -> dict:
        return {key: count for key, count in status(soak).items() if key in AT_RISK and count}
    soak.ashlar("wait", "rebalanced")
    soak.wait_equal("sealed chunks that lack their protection", pending, {}, "state")


def use_copies(soak: Soak) -> None:
    """A pool at two sites cannot have the code 2+1."""
    if status(soak)["sealing"] == "on":
        soak.ashlar("pool", "set", "pool1", "--erasure-code", "off", "--compression", "zstd", "--force")


@action(2, when=lambda soak: not {"drain", "full", "sds"} & soak.faults.keys())
def configure(soak: Soak) -> None:
    code = soak.rng.choice(CODES)
    compression = "zstd" if code == "off" else soak.rng.choice(("zstd", "zstd", "off"))
    soak.ashlar("pool", "set", "pool1", "--erasure-code", code, "--compression", compression, "--seal-after", "1s",
                "--compression-level", soak.rng.randint(1, 9), "--force")
    soak.state["sealing"] = True


@action(0.2, when=lambda soak: is_on(soak) and not {"drain", "full"} & soak.faults.keys())
def turn_off(soak: Soak) -> None:
    soak.ashlar("pool", "set", "pool1", *OFF)
    del soak.state["sealing"]


@action(2, when=lambda soak: is_on(soak) and soak.model.volumes and "pool2" not in soak.state)
def set_volume(soak: Soak) -> None:
    name = soak.rng.choice(soak.model.volumes).name
    soak.ashlar("volume", "set", name, "--seal", soak.rng.choice(("on", "on", "off")),
                refusals={"full": "mirror", "drain": "mirror"})


@action(0.5)
def set_windows(soak: Soak) -> None:
    """One of the two halves of the day is closed."""
    scrub, seal = (soak.rng.choice(("none", "none", "00:00-12:00", "12:00-24:00")) for _ in range(2))
    soak.ashlar("pool", "set", "pool1", "--scrub-window", scrub, "--seal-window", seal)


@action(1)
def estimate(soak: Soak) -> None:
    said = soak.ashlar("pool", "estimate", "pool1", "--erasure-code", soak.rng.choice(CODES), "--compression",
                       soak.rng.choice(("zstd", "off")), "--compression-level", soak.rng.randint(1, 9))
    soak.expect(said["predicted_bytes"] == said["shard_bytes"] + said["mirrored_bytes"] and
                said["exempt_bytes"] <= said["mirrored_bytes"], "state", f"the estimate contradicts itself: {said}")


@check
def the_used_space_is_divided(soak: Soak) -> None:
    def remainder() -> int | None:
        pool = status(soak)
        return None if pool["data_bytes"] is None else pool["used_bytes"] - sum(pool[part] for part in PARTS)
    soak.wait_equal("the used space beyond its parts", remainder, 0, "state")


@check
def chunks_are_protected(soak: Soak) -> None:
    if status(soak)["sealing"] == "on":  # a restore of the MDMs may have changed the setting
        wait_settled(soak)
        if chunks := status(soak)["sealed_chunks"]:
            soak.notes.add(f"step {soak.steps}: {chunks} chunks are sealed")
    else:
        soak.wait_equal("the state of sealing", lambda: status(soak)["sealing"], "off", "state")
