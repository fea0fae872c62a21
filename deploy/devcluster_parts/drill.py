# SPDX-License-Identifier: MIT
"""What `ashlar drill` needs to know about a dev cluster: the commands that break its parts and mend them."""
import os
import shlex

DEVCLUSTER = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "devcluster")


def path(cluster):
    return os.path.join(cluster.dir, "drill.conf")


def write(cluster):
    pairs = {"sds": ("kill --host", "start"), "sds-stuck": ("pause", "resume"), "mdm": ("kill", "start")}
    if cluster.data["netns"]:
        pairs["network"] = ("isolate", "rejoin")
    breakable = [name for name, n in cluster.nodes.items() if n.get("disks")]
    if breakable:
        pairs["device"] = ("disk pull", "disk insert")
    with open(path(cluster), "w", encoding="utf-8") as f:
        f.write("# Stop and start commands of `ashlar drill` for this dev cluster.\n")
        for kind, verbs in pairs.items():
            for what, verb in zip(("stop", "start"), verbs):
                f.write(f"{kind}-{what} = {shlex.quote(DEVCLUSTER)} {verb.split()[0]} --dir {shlex.quote(cluster.dir)} "
                        f"{' '.join([*verb.split()[1:], '{path}' if kind == 'device' else '{name}'])}\n")
        if "network" not in pairs:
            f.write("network-hint = start the cluster with `devcluster up --netns`\n")
        if not breakable:
            f.write("device-hint = start the cluster with `devcluster up --breakable NAME`\n")
        f.writelines(f"device-sds = {name}\n" for name in breakable)
