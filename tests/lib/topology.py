# SPDX-License-Identifier: MIT
"""Removes an SDS from a dev cluster and adds it again while its daemon runs."""
from lib.wait import wait_until


def log(c, name):
    with open(c.data()["nodes"][name]["log"], encoding="utf-8") as f:
        return f.read()


def facts(c, name):
    sds = next(s for s in c.ashlar("sds", "list")["sds"] if s["name"] == name)
    return sds["address"], next(d["path"] for d in c.ashlar("device", "list")["devices"] if d["sds"] == name)


def remove(c, name):
    c.ashlar("sds", "remove", "--sds", name, "--force")
    wait_until("the server to let go of its disk", 30, lambda: "event=device_closing" in log(c, name))


def add(c, name, at, domain, pool, *more):
    c.ashlar("sds", "add", "--name", name, "--protection-domain", domain, "--address", at[0], *more)
    if pool:
        c.ashlar("device", "add", "--sds", name, "--pool", pool, "--path", at[1])
