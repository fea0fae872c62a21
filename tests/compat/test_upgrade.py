# SPDX-License-Identifier: MIT
"""Rolling upgrade from 0.1.0 under verified load."""
import itertools
import json
import os
import re
import shutil
import tempfile

import pytest
from mixed import NEW, TOP, goes_on, json_paths, run, wait_until

OBJECTS = ("protection-domain", "fault-set", "sds", "device", "pool", "volume", "sdc", "mapping", "mdm")
# Fields that only an operator's command changes.
STABLE = ("id", "name", "uuid", "guid", "size_bytes", "thin", "pool", "sds", "sdc", "volume", "fault_set", "path",
          "protection_domain", "pg_count", "read_only", "shared", "iops_limit", "role", "raft_address", "address")
serial = itertools.count()


def rows(c, kind, build=None):
    return next(iter(c.ashlar(kind, "list", build=build).values()))


def inventory(c, build=None):
    return {(kind, json.dumps({key: row.get(key) for key in STABLE}))
            for kind in OBJECTS for row in rows(c, kind, build)}


class Upgrade:
    """A cluster that the release has filled, with old and new clients running against it."""

    def __init__(self, c):
        self.c, self.committed, self.letter = c, set(), "-"
        c.up(mdms=3, sdss=3)
        for name in ("cold", "old", "new", "nbd", "abi"):
            c.volume(name)
        run(*self.load(c.old, "cold"), "--rw", "write", "--bs", "64k", "--fill", "--runtime", 1,
            "--ack-log", c.dir / "cold.acks", env=c.env)
        for name in ("old", "new", "nbd"):
            c.ashlar("mapping", "set", "--volume", name, "--sdc", "sdc1", "--iops-limit", "150")
        run("cc", "-I", c.release, TOP / "tests/compat/abi_client.c", "-L", c.release / "build/sdc/lib", "-lashlar",
            "-o", c.dir / "abi_client")
        self.run_old_program(c.old)
        c.compact_log()
        self.commit()
        self.objects = inventory(c)
        self.loads = {name: c.spawn(name, *self.load(build, name), "--rw", "randrw", "--qd", 4, "--size", "4MiB",
                                    "--verify", "--runtime", 3600, "--ack-log", c.dir / f"{name}.acks", "--json")
                      for name, build in (("old", c.old), ("new", NEW))}
        path = c.dir / "nbd.sock"
        c.spawn("server", c.old / "ashlar", "nbd", "--volume", "nbd", "--socket", path, "--state-dir", c.dir)
        wait_until("the NBD server", 30, path.exists)
        self.loads["nbd"] = c.spawn("nbd", c.old / "ashlar-nbd-check", "--uri", f"nbd+unix:///nbd?socket={path}",
                                    "--seconds", 3600, "--size", "8MiB", "--qd", 2)
        wait_until("the clients to write", 30, lambda: all(v["allocated_bytes"] for v in rows(c, "volume")))

    def load(self, build, volume):
        return build / "ashlar-load", "--volume", volume, "--state-dir", self.c.dir

    def run_old_program(self, build):
        before, self.letter = self.letter, chr(ord(self.letter) + 1)
        run(self.c.dir / "abi_client", "abi", before, self.letter, cwd=self.c.dir,
            env={**self.c.env, "LD_LIBRARY_PATH": str(build.parent / "sdc" / "lib")})

    def commit(self):
        """With both CLIs. Every earlier command must still be there."""
        for build in (self.c.old, NEW):
            name = f"c{next(serial)}"
            self.c.ashlar("protection-domain", "create", "--name", name, build=build)
            self.committed.add(name)
        assert self.committed <= {row["name"] for row in rows(self.c, "protection-domain")}

    def check_mdms(self, leader):
        """The leader installs a snapshot on a follower, of the other release if there is one, and then dies."""
        c = self.c
        follower = min((m for m in c.mdms() if m != leader), key=lambda m: c.build[m] == c.build[leader])
        c.make_leader(leader)
        c.control("stop", follower)
        self.commit()
        c.compact_log()
        c.make_leader(leader)
        # The leader keeps its last three messages to a stopped member. Heartbeats must displace those with entries.
        goes_on(self.loads["old"], 1)
        index = c.snapshot_index(leader)
        c.start(follower)
        assert c.snapshot_index(follower) >= index
        # Only an installed snapshot, unlike one taken locally, replaces all earlier segments.
        assert all(first > index for first in c.raft_indexes(follower, r"(\d+)-\d+"))
        c.control("kill", leader)
        self.commit()
        assert self.objects <= inventory(c)
        c.start(leader)

    def update(self, name):
        """The first SDS crashes, so that the new build recovers the old one's journal."""
        self.c.control("kill" if name == "sds1" else "stop", name)
        self.c.start(name, NEW)
        self.commit()
        assert [name for name, proc in self.loads.items() if proc.poll() is not None] == []
        if self.c.old in self.c.build.values():
            wait_until("an outdated daemon to be named", 30, lambda: "outdated" in self.refusal())

    def refusal(self):
        """An SDS counts as offline until it has registered with a new leader."""
        p = self.c.attempt("system", "upgrade", build=NEW)
        assert p.returncode == 1, p.stderr
        return p.stderr

    def check_downgrade(self):
        """Until `system upgrade`, the release can read whatever the new daemons have written."""
        c = self.c
        c.make_leader("mdm1")
        c.ashlar("volume", "create", "--pool", "pool1", "--name", "late", "--size", "8MiB", build=NEW)
        c.ashlar("volume", "map", "--volume", "late", "--sdc", "sdc1", build=NEW)
        p = c.attempt("mdm", "add-address", "--name", "mdm1", "--address", "127.0.0.2", build=NEW)
        assert p.returncode == 1 and "ashlar system upgrade" in p.stderr, p.stderr
        c.restart("mdm2", c.old)
        c.make_leader("mdm2")
        self.commit()
        c.restart("mdm2", NEW)
        c.restart("sds3", c.old)
        c.restart("sds3", NEW)

    def enable_features(self):
        c = self.c
        assert c.ashlar("system", "show", build=NEW)["features"] == []
        wait_until("every daemon to report", 30, lambda: c.ashlar("system", "upgrade", "--dry-run", build=NEW)["ready"])
        report = c.ashlar("system", "upgrade", build=NEW)
        assert "multipath" in report["added"] and report["pending"] == []
        system = c.ashlar("system", "show", build=NEW)
        assert system["features"] == report["added"] and system["created_features"] == []
        c.ashlar("mdm", "add-address", "--name", "mdm1", "--address", "127.0.0.2", build=NEW)
        c.ashlar("sds-address", "add", "--sds", "sds1", "--address", "127.0.0.2", build=NEW)
        c.control("kill", "sds2")  # the old clients must follow maps with the new fields
        c.start("sds2")
        self.commit()

    def finish(self):
        c = self.c
        for name, proc in self.loads.items():
            assert proc.poll() is None, name
            proc.terminate()
        for name, proc in self.loads.items():
            code, out = proc.wait(120), (c.dir / f"{name}.out").read_text()
            ops, errors, wrong = (int(re.search(rf'{key}(?:=|": )(\d+)', out)[1])
                                  for key in ("ops", "errors", "mismatches"))
            print(f"{name} client: {ops} I/Os, {errors} errors, {wrong} mismatches")
            assert (code, errors, wrong) == (0, 0, 0) and ops > 100, out
        for name in ("cold", "old", "new"):
            c.ashlar("mapping", "set", "--volume", name, "--sdc", "sdc1", "--iops-limit", "0")
            run(*self.load(NEW, name), "--check", c.dir / f"{name}.acks", env=c.env)

    def check_interfaces(self):
        c = self.c
        self.run_old_program(NEW)
        self.run_old_program(c.old)
        assert self.objects <= inventory(c)
        for command in [(kind, "list") for kind in OBJECTS] + [("system", "show"), ("scrub", "list")]:
            assert json_paths(c.ashlar(*command)) <= json_paths(c.ashlar(*command, build=NEW)), command


