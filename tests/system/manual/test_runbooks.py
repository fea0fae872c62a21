# SPDX-License-Identifier: MIT
"""The manual's procedures that follow a failure or a hardware change, as written, with the data compared afterwards."""
import json
import os
import pathlib
import random
import re
import shlex

import pytest

from lib.env import ROOT
from lib.manual import Reader, prompted
from lib.wait import wait_until

pytestmark = pytest.mark.full
MIB = 1 << 20
SIZE = 16 * MIB
URI = "'nbd+unix:///v1?socket=/run/ashlar/nbd/v1.sock'"
BY_HAND = "installing/by-hand.md"
RUNBOOKS = ("installing/agent.md", "daily-work/volumes.md", "daily-work/add-a-server.md", "daily-work/disks.md",
            "daily-work/servers.md", "daily-work/mdms.md", "failures/disaster-recovery.md", BY_HAND)
INSTALLATION = {"init": ("Install three servers", "Example cluster", "Joining and accepting"),
                "by-hand": ("Creating the MDM cluster", "Adding servers and devices", "Adding a client",
                            "Adding a server")}
CLIENT = 0
DISK = "var/lib/disks/nvme-A"
by_hand = pytest.mark.parametrize("m", ["by-hand"], indirect=True)


def page(name):
    return pathlib.Path(ROOT, "docs", name).read_text()


def section(title):
    text = "".join(map(page, RUNBOOKS))
    return re.search(rf"^#+ {title}\n(.*?)(?=^#|\Z)", text, re.M | re.S)[1]


def machine(host):
    return "hv1" if host == CLIENT else f"host{host}"


class Manual:
    """The example cluster with four servers and a smaller volume. The one that is set up by hand has fewer PGs."""

    def __init__(self, rack, cluster):
        self.hosts, self.reader = rack.hosts, Reader(rack)
        install = page("installing/install.md") + "".join(map(section, (*INSTALLATION[cluster], "Attaching a volume")))
        install = install.replace("--name pool1", "--name pool1 --pgs 16")
        self.run_blocks(install.replace("--size 1GiB", f"--size {SIZE}"), "console")
        self.write(1)

    def run(self, host, command):
        return self.reader.run(machine(host), command)

    def run_blocks(self, text, languages="console|shell-session"):
        return [self.reader.run(host, command) for host, command in prompted(text, languages)][-1]

    def follow(self, title):
        return self.run_blocks(section(title))

    def path(self, host, name):
        return pathlib.Path(self.hosts[machine(host)].dir, name)

    def write(self, seed):
        self.data = random.Random(seed).randbytes(SIZE)
        self.path(CLIENT, "run/data").write_bytes(self.data)
        self.run(CLIENT, f"timeout 120 nbdcopy --flush /run/data {URI}")

    def read(self):
        self.run(CLIENT, f"systemctl restart ashlar-nbd@v1 && timeout 120 nbdcopy {URI} /run/read")
        return self.path(CLIENT, "run/read").read_bytes()

    def verify(self):
        assert not differing(self.read(), self.data)

    def wait_device(self, name, state):
        wait_until(f"{name} to be {state}", 30, lambda: state == json.loads(
            self.hosts["host1"].run(f"ashlar device show {name} --json")[0])["state"])

    def stop_sds(self, host):
        self.run(host, "systemctl stop ashlar-sds")
        self.wait_device(f"host{host}-d1", "down")

    def destroy_mdms(self, *hosts):
        for host in hosts:
            self.run(host, "systemctl stop ashlar-mdm && rm -r /var/lib/ashlar/mdm/*")


def differing(a, b):
    return {at for at in range(0, SIZE, MIB) if a[at:at + MIB] != b[at:at + MIB]}


@pytest.fixture(name="m")
def fixture_manual(rack, request):
    return Manual(rack, getattr(request, "param", "init"))


@by_hand
def test_reinstalling_by_hand(m):
    before, after = section("Reinstalling a server").split("Reinstall the operating system")
    m.run_blocks(before)
    m.run(4, "rm -r /var/lib/ashlar/sds")
    m.run_blocks(after)
    m.verify()


