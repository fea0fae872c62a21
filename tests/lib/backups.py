# SPDX-License-Identifier: MIT
"""Backup targets of dev clusters, with the real restic."""
import os
import pathlib
import re
import shutil
import subprocess

from lib.env import RESTIC_DIR, ROOT
from lib.namespace import host_network
from lib.wait import poll, wait_until

SMALL = ("--mdm", "1", "--sds", "2", "--pgs", "16", "--sdr", "1")
PASSWORD = "dummy pa$$word"
# An empty repository for that password, whose key takes no time to derive.
TEMPLATE = pathlib.Path(__file__).with_name("restic")


def fetch_restic():
    with host_network():
        subprocess.run([f"{ROOT}/deploy/packages/fetch-restic", RESTIC_DIR], check=True, timeout=600)


def secrets_file(c, name="t"):
    return pathlib.Path(c.env["ASHLAR_BACKUP_DIR"], f"{name}.env")


def allow(c, location, name="t", **settings):
    """Writes the file with which the daemon's host permits a repository."""
    fetch_restic()
    path = secrets_file(c, name)
    path.parent.mkdir(exist_ok=True)
    settings = {"RESTIC_REPOSITORY": location, "RESTIC_PASSWORD": PASSWORD} | settings
    path.write_text("".join(f"{key}='{value}'\n" for key, value in settings.items()))
    path.chmod(0o640)
    return path


def make_repository(c, name="t"):
    """Beside the cluster's directory, which it outlives."""
    repository = pathlib.Path(f"{c.dir}-repository-{name}")
    shutil.copytree(TEMPLATE, repository)
    allow(c, repository, name)
    return repository


def add_target(c, *options, name="t"):
    repository = make_repository(c, name)
    c.ashlar("backup-target", "create", name, "--repository", repository, *options)
    return repository


def add_policy(c, *volumes, keep=100):
    """The policy "p", which runs only on request."""
    c.ashlar("snapshot-policy", "create", "p", "--every", "1d", "--keep", 1, "--paused", "--backup-to", "t",
             "--backup-keep", keep)
    for volume in volumes:
        c.ashlar("snapshot-policy", "add-volume", "p", volume)


def back_up(c, *options):
    return c.ashlar("backup", "run", "p", *options, timeout=300)["backup"]


def listed(c, *options):
    return c.ashlar("backup", "list", *options)["backups"]


def wait_listed(c, backups):
    wait_until(f"only {backups} to remain", 30, lambda: {row["backup"] for row in listed(c)} == set(backups))


def warnings(c):
    return {each["code"]: each["message"] for each in c.status()["reason_details"]
            if "BACK" in each["code"] and each["code"] != "BACKUP_OUTDATED"}  # which is about the MDM's state


def wait_warning(c, code):
    return wait_until(code, 30, lambda: warnings(c).get(code))


def wait_no_warnings(c):
    """An expiry follows each backup, and only that clears the error of an earlier one."""
    assert poll(180, lambda: not warnings(c)), warnings(c)


def wait_pruned(c):
    wait_until("the pruning", 60, lambda: c.ashlar("backup-target", "show", "t")["pruned"])


def restored(c, volume, *options):
    """The contents of a volume that is restored, and deleted again."""
    c.ashlar("backup", "restore", volume, "--as", "restored", *options, timeout=300)
    data = subprocess.check_output([f"{c.bin}/ashlar", "volume", "export", "restored", "-"], env=c.env, timeout=120)
    c.ashlar("volume", "delete", "restored", "--purge")
    return data


def shell(secrets, script, *args, cwd=None, timeout=600):
    """Has restic and QEMU's tools, the repository's secrets, and nothing of Ashlar."""
    env = {"PATH": f"{RESTIC_DIR}:{os.defpath}", "RESTIC_CACHE_DIR": str(secrets.with_suffix(".cache"))}
    return subprocess.check_output(["sh", "-ec", f"set -a; . {secrets}; set +a\n{script}", "sh", *map(str, args)],
                                   env=env, cwd=cwd, text=True, timeout=timeout)


def recipe(section):
    """The last script of that section of the manual."""
    page = pathlib.Path(ROOT, "docs/daily-work/backup.md").read_text(encoding="utf-8")
    return re.findall(r"^```sh\n(.*?)^```", page.split(f"# {section}\n")[1].split("\n##")[0], re.M | re.S)[-1]


def restore_without_ashlar(secrets, row, directory):
    """Returns the path of the raw image."""
    directory.mkdir(exist_ok=True)
    shell(secrets, recipe("Restoring without Ashlar"), row["backup"], row["volume_id"], cwd=directory)
    subprocess.run(["qemu-img", "check", "-q", row["file"]], cwd=directory, check=True, timeout=300)
    return directory / "volume.raw"
