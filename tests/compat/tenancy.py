# SPDX-License-Identifier: MIT
"""Tenants, service classes, a directory, backups and deduplicated volumes, as a release since 0.6.0 makes them."""
import pathlib
import subprocess

from mixed import NEW, MixedCluster

from lib import backups
from lib.access import PASSWORD
from lib.deduplication import BLOCK, altered
from lib.directory import BIND_PASSWORD, Slapd, group_dn
from lib.sealing import MIB, noise

LISTINGS = ("tenant", "class", "directory", "backup-target")


class Tenancy:
    """Needs a secure cluster with a replication daemon."""

    def __init__(self, c: MixedCluster) -> None:
        self.c, self.ldap = c, Slapd(c.dir / "slapd")
        c.clients.append(self.ldap.process)  # it ends with the cluster
        self.shop = c.dir / "shop.pem"
        self.contents = {"base": noise(4), "twin": altered(noise(4), 2)}
        self.create_tenant()
        self.create_directory()
        self.deduplicate()
        self.create_backup()

    def commands(self, text: str, **how: pathlib.Path) -> None:
        for line in text.strip().splitlines():
            self.c.ashlar(*line.split(), **how)

    def create_tenant(self) -> None:
        self.commands(f"""
            class create gold --iops-limit 900 --burst-iops 2000 --min-iops 100 --weight 4
            pool set pool1 --guarantee-iops 150
            tenant create shop
            tenant quota shop --pool pool1 --provisioned 8MiB
            security issue shop-script --role FrontendConfig --tenant shop --out {self.shop}
            volume create ledger --pool pool1 --size 1MiB --class gold
            volume map ledger sdc1""")
        self.commands("volume create orders --pool pool1 --size 6MiB", credentials=self.shop)

    def create_directory(self) -> None:
        self.ldap.add_group("staff")
        self.ldap.add_user("carol", "staff")
        self.ldap.add_user("mallory")
        self.c.ashlar("directory", "add", "corp", *self.ldap.options(), stdin=BIND_PASSWORD)
        self.c.ashlar("directory", "grant", "corp", "--group", group_dn("staff"), "--role", "Monitor")
        assert self.logs_in("carol", "carol.session", self.c.old)

    def logs_in(self, name: str, session: str, build: pathlib.Path) -> bool:
        fingerprint = self.c.ashlar("security", "status", build=build)["ca_fingerprint"]
        return not self.c.attempt("login", f"{name}@corp", "--ca-fingerprint", fingerprint, build=build, stdin=PASSWORD,
                                  credentials=self.c.dir / session).returncode

    def deduplicate(self) -> None:
        for name, data in self.contents.items():
            (self.c.dir / name).write_bytes(data)
            self.commands(f"volume import {name} {self.c.dir / name} --format raw --pool pool1")
        rows = self.c.ashlar("volume", "deduplicate", "twin", "--like", "base")["volumes"]
        assert {row["volume"]: row["state"] for row in rows}["twin"] == "deduplicated"

    def create_backup(self) -> None:
        backups.add_target(self.c)
        backups.add_policy(self.c, "twin")
        self.backups = {self.c.ashlar("backup", "run", "p")["backup"]: self.contents["twin"]}

    def exported(self, name: str, build: pathlib.Path) -> bytes:
        return subprocess.check_output([build / "ashlar", "volume", "export", name, "-"], env=self.c.env, timeout=120)

    def check_tenant(self) -> None:
        c, as_shop = self.c, {"build": NEW, "credentials": self.shop}
        assert [row["name"] for row in c.ashlar("volume", "list", **as_shop)["volumes"]] == ["orders"]
        assert "quota" in c.attempt("volume", "create", "more", "--pool", "pool1", "--size", "3MiB", **as_shop).stderr
        self.commands("volume create more --pool pool1 --size 2MiB", **as_shop)

    def check_class(self) -> None:
        mapping = self.c.ashlar("mapping", "show", "ledger", "sdc1", build=NEW)
        assert (mapping["iops_limit"], mapping["min_iops"]) == (900, 100)
        second = ("volume", "create", "second", "--pool", "pool1", "--size", "1MiB", "--class", "gold")
        assert "cannot guarantee" in self.c.attempt(*second, build=NEW).stderr

    def check_directory(self) -> None:
        assert self.logs_in("carol", "new.session", NEW) and not self.logs_in("mallory", "new.session", NEW)

    def check_deduplicated(self) -> None:
        """The twin still shares all but its own blocks, and a write to it leaves the base alone."""
        c = self.c
        ranges = c.ashlar("snapshot", "diff", "twin", "--from", "base", build=NEW)["ranges"]
        assert sum(each["bytes"] for each in ranges) == 4 * MIB // BLOCK * 2 // 100 * BLOCK
        c.ashlar("volume", "map", "twin", "sdc1", build=NEW)
        with c.opened("twin", NEW) as disk:
            disk.pwrite(b"x" * BLOCK, 0)
            disk.flush()
        self.contents["twin"] = b"x" * BLOCK + self.contents["twin"][BLOCK:]
        assert [name for name, data in self.contents.items() if self.exported(name, NEW) != data] == []

    def check_backups(self) -> None:
        """The new build continues the release's repository, and restores the backups of both."""
        self.backups[self.c.ashlar("backup", "run", "p", build=NEW)["backup"]] = self.contents["twin"]
        for number, (backup, data) in enumerate(self.backups.items()):
            self.commands(f"backup restore twin --backup {backup} --as restored{number}", build=NEW)
            assert self.exported(f"restored{number}", NEW) == data

    def check(self) -> None:
        self.check_tenant()
        self.check_class()
        self.check_directory()
        self.check_deduplicated()
        self.check_backups()
