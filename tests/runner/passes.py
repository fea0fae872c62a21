# SPDX-License-Identifier: MIT
"""Stores the units that have passed, each with the digest of its inputs, for --resume."""
import dataclasses
import json
import pathlib

from results import Results, Unit

Passes = dict[str, dict[str, Unit]]  # of one stage: by step, then by name


def load(path: pathlib.Path) -> Passes:
    try:
        return {step: {name: Unit(Results(**unit["results"]), unit["reads"], unit["inputs"])
                       for name, unit in units.items()} for step, units in json.loads(path.read_text()).items()}
    except (OSError, ValueError, KeyError):
        return {}


def store(path: pathlib.Path, passes: Passes) -> None:
    path.write_text(json.dumps(passes, default=dataclasses.asdict))
