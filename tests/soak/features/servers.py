# SPDX-License-Identifier: MIT
"""Holds, removals, replacements of devices and servers, and rolling restarts, while other actions go on."""
import json
import os
import pathlib
import queue
import re
import shutil
import threading
from collections.abc import Callable

from engine import Refused, Soak, action, check, watch
from features import caches
from features.daemons import kill_leader, leader, wait_mdms_returned, wait_sds_returned
from features.targets import all_up
from lib.agents import StandIn
from lib.machines import NEW_ADDRESS, give_token, new_disk

# Earlier actions may have left that.
NEEDED = "damaged|is needed|may hold needed shards|no other target node|only (current|in-sync) replica"
DAEMONS = ("sds", "mdm", "sdt")
WITH_MDM = ["host1", "host2", "host3"]


def newest(soak: Soak) -> dict:
    """A server's maintenance may end while a replacement runs."""
    return [each for each in soak.query("operation", "list")["operations"] if "maintenance" not in each["kind"]][-1]


def is_calm(soak: Soak) -> bool:
    return soak.faults.keys() <= {"clock", "path"} and bool(soak.model.volumes)


def begin_outage(soak: Soak, finish: Callable[[], None], steps: tuple[int, int], reported: tuple[str, ...]) -> None:
    """A whole server is the faults "sds", "mdm" and "sdt" at once. The end of one restores all its daemons."""
    pending = [finish]

    def end() -> None:
        if pending:
            for name in DAEMONS:
                soak.faults[name].reported = ()
            pending.pop()()
            wait_mdms_returned(soak)
            wait_sds_returned(soak)
            soak.wait("every target node to be up", lambda: all_up(soak))
    for name in DAEMONS:
        soak.begin(name, end, steps, reported)


@action(0.5, when=is_calm, fault=True)
def reboot_held_server(soak: Soak) -> None:
    """As scripts for earlier releases do."""
    soak.wait_in_sync()
    held, other = soak.rng.sample(WITH_MDM, 2)
    nodes = {node["kind"]: name for name, node in soak.cluster.data()["nodes"].items()
             if node["machine"] == held and node["kind"] in DAEMONS}
    soak.log(f"  ashlar server can-stop {held} --hold 1h")
    done = soak.attempt("server", "can-stop", held, "--hold", "1h")
    if done.returncode == 1 and re.search(NEEDED, done.stderr):
        raise Refused(done.stderr.strip())
    soak.result(done)
    soak.must_refuse("cannot stop", "server", "can-stop", other)

    def finish() -> None:
        soak.start(*nodes.values())
        soak.wait("the SDS to return", lambda: soak.query("sds", "show", nodes["sds"])["state"] != "down")
        soak.ashlar("sds", "exit-maintenance", nodes["sds"])
        soak.ashlar("server", "release", held)
    soak.ashlar("sds", "enter-maintenance", nodes["sds"], "--wait")
    soak.down |= set(nodes.values())
    soak.cluster.control("stop", *reversed(nodes.values()))
    begin_outage(soak, finish, (8, 30), ("SDS_MAINTENANCE",))


@action(0.5, when=is_calm, fault=True)
def reboot_server_in_maintenance(soak: Soak) -> None:
    """Follows the manual."""
    soak.wait_in_sync()
    server, other = soak.rng.sample(WITH_MDM, 2)
    nodes = [name for name, node in soak.cluster.data()["nodes"].items()
             if node["machine"] == server and node["kind"] in DAEMONS]
    soak.log(f"  ashlar server enter-maintenance {server}")
    done = soak.attempt("server", "enter-maintenance", server)
    if done.returncode == 1 and re.search(f"{NEEDED}|already ending the maintenance", done.stderr):
        raise Refused(done.stderr.strip())
    soak.result(done)
    soak.must_refuse("cannot stop|already ending the maintenance", "server", "enter-maintenance", other)

    def finish() -> None:
        soak.start(*nodes)
        soak.ashlar("server", "exit-maintenance", server, "--no-wait")
        soak.wait("the hold to end", lambda: not soak.query("server", "show", server)["held"])
    soak.down |= set(nodes)
    soak.cluster.control("stop", *reversed(nodes))
    begin_outage(soak, finish, (8, 30), ("SDS_MAINTENANCE", "SERVER_HELD"))