def test_hardware_changes(m):
    os.truncate(m.path(2, DISK), 2048 * MIB)
    m.follow("Growing a disk")
    m.follow("Changing the fault set of a server")
    loss = json.loads(m.hosts["host1"].run("ashlar rebuild what-if --fault-set rack1 --json")[0])
    assert loss["outcome"] == "rebuilds"
    m.stop_sds(4)
    m.path(4, DISK).rename(m.path(3, "disks/nvme-C"))
    m.run(4, "systemctl start ashlar-sds")
    m.follow("Moving a disk")
    m.verify()
    numbers = {1: 1, 2: 2, 3: 3, 4: 4, CLIENT: 21}
    for host, number in numbers.items():
        m.run(host, f"nft flush ruleset && ip addr add 10.2.0.{number}/24 dev eth0")
    for line in re.search(r"```sh\n(.*?)```", section("Moving the MDMs to new addresses"), re.S)[1].splitlines():
        for host in (1, 2, 3):
            m.run(host, line)
    for host, number in numbers.items():
        m.run(host, f"ip addr del 10.0.0.{number}/24 dev eth0 && sed -i s/10.0.0./10.2.0./g /etc/default/ashlar-*")
    for host in range(1, 5):
        m.run(host, "systemctl restart ashlar-sds")
    m.run(1, "ashlar wait healthy --timeout 2m --mdm 10.2.0.1")
    m.verify()


@pytest.mark.parametrize("m", INSTALLATION, indirect=True)
def test_loss_of_every_mdm(m):
    m.follow("Backing up the MDM state")
    m.stop_sds(2)
    m.write(2)
    m.destroy_mdms(1, 2, 3)
    m.run(2, "systemctl start ashlar-sds")
    m.follow("Restoring by hand")
    m.verify()


BACKUP = "var/lib/ashlar/server/mdm-backup"
RESTORE = "ashlar mdm restore --recovery-key /var/lib/prod.key"


def shown(m, host, command):
    return json.loads(m.run(host, f"ashlar {command} --json 2>/dev/null"))


def refusal(m, host, command):
    out, code = m.hosts[machine(host)].run(command)
    assert code, out
    return out


def wait_for_backups(m, unlike=b""):
    wait_until("the backups", 60, lambda: m.path(1, BACKUP).read_bytes() != unlike
               and shown(m, 1, "status")["mdm_backup"]["server_count"] == 4)


def assert_whole(m):
    assert sorted(row["role"] for row in shown(m, 1, "mdm list")["mdms"]) == ["manager", "manager", "tie-breaker"]
    wait_until("the agents", 60, lambda: [row["state"] for row in shown(m, 1, "server agents")["agents"]]
               == ["connected"] * 5)
    wait_until("a status without reasons", 60, lambda: not shown(m, 1, "status")["reasons"])
    assert shown(m, 1, "status")["security"] == "enforced"
    m.verify()


def test_the_agents_complete_a_restore(m):
    m.follow("Backing up the MDM state")
    wait_for_backups(m)
    old = m.path(1, BACKUP).read_bytes()
    m.run(1, "echo 'correct horse' | ashlar user create later --role Monitor")
    wait_for_backups(m, unlike=old)
    assert "needs no restore" in refusal(m, 1, RESTORE)
    m.stop_sds(2)
    m.write(2)
    m.destroy_mdms(1, 2, 3)
    for host in (1, 2, 3):
        m.run(host, "systemctl restart ashlar-mdm ashlar-agent ashlar-sds")
    m.run(CLIENT, "systemctl restart ashlar-agent ashlar-export-auth")

    # The tie-breaker only plans, and with an old backup.
    m.path(3, "var/lib/old").write_bytes(old)
    m.path(3, "var/lib/prod.key").write_bytes(m.path(1, "var/lib/prod.key").read_bytes())
    assert "--accept-outdated-backup" in refusal(m, 3, f"{RESTORE} --backup /var/lib/old --apply")
    assert "nothing changed; if" in m.run(3, f"{RESTORE} --backup /var/lib/old --accept-outdated-backup")
    m.run(3, "systemctl stop ashlar-mdm")
    assert m.follow("Loss of every MDM").endswith("healthy")
    assert "later" in m.run(2, "ashlar user list")
    assert_whole(m)


