# SPDX-License-Identifier: MIT
"""Keeps the MDM's storage core apart from its features; see "Modules" in CONTRIBUTING.md."""
import re

import layers

MDM = "mdm/core/"
# Subfolders that belong to the storage core: a decision about a device or a PG depends on them.
STORAGE = {"ledger", "migration", "sealing", "snapshots"}
# This layer authorizes the requests of every feature.
UNRESTRICTED = MDM + "access/"
HOOKS = "/hooks.h"
PROTOTYPE = re.compile(r"^(?!static|typedef)\w[^;{}(]*?\b(\w+)\([^;{}]*\);", re.M)


def feature_of(path):
    """The feature that has the file, or None."""
    parts = path.removeprefix(MDM).split("/")
    return parts[1] if path.startswith(MDM) and len(parts) > 2 and parts[1] not in STORAGE else None


def is_storage_core(path):
    """The top level is not: it has the tables of commands and controllers."""
    return "/" in path.removeprefix(MDM) and not feature_of(path) and not path.startswith(UNRESTRICTED)


def check(files, read, strip_c):
    """Yields (path, message) for each use of a feature that bypasses the hooks, and for each unused hook."""
    texts = {path: read(path) for path in files if path.startswith(MDM) and path.endswith((".c", ".h"))}
    code = {path: strip_c(text) for path, text in texts.items()}
    defined = {name: path for path in code if feature_of(path) for name in layers.DEFINITION.findall(code[path])}
    hooks = {name: path for path in code if path.endswith(HOOKS) for name in PROTOTYPE.findall(code[path])}
    used = set()
    for path in filter(is_storage_core, code):
        for header in re.findall(r'^#\s*include "(.+)"', texts[path], re.M):
            if feature_of(header):
                yield path, f"the storage core must not include {header}: use the layer's hooks.h"
        names = set(layers.NAME.findall(PROTOTYPE.sub("", code[path]))) - set(layers.STATIC.findall(code[path]))
        used |= names
        for name in sorted(names & defined.keys() - hooks.keys()):
            yield path, f"uses {name} of the feature {feature_of(defined[name])}, which is in no hooks.h"
    for name in sorted(hooks.keys() - used):
        yield hooks[name], f"the storage core does not use {name}: declare it in its feature's header"