@watch
def obey_agents(soak: Soak) -> None:
    """Restarts daemons between two actions, which need the gateway and do not expect another thread."""
    orders = soak.state.get("restart orders")
    while orders and not orders.empty():
        name, done = orders.get()
        soak.log(f"  the agent restarts {name}")
        soak.cluster.control("stop", name)
        soak.start(name)
        done.set()


@action(0.4, when=is_calm, fault=True)
def restart_servers(soak: Soak) -> None:
    soak.wait_in_sync()
    soak.wait_equal("the rotation", lambda: soak.query("security", "status")["pending"] or None, None, "hang")
    soak.wait("every target node to be up", lambda: all_up(soak))
    orders = soak.state["restart orders"] = queue.SimpleQueue[tuple[str, threading.Event]]()

    def restart(name: str) -> None:
        orders.put((name, done := threading.Event()))
        done.wait()
    # host1 also has the gateway, whose logins the other actions keep.
    agents = [StandIn(soak.cluster, name, restart) for name in ("host2", "host3")]
    soak.state["backup is usable"] = False

    def has_stopped() -> bool:
        obey_agents(soak)
        return newest(soak)["state"] != "running"

    def finish() -> None:
        soak.end("full")
        soak.wait("the restart", has_stopped, extra_s=soak.hang_s)
        shown = newest(soak)
        if shown["state"] == "paused" and re.search(NEEDED, shown["reason"]):
            soak.notes.add(f"step {soak.steps}: the restart paused: {shown['reason']}")
            soak.ashlar("operation", "cancel", shown["id"])
        else:
            soak.expect(shown["state"] == "succeeded" and all(set(each.restarts.values()) == {1} for each in agents),
                        "state", f"not every daemon was restarted once: {shown}")
        for agent in agents:
            agent.close()
        soak.state["backup is usable"] = False
    soak.ashlar("server", "restart", "--all", "--settle", "1")
    begin_outage(soak, finish, (20, 50), ())


def exchange_machine(soak: Soak, name: str) -> tuple[str, str]:
    """The daemon `name` becomes that of a new server, in the same directory. Returns both servers."""
    plan = soak.cluster.data()
    node, old = plan["nodes"][name], plan["nodes"][name]["machine"]
    node["machine"], node["ip"] = ("host5", NEW_ADDRESS) if old == "host4" else ("host4", "127.0.0.1")
    pathlib.Path(soak.cluster.dir, "cluster.json").write_text(json.dumps(plan))
    shutil.rmtree(state := f"{node['dir']}/state")
    os.mkdir(state)
    give_token(soak.cluster, "sds", name)
    soak.start(name)
    soak.wait("the new server", lambda: node["machine"] in str(soak.query("server", "list")))
    return old, node["machine"]


@action(0.4, when=is_calm, fault=True)
def replace_dead_server(soak: Soak) -> None:
    """The one without an MDM. Its successor gets the name and the paths by which other actions know it."""
    soak.wait_in_sync()
    caches.caches_settle(soak)
    device, = soak.query("device", "list", "--sds", "sds4")["devices"]
    cache, moved = caches.listed(soak).get("sds4"), soak.rng.random() < 0.5
    if soak.attempt("server", "can-stop", soak.cluster.data()["nodes"]["sds4"]["machine"]).returncode:
        moved = True  # the disk may have the only undamaged replica of a block
    soak.cluster.control("kill", "sds4")
    soak.cluster.wait_down("sds4")
    soak.ashlar("sds", "rename", "sds4", "retired")
    for path in [] if moved else [device["path"], *([cache["path"]] if cache else [])]:
        new_disk(soak.cluster, path, os.path.getsize(path))
    old, new = exchange_machine(soak, "sds4")
    how = "--moved" if moved else "--new"
    options = [f"{how}-disk", f"{device['name']}={device['path']}"]
    if cache and cache["state"] == "active":
        options += [f"{how}-cache", f"{cache['id']}={cache['path']}"]
    soak.state["backup is usable"] = False
    soak.ashlar("server", "replace", old, "--with", new, *options)
    if soak.rng.random() < 0.5:
        kill_leader(soak)
    soak.wait("the old SDS to go", lambda: newest(soak)["state"] != "running"
              or "retired" not in str(soak.query("sds", "list")))

    def end() -> None:
        soak.end("mdm", "full")
        wait_replaced(soak)
        soak.state["backup is usable"] = False
    soak.begin("sds", end)