def test_a_restore_on_the_tie_breaker_from_an_outdated_backup(m):
    m.follow("Backing up the MDM state")
    wait_for_backups(m)
    old = m.path(1, BACKUP).read_bytes()
    m.run(1, "echo 'correct horse' | ashlar user create later --role Monitor")
    wait_for_backups(m, unlike=old)

    newest = m.path(1, BACKUP).read_bytes()
    m.path(2, BACKUP).unlink()
    m.path(4, BACKUP).write_bytes(newest[:-1])
    for host in (2, 4):
        wait_until("the repair of a backup", 60, lambda host=host: m.path(host, BACKUP).exists()
                   and m.path(host, BACKUP).read_bytes() == newest)
    assert not m.path(1, f"{BACKUP}.previous").exists()

    m.destroy_mdms(1, 2)
    assert "the MDM at 10.0.0.3:6611 still has its state" in refusal(m, 1, f"{RESTORE} --apply")
    m.destroy_mdms(3)
    newest = m.path(1, BACKUP).read_bytes()  # each new leader takes one
    m.path(3, "var/lib/old").write_bytes(old)
    m.path(3, "var/lib/prod.key").write_bytes(m.path(1, "var/lib/prod.key").read_bytes())
    assert m.run(3, f"{RESTORE} --backup /var/lib/old --accept-outdated-backup --apply").endswith("healthy")
    assert m.path(1, f"{BACKUP}.previous").read_bytes() == newest
    m.run(3, "systemctl restart ashlar-mdm ashlar-agent")
    assert_whole(m)


def test_a_host_that_is_off_does_not_delay_the_quorum(m):
    m.follow("Backing up the MDM state")
    wait_for_backups(m)
    m.run(CLIENT, "systemctl stop ashlar-agent ashlar-export-auth ashlar-nbd@v1")
    m.destroy_mdms(2, 3)
    m.run(1, "systemctl stop ashlar-mdm && sed -i 's/ = /=/' /var/lib/ashlar/mdm/identity")
    assert "this server's MDM still has its state" in refusal(m, 1, f"{RESTORE} --apply")
    m.destroy_mdms(1)
    assert '"hv1' in refusal(m, 1, f"{RESTORE} --apply --timeout 25")
    wait_until("the quorum", 90, lambda: [row["reachable"] for row in shown(m, 1, "mdm list")["mdms"]] == [True] * 3)
    assert "has not renewed" in m.run(1, "ashlar security status")
    m.run(CLIENT, "systemctl start ashlar-agent ashlar-export-auth")
    assert_whole(m)


def crash_mdm(m, host):
    m.run(host, "kill -9 $(cat /run/units/ashlar-mdm.pid) && systemctl restart ashlar-mdm")


def test_an_interrupted_restore_and_former_mdms_that_return(m):
    m.follow("Backing up the MDM state")
    wait_for_backups(m)
    m.run(1, "ashlar snapshot create s --volume v1")
    undo = re.search("to undo, run `(.*?)`", m.run(1, "ashlar snapshot delete s"))[1]
    for host in (2, 3):
        m.run(host, "systemctl stop ashlar-mdm")
    m.destroy_mdms(1)
    log = m.path(1, "run/units/ashlar-mdm.log")
    for event in ("event=restore_pending", "event=restored"):
        m.run(1, f"{{ {RESTORE} --apply >/run/restore 2>&1 & }}")
        wait_until(event, 60, lambda event=event: event in log.read_text())
        m.run(1, "kill -9 $!")
        crash_mdm(m, 1)
    wait_until("the advice", 90, lambda: m.hosts["host1"].run("ashlar status")[0].count("of a former member") == 2)
    for host in (2, 3):
        assert m.run(host, "systemctl is-active ashlar-mdm") == "inactive"
    m.destroy_mdms(2, 3)
    wait_until("the quorum", 90, lambda: [row["reachable"] for row in shown(m, 1, "mdm list")["mdms"]] == [True] * 3)
    m.run(1, undo)
    assert_whole(m)


