# SPDX-License-Identifier: MIT
"""Enforces one-way dependencies between the subfolders of each core and of common/io."""
import re

# Core -> its subfolders, lowest first. Files directly in the core are above all of them.
LAYERS = {
    "mdm/core/": ["placement", "state", "apply", "leader", "access", "control", "request"],
    "sds/core/": ["store", "cache", "base", "net", "device", "pg", "shard", "op", "repair", "seal", "control"],
    "common/io/": ["host", "control", "reactor", "disk", "transport", "tcp", "rdma"],
}
# Every layer may include this header for its types. Calls are checked separately.
PUBLIC = {"mdm/core/mdm.h", "mdm/core/command.h"}
# Lookups in a dispatch table that the top level fills. Every layer may call them.
DISPATCH = {"mdm_command_of"}
DEFINITION = re.compile(r"^(?!static|typedef|extern)\w[\w *]*?\b(\w+)(?:\([^;{]*\)\n\{|(?:\[\w*\])? =)", re.M)
STATIC = re.compile(r"^static [\w *]*?\b(\w+)[(\[]", re.M)
NAME = re.compile(r"(?<![\w.])(?<!->)(?<!struct )(?<!\(\*)[A-Za-z_]\w*")


def folder(core, path):
    name, slash, _ = path.removeprefix(core).partition("/")
    return name if slash else ""


def check_core(core, texts, strip_c):
    order = LAYERS[core] + [""]
    rank = {path: order.index(folder(core, path)) for path in texts if folder(core, path) in order}
    for path in texts.keys() - rank.keys():
        yield path, "is in no layer of tests/tidy/layers.py"
    code = {path: strip_c(texts[path]) for path in rank}
    defined = {name: path for path in rank for name in DEFINITION.findall(code[path])}
    for path in rank:
        for header in re.findall(r'^#\s*include "(.+)"', texts[path], re.M):
            if header not in PUBLIC and rank.get(header, 0) > rank[path]:
                yield path, f"includes {header} from a higher layer"
        for name in sorted(set(NAME.findall(code[path])) - set(STATIC.findall(code[path])) - DISPATCH):
            if name in defined and rank[defined[name]] > rank[path]:
                yield path, f"uses {name} from a higher layer ({defined[name]})"


def check(files, read, strip_c):
    """Yields (path, message) for every include of, or reference to, a higher layer."""
    for core in LAYERS:
        texts = {path: read(path) for path in files if path.startswith(core) and path.endswith((".c", ".h"))}
        yield from check_core(core, texts, strip_c)