@action(0.3, when=lambda soak: not soak.faults, fault=True)
def remove_server(soak: Soak) -> None:
    """The one without an MDM. A new server then takes the names and paths by which other actions know it."""
    soak.wait_in_sync()
    caches.caches_settle(soak)
    node = soak.cluster.data()["nodes"]["sds4"]
    device, = soak.query("device", "list", "--sds", "sds4")["devices"]
    soak.log(f"  ashlar server remove {node['machine']}")
    done = soak.attempt("server", "remove", node["machine"])
    if done.returncode == 1 and re.search(f"{NEEDED}|cannot be removed|shards", done.stderr):
        raise Refused(done.stderr.strip())
    soak.result(done)
    soak.state["backup is usable"] = False
    if soak.rng.random() < 0.5:  # with no other action meanwhile, since those expect sds4
        name = leader(soak)
        soak.log(f"  SIGKILL to {name}")
        soak.cluster.control("kill", name)
        soak.start(name)
        wait_mdms_returned(soak)
    for volume in soak.model.select(mapped=True):
        volume.disk.verify()
    wait_replaced(soak)
    soak.expect("sds4" not in str(soak.query("sds", "list")), "state", "the SDS outlasts its server")
    soak.cluster.control("kill", "sds4")
    new_disk(soak.cluster, device["path"], os.path.getsize(device["path"]))
    exchange_machine(soak, "sds4")
    node = soak.cluster.data()["nodes"]["sds4"]
    soak.ashlar("sds", "add", "sds4", "--protection-domain", "pd1", "--fault-set", node["fault_set"],
                "--address", f"{node['ip']}:{node['port']}")
    soak.ashlar("device", "add", "--sds", "sds4", "--pool", "pool1", "--path", device["path"])


def replace(soak: Soak, name: str, path: str) -> None:
    soak.ashlar("device", "replace", name, "--path", path, "--force")


def wait_replaced(soak: Soak) -> None:
    soak.wait("the replacement", lambda: newest(soak)["state"] != "running")
    soak.expect(newest(soak)["state"] == "succeeded", "state", f"the replacement has not succeeded: {newest(soak)}")


@action(0.4, when=lambda soak: not soak.faults, fault=True)
def replace_disk(soak: Soak) -> None:
    """And back, because other actions know the disks by their paths."""
    soak.wait_in_sync()
    old = soak.rng.choice(soak.query("device", "list")["devices"])
    spare = new_disk(soak.cluster, f"{old['sds']}/spare.img", os.path.getsize(old["path"]))

    def end() -> None:
        soak.end("sds", "mdm", "full")
        wait_replaced(soak)
        soak.wait_in_sync()
        replace(soak, f"id:{newest(soak)['new_device_id']}", old["path"])
        wait_replaced(soak)
        os.unlink(spare)
    replace(soak, old["name"], spare)
    soak.begin("drain", end)


@check
def no_server_is_held_or_down(soak: Soak) -> None:
    def odd() -> list[str]:
        return [each["name"] for each in soak.query("server", "list")["servers"]
                if each["held"] or each["state"] != "up"]
    soak.wait_equal("servers that are held or not up", odd, [], "state")