def upgrade(cluster, order, mdm_checks_after):
    u = Upgrade(cluster)
    for name in order:
        u.update(name)
        if name in mdm_checks_after:
            u.check_mdms("mdm1")
            u.check_mdms("mdm2")
    u.check_downgrade()
    u.enable_features()
    u.check_interfaces()
    u.finish()


def test_rolling_upgrade(cluster):
    upgrade(cluster, ["sds1", "mdm2", "sds2", "tb1", "mdm1", "sds3"], mdm_checks_after=["sds2"])


@pytest.mark.full
@pytest.mark.parametrize("order", ["tb1 mdm2 mdm1 sds1 sds2 sds3", "sds1 mdm2 sds2 tb1 sds3 mdm1"],
                         ids=["mdms-first", "host-by-host"])
def test_every_mixed_stage(cluster, order):
    upgrade(cluster, order.split(), mdm_checks_after=order.split())


@pytest.mark.full
def test_old_daemons_are_refused_after_the_upgrade(cluster):
    c = cluster
    c.up(mdms=1, sdss=2)
    c.restart("mdm1", NEW)
    c.restart("sds1", NEW)
    c.control("kill", "sds2")
    assert 'SDS "sds2" is offline' in c.attempt("system", "upgrade", build=NEW).stderr
    c.ashlar("system", "upgrade", "--force", build=NEW)
    c.launch("sds2", c.old)
    wait_until("the old SDS to log why", 20, lambda: "too old for this cluster" in c.log("sds2"))
    c.restart("sds2", NEW)

    address, raft = (f"127.0.0.1:{c.nodes['mdm1'][key] + 1}" for key in ("port", "raft_port"))
    c.spawn("joiner", c.old / "ashlar-mdm", "--name", "mdm2", "--state-dir", c.dir / "joiner", "--run-dir", c.dir,
            "--listen", address, "--raft", raft)
    wait_until("the old MDM to start", 20, lambda: "event=started" in (c.dir / "joiner.log").read_text())
    p = c.attempt("mdm", "add", "--name", "mdm2", "--address", address, "--raft", raft)
    assert p.returncode == 1 and 'MDM "mdm2" is too old' in p.stderr, p.stderr

    c.control("stop", "mdm1")
    c.launch("mdm1", c.old)
    wait_until("the old MDM to log why", 20, lambda: "a newer version of ashlar-mdm made it" in c.log("mdm1"))
    c.restart("mdm1", NEW)
    c.wait_in_sync()


@pytest.mark.full
def test_old_module_and_agent(release):
    module = run("/usr/bin/python3", "-c", "from lib import kmod; print(kmod.module())", cwd=release / "tests/vm",
                 timeout=1800).strip()
    with tempfile.TemporaryDirectory(dir=TOP / "build") as copy:  # the guest may not see the cache directory
        for part in ("deploy", "build/bin"):
            shutil.copytree(release / part, f"{copy}/{part}")
        shutil.copy(next(release.glob("libraft/usr/lib/*/libraft.so.2")), copy)
        print(run(TOP / "tests/vm/run", "--timeout", 900, "--", "env", f"LD_LIBRARY_PATH={copy}", "/usr/bin/python3",
                  "-B", TOP / "tests/compat/in_guest.py", copy, shutil.copy(module, copy), timeout=1000))


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="a chroot needs root")
@pytest.mark.parametrize("part", ["user", "module"])
def test_builds_on_debian_13(part):
    run(TOP / "tests/compat/debian13", part, timeout=3600)
