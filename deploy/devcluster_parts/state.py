# SPDX-License-Identifier: MIT
"""What a running dev cluster is made of, kept in <dir>/cluster.json."""
import contextlib
import fcntl
import json
import os
import shlex
import uuid


class Refused(Exception):
    """Something the user can change; the message says what."""


def parse_size(text):
    """'2GiB', '512M', '1073741824' -> bytes. Binary units only."""
    units = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}
    t = text.strip().upper().removesuffix("B").removesuffix("I")
    unit = t[-1] if t and t[-1] in "KMGT" else ""
    number = t.removesuffix(unit) if unit else t
    if not number.strip().replace(".", "", 1).isdecimal() or float(number) == 0:
        raise Refused(f"size '{text}': expected a number with KiB, MiB, GiB or TiB, like 2GiB")
    return int(float(number) * units[unit])


def disk_plan(path):
    """What is kept of a disk that can be broken (disks.py) and appears at @path."""
    stem = path.removesuffix(".img")
    return {"path": path, "data": stem + ".data", "fuse": stem + ".fuse", "errors": stem + ".errors", "rate": stem + ".rate",
            "dir": os.path.dirname(path), "log": stem + ".log", "pid": 0}


class Cluster:
    """The plan (names, addresses, files) and the processes that run it."""

    def __init__(self, directory):
        self.dir = os.path.abspath(directory)
        self.file = os.path.join(self.dir, "cluster.json")
        self.data = {}

    def exists(self):
        return os.path.exists(self.file)

    def load(self, relocated_too=False):
        if not self.exists():
            raise Refused(f"no dev cluster in {self.dir}; start one with: deploy/devcluster up --dir {self.dir}")
        with open(self.file, encoding="utf-8") as f:
            self.data = json.load(f)
        if not relocated_too and self.origin():
            raise Refused(f"the cluster in {self.dir} was moved or copied from {self.origin()}, and works only there; "
                          f"move it back, or remove it with: deploy/devcluster down --dir {shlex.quote(self.dir)}")
        return self

    def origin(self) -> "str | None":
        """The directory that the plan's paths refer to, if it is not this one."""
        planned = self.data.get("dir", self.dir)
        return None if os.path.exists(planned) and os.path.samefile(planned, self.dir) else planned

    @contextlib.contextmanager
    def changing(self):
        """As load(), for a change that will be saved. Two commands at once take turns: else the one that saves last would
        forget the processes of the other, and nothing could end them."""
        self.load()
        fd = os.open(self.dir, os.O_RDONLY | os.O_DIRECTORY)  # not inherited by the daemons
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            yield self.load()
        finally:
            os.close(fd)

    def save(self):
        tmp = self.file + ".new"
        with open(tmp, "w", encoding="utf-8") as f:
            json.dump(self.data, f, indent=1)
            f.flush()
            os.fsync(f.fileno())
        os.replace(tmp, self.file)

    @property
    def nodes(self):
        return self.data["nodes"]

    def node(self, name):
        if name not in self.nodes:
            raise Refused(f"no daemon '{name}' in this cluster; there are: {', '.join(self.nodes)}")
        return self.nodes[name]

    def mdm_list(self):
        return ",".join(f"{ip}:{n['port']}" for n in self.nodes.values() if n["kind"] == "mdm"
                        for ip in [n["ip"], *n.get("extra_ips", [])])

    def spread(self) -> None:
        """Puts the Nth daemon of each kind on the server hostN."""
        counts: dict[str, int] = {}
        for node in self.nodes.values():
            counts[node["kind"]] = counts.get(node["kind"], 0) + 1
            node["machine"] = f"host{counts[node['kind']]}"

    def plan(self, args, base_port, addresses):
        """addresses: name -> ip (all 127.0.0.1 on loopback)."""
        nodes = {}
        managers = {1: 1, 3: 2, 5: 3}[args.mdm]
        for i in range(args.mdm):
            tb = i >= managers
            name = f"tb{i - managers + 1}" if tb else f"mdm{i + 1}"
            nodes[name] = {"kind": "mdm", "tie_breaker": tb, "port": base_port + 11 + i,
                           "raft_port": base_port + 2411 + i, "ip": addresses(name)}
        for i in range(args.sds):
            name = f"sds{i + 1}"
            nodes[name] = {"kind": "sds", "port": base_port + 472 + i * (args.reactors or 1), "ip": addresses(name),
                           "fault_set": f"fs{i % args.fault_sets + 1}",
                           "devices": [os.path.join(self.dir, name, f"dev{d + 1}.img")
                                       for d in range(args.devices)]}
            breakable = name in args.breakable or "all" in args.breakable
            nodes[name]["disks"] = [disk_plan(p) for p in nodes[name]["devices"]] if breakable else []
        unknown = [n for n in args.breakable if n != "all" and n not in nodes]
        if unknown:
            raise Refused(f"--breakable {unknown[0]}: no such server; there are sds1 to sds{args.sds}")
        if args.sites:
            for name, site in (("mdm1", "east"), ("mdm2", "west"), ("tb1", "north")):
                nodes[name]["site"] = site
            for i in range(args.sds):
                nodes[f"sds{i + 1}"]["site"] = ("east", "west")[i % args.fault_sets % 2]
        for name, node in nodes.items():
            node["dir"] = os.path.join(self.dir, name)
            node["log"] = os.path.join(self.dir, name, "log")
            node["pid"] = 0
        self.data = {"dir": self.dir, "nodes": nodes, "base_port": base_port, "netns": bool(args.netns),
                     "device_bytes": parse_size(args.device_size), "fault_sets": args.fault_sets,
                     "pgs": args.pgs, "spare": args.spare, "replicas": args.replicas,
                     "sdc_guid": str(uuid.uuid4()), "bin": args.bin}