def test_a_removal_and_a_restore_with_a_rotation_pending(m):
    m.follow("Backing up the MDM state")
    m.run(CLIENT, "systemctl stop ashlar-agent ashlar-export-auth ashlar-nbd@v1")
    m.run(1, "ashlar security rotate --no-wait")
    number = shown(m, 1, "server remove host2")["id"]
    wait_until("the new MDM", 60, m.path(4, "var/lib/ashlar/mdm/credentials").exists)
    assert f"operation {number} is already removing" in refusal(m, 1, "ashlar server remove host2")
    crash_mdm(m, 1)
    wait_until("the removal", 120, lambda: shown(m, 1, f"operation show {number}")["state"] == "succeeded")

    old = m.path(4, BACKUP).read_bytes()
    m.run(1, "ashlar mdm recovery-key /var/lib/new.key --replace")
    assert m.path(4, BACKUP).read_bytes() != old and shown(m, 1, "security status")["pending"]
    m.destroy_mdms(1, 3, 4)
    m.run(CLIENT, "systemctl start ashlar-agent ashlar-export-auth")
    assert "needs the recovery key" in refusal(m, 1, f"{RESTORE} --apply")
    assert m.run(1, "ashlar mdm restore --recovery-key /var/lib/new.key --apply").endswith("healthy")
    assert sorted(row["name"] for row in shown(m, 1, "mdm list")["mdms"]) == ["host1", "host3", "host4"]
    m.verify()


def test_a_restore_without_the_recovery_key(m):
    wait_for_backups(m)
    m.destroy_mdms(1, 2, 3)
    (_, restore), *trusts = prompted(section("Without the recovery key"), "shell-session")
    m.run(1, f"{{ {restore} >/run/restore 2>&1 & }}")
    log = m.path(1, "run/restore")
    ca, = wait_until("the new CA", 60, lambda: log.exists() and re.findall(r"trust (\w+)\n", log.read_text()))
    assert "whole certificate" in refusal(m, 2, f"ashlar security trust {ca[:-2]}")
    for host, command in (*trusts, ("host4", trusts[0][1])):
        m.reader.run(host, command.replace("CERTIFICATE", shlex.quote(ca)))
    m.run(1, "wait $! || { cat /run/restore; false; }")
    m.write(2)
    m.run(1, "echo 'correct horse' | ashlar user create admin --role SuperUser")
    assert_whole(m)


def test_a_restore_without_a_backup(m):
    m.destroy_mdms(1, 2, 3)
    m.follow("Without a backup file")
    assert_whole(m)


@pytest.mark.parametrize("lost", ["--lost-sds host1", "--lost-device host1-d1"])
def test_loss_of_the_quorum_and_a_disk(m, lost):
    m.destroy_mdms(2, 1)
    m.run(1, f"systemctl stop ashlar-sds && rm /{DISK}")
    if "device" in lost:
        m.run(1, "systemctl start ashlar-sds")
    wait_until("the refusal", 30,
               lambda: lost.split()[0] in m.hosts["host3"].run("ashlar mdm recover --address 10.0.0.3:6611")[0])
    text = section("Loss of MDM quorum").replace("mdm recover", f"mdm recover {lost}")
    m.run_blocks(text.replace("rotate", "rotate --force") if "--lost-sds" in lost else text)
    m.verify()


@by_hand
def test_loss_of_both_replicas(m):
    old = m.data
    m.run(1, "ashlar pool set pool1 --rebuild-grace 1h")
    m.stop_sds(2)
    m.write(2)
    m.stop_sds(1)
    lost = {int(at) for at in re.findall(r"lost (\d+)", m.follow("Salvage and empty the pool"))}
    assert 0 < len(lost) == json.loads(m.run(1, "ashlar status --json"))["failed_pgs"]  # one chunk per PG
    assert differing(m.path(CLIENT, "var/lib/v1.img").read_bytes(), m.data) == lost

    m.run(CLIENT, "sed -i /io-timeout/d /etc/default/ashlar-nbd")
    m.run(1, "(cd /var/lib/disks && cp -p nvme-A clone && truncate -s +1G clone && mv clone nvme-A)")
    m.run(1, "systemctl start ashlar-sds")
    m.verify()

    m.stop_sds(1)
    m.run(2, "systemctl start ashlar-sds")
    m.wait_device("host2-d1", "up")
    m.follow("Activate stale replicas")
    rolled_back = m.read()
    assert differing(rolled_back, m.data) == lost and not differing(rolled_back, old) & lost

    m.stop_sds(2)
    m.stop_sds(3)
    m.run(1, "ashlar volume unmap v1 hv1-exports && ashlar volume delete v1")
    m.run(1, "ashlar sds remove host2 --force && ashlar device remove host3-d1 --force")
