# SPDX-License-Identifier: MIT
"""Linux's own iSCSI, NVMe/TCP and NVMe over RDMA initiators against the target nodes of a secure cluster.

The guest connects with the commands that `ashlar target publish` prints. Run pytest with -s to see the stalls.
"""
import os
import re
import shutil
import subprocess

import pytest

from lib import nvme_tcp, nvme_tls
from lib.vm import guest
from lib.vm.initiator import Initiator, debian13_kernel
from lib.vm.rdma_targets import RdmaCluster
from lib.wait import wait_in_guest

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]

IQN, NQN = "iqn.2026-01.com.example:guest", "nqn.2026-01.com.example:guest"
FAULTS = os.environ.get("ASHLAR_TARGET_FAULTS", "kill pause isolate isolate-from-cluster stop").split()
FIO = ("fio --name=load --filename=/mnt/load --size=16M --rw=randwrite --bsrange=4k-128k --ioengine=libaio --direct=1 "
       "--iodepth=8 --verify=crc32c --verify_backlog=64 --verify_fatal=1 --verify_state_save=0 --fsync=32 --rate=2m "
       "--output-format=json --output=/run/fio.json")
# The settings that the manual recommends.
MULTIPATH_CONF = os.path.join(guest.TOP, "deploy", "multipath", "ashlar.conf")


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path):
    for program in ("iscsiadm", "multipathd", "nvme"):
        assert shutil.which(program, path="/usr/sbin:/sbin:/usr/bin"), "run: deploy/packages/install initiators"
    cluster = RdmaCluster(tmp_path / "cluster", "--secure", "--netns", "--targets", "3", "--nvme-tls", "--pgs", "32")
    cluster.ashlar("volume", "create", "v1", "--size", "128MiB")
    yield cluster
    cluster.down()


def owner(cluster, other_than=None):
    def served():
        state = cluster.ashlar("target", "show", "v1")
        return state["state"] == "served" and state["owner"] != other_than and state["owner"]
    return wait_in_guest("the volume to be served", 20, served)


def publish(cluster, protocol, initiator, secrets=()):
    """Returns the commands for the host, with the secrets filled in."""
    options = [] if secrets else ["--insecure"]
    for option, secret in zip(("secret-file", "target-secret-file"), secrets):
        with open(os.path.join(cluster.logs, option), "w", encoding="ascii") as file:
            file.write(secret)
        options += [f"--{option}", file.name]
    done = cluster.run("target", "publish", "v1", "--protocol", protocol, "--initiator", initiator, *options)
    assert done.returncode == 0, done.stderr
    owner(cluster)
    commands = "\n".join(re.findall(r"^ +((?:iscsiadm|nvme) .*)", done.stdout, re.M))
    return re.sub(r"\b(TARGET_)?SECRET\b", lambda match: secrets[bool(match[1])], commands)


class Iscsi:
    def __init__(self, vm, cluster):
        self.vm = vm
        login = publish(cluster, "iscsi", IQN, ("initiator-secret", "target-secret-16"))
        vm.sh(f"""modprobe -a iscsi_tcp sd_mod dm_multipath dm_service_time dm_round_robin crc32c_generic
            echo InitiatorName={IQN} >/etc/iscsi/initiatorname.iscsi
            mkdir -p /etc/multipath/conf.d; cp {MULTIPATH_CONF} /etc/multipath/conf.d
            iscsid; multipathd
            {login}""")
        self.wait_for_paths()
        self.map = vm.sh("multipathd show maps raw format %n").strip()
        self.device = f"/dev/mapper/{self.map}"

    def wait_for_paths(self):
        wait_in_guest("three usable paths", 30, lambda: self.vm.attempt(
            "sleep 0.5; multipathd show paths raw format '%t %T'")[1].count("active ready") == 3)

    def rescan(self):
        self.vm.attempt(f"iscsiadm -m session --rescan; multipathd resize map {self.map}")

    def disconnect(self):
        self.vm.sh(f"udevadm settle; multipathd del map {self.map}; iscsiadm -m node --logout")


class Nvme:
    def __init__(self, vm, cluster, secrets=(), options="", transport="tcp"):
        self.vm, self.device = vm, "/dev/nvme0n1"
        if transport == "rdma":
            cluster.move_targets(vm)
        printed = publish(cluster, "nvme-tcp", NQN, secrets)
        self.commands = re.findall(rf"nvme (?:check|connect -t {transport}).*", printed)
        vm.sh("modprobe nvme_tcp; mkdir -p /etc/nvme; cat /proc/sys/kernel/random/uuid >/etc/nvme/hostid\n"
              + "\n".join(f"{command} {options}" for command in self.commands))
        self.wait_for_paths()

    def wait_for_paths(self):
        expected = ["inaccessible"] * 2 + ["live"] * 3 + ["optimized"]
        wait_in_guest("three paths, one of them optimized", 30, lambda: expected == sorted(self.vm.attempt(
            "sleep 0.5; test -b /dev/nvme?n1; cd /sys/class/nvme; cat */state */nvme*/ana_state")[1].split()))

    def rescan(self):
        """The controllers announce a new size."""

    def disconnect(self):
        self.vm.sh("nvme disconnect-all")


def inject(cluster, fault, node):
    """Returns the devcluster command that ends the fault."""
    if fault == "isolate-from-cluster" and not cluster.vm:  # the guest still reaches it
        others = [other["ip"] for name, other in cluster.data()["nodes"].items() if name != node]
        namespace = f"ash{cluster.data()['base_port']}-{node}"
        subprocess.run(["ip", "netns", "exec", namespace, "nft", "-f", "-"], check=True,
                       text=True, input="table inet cut { chain in { type filter hook input priority 0; "
                                        f"ip saddr {{ {', '.join(others)} }} drop; }}; }}")
        return "rejoin"
    cluster.control(fault, node)
    return {"pause": "resume", "isolate": "rejoin", "isolate-from-cluster": "rejoin"}.get(fault, "start")


def probe_rounds(vm):
    return [float(word) for word in vm.sh("sleep 0.5; ! grep . /run/failed; cat /run/probe").split()]


def fio_rounds(vm):
    """The longest I/O of each round, in seconds. It may have waited on a path that the probe did not use."""
    rounds = [list(map(int, line.split())) for line in vm.sh("! grep . /run/failed; cat /run/rounds").splitlines()]
    assert all(read_ns and write_ns for read_ns, write_ns, *_ in rounds)
    return [max(latencies) / 1e9 for latencies in rounds]


def survive_faults(vm, cluster, host):
    vm.sh(f"""modprobe ext4; mkfs.ext4 -q {host.device}; mount -o errors=remount-ro {host.device} /mnt
        head -c 4M /dev/urandom | tee /run/reference >/mnt/kept; sync; touch /run/probe /run/failed /run/rounds
        (until [ -e /run/stop ]; do
            {FIO} --randseed=$(wc -l </run/rounds) >/run/fio 2>&1 ||
                {{ echo fio | cat - /run/fio >>/run/failed; break; }}
            grep -A2 '"lat_ns"' /run/fio.json | sed -n 's/.*"max" : //p' | tr -d , | xargs >>/run/rounds
         done; touch /run/fio.done) &
        (python3 {guest.HERE}/inside/probe.py /mnt/probe 2>>/run/failed || :; touch /run/probe.done) &""")
    wait_in_guest("the load to start", 30, lambda: probe_rounds(vm) and fio_rounds(vm))
    for fault in FAULTS:
        node = owner(cluster)
        vm.sh(": >/run/probe")
        first = len(fio_rounds(vm))
        end = inject(cluster, fault, node)
        owner(cluster, other_than=node)
        probes, rounds = len(probe_rounds(vm)), len(fio_rounds(vm))
        wait_in_guest(f"I/O to continue after {fault}", 30, lambda probes=probes, rounds=rounds:
                      len(probe_rounds(vm)) > probes + 2 and len(fio_rounds(vm)) > rounds)
        stall = max(probe_rounds(vm) + fio_rounds(vm)[first:])
        print(f"{type(host).__name__}, {fault}: longest stall {stall:.1f} s", flush=True)
        cluster.control(end, node)
        host.wait_for_paths()
    vm.sh("touch /run/stop; until [ -e /run/fio.done -a -e /run/probe.done ]; do sleep 0.5; done")
    assert not vm.sh("cat /run/failed")


def resize_trim_and_check(vm, cluster, host):
    cluster.ashlar("volume", "resize", "v1", "--size", "192MiB")
    wait_in_guest("the new size", 20,
                  lambda: host.rescan() or int(vm.sh(f"blockdev --getsize64 {host.device}")) == 192 << 20)
    vm.sh(f"resize2fs {host.device}; rm /mnt/load; sync")
    before = cluster.allocated("v1")
    vm.sh("fstrim /mnt")
    wait_in_guest("fstrim to free space", 20, lambda: cluster.allocated("v1") <= before - (8 << 20))
    vm.sh(f"umount /mnt; e2fsck -fn {host.device}; mount {host.device} /mnt; cmp /mnt/kept /run/reference; umount /mnt")
    assert not re.findall(r".*(?:EXT4-fs error|Buffer I/O error|I/O error, dev (?:dm-|nvme\dn)).*", vm.console())
    host.disconnect()


@pytest.mark.parametrize("protocol", ["iscsi", "nvme", "rdma"])
def test_ext4_while_the_owner_fails(cluster, tmp_path, protocol):
    with Initiator(tmp_path / "guest", cluster).booted() as vm:
        if protocol == "iscsi":
            host = Iscsi(vm, cluster)
        elif protocol == "rdma":
            host = Nvme(vm, cluster, transport="rdma")
        else:
            host = Nvme(vm, cluster, options="--hdr-digest --data-digest")
        survive_faults(vm, cluster, host)
        resize_trim_and_check(vm, cluster, host)


@pytest.mark.parametrize("transport", ["tcp", "rdma"])
def test_nvme_authentication_discovery_and_reservations(cluster, tmp_path, transport):
    cluster.quirks = "no_invalidate"  # the other guest tests use SEND WITH INVALIDATE
    with Initiator(tmp_path / "guest", cluster, debian13_kernel()).booted() as vm:
        secrets = [vm.sh(f"nvme gen-dhchap-key --hmac {hash_id} --nqn {NQN}").strip() for hash_id in (1, 3)]
        host = Nvme(vm, cluster, secrets, transport=transport)
        vm.sh(f"""head -c 1M /dev/urandom >/run/data; dd if=/run/data of={host.device} bs=1M oflag=direct
            nvme resv-register {host.device} --nrkey 7; nvme resv-acquire {host.device} --crkey 7 --rtype 2""")

        # The guest authenticates again when the old owner returns.
        node = owner(cluster)
        cluster.control("kill", node)
        owner(cluster, other_than=node)
        cluster.control("start", node)
        host.wait_for_paths()
        vm.sh(f"dd if={host.device} bs=1M count=1 iflag=direct | cmp - /run/data")
        assert re.search(r"rtype +: 2\n.*rkey +: 7\n", vm.sh(f"nvme resv-report {host.device} --eds --numd 31"), re.S)
        host.disconnect()
        assert "controller authenticated" in vm.console()

        connect = host.commands[0]
        for wrong in (connect.replace(secrets[0], nvme_tcp.new_secret()),
                      connect.replace(secrets[1], nvme_tcp.new_secret()),
                      connect.partition(" --dhchap")[0], connect.replace(NQN, NQN + "2")):
            assert vm.attempt(wrong)[0] != 0, wrong
            assert vm.attempt("ls /dev/nvme*n1")[0] != 0

        cluster.ashlar("target", "publish", "v1", "--protocol", "nvme-tcp", "--initiator", NQN + "2", "--insecure")
        portal, paths = re.search(r"-t \w+ -a \S+ -s \d+", connect)[0], 6 if transport == "rdma" else 3
        wait_in_guest("discovery", 10,
                      lambda: vm.sh(f"nvme discover {portal} --hostnqn {NQN}2").count("subnqn") == paths)
        assert "subnqn" not in vm.sh(f"nvme discover {portal} --hostnqn {NQN}3")
        vm.sh(f"nvme connect-all {portal} --hostnqn {NQN}2")
        host.wait_for_paths()  # nvme-cli connects only the entries of the discovery controller's transport
        assert vm.sh("cat /sys/class/nvme/*/transport").split() == [transport] * 3
        host.disconnect()


def debian13_nvme_host():
    """Debian 12 has neither tlshd nor an nvme-cli that knows TLS keys."""
    root = os.path.join(guest.DEBIAN13, "nvme-host")
    if not os.path.isdir(root):
        subprocess.run([os.path.join(guest.TOP, "tests", "compat", "debian13"), "nvme-host"], check=True, timeout=3600)
    return root


@pytest.mark.long_only
def test_nvme_with_tls(cluster, tmp_path):
    root, key = debian13_nvme_host(), nvme_tls.new_key()
    with Initiator(tmp_path / "guest", cluster, debian13_kernel()).booted() as vm:
        run = f"{root}/usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2 --library-path {root}/usr/lib/x86_64-linux-gnu"
        vm.sh(f"""modprobe -a tls nvme_tcp; cp -r {root}/etc/tlshd* /etc/
            printf '#!/bin/sh\\nexec {run} {root}/usr/sbin/nvme "$@"\\n' >/run/nvme; chmod +x /run/nvme
            mount --bind /run/nvme /usr/sbin/nvme
            {run} {root}/usr/sbin/tlshd -s >/dev/console 2>&1 &
            nvme version""")
        host = Nvme(vm, cluster, [key])
        vm.sh(f"""test $(cat /sys/class/nvme/*/tls_key | wc -l) = 3
            head -c 4M /dev/urandom >/run/data; dd if=/run/data of={host.device} bs=1M oflag=direct""")
        node = owner(cluster)
        cluster.control("kill", node)
        vm.sh(f"dd if={host.device} bs=1M count=4 iflag=direct | cmp - /run/data")
        cluster.control("start", node)
        host.wait_for_paths()
        host.disconnect()
        publish(cluster, "nvme-tcp", NQN, [nvme_tls.new_key()])
        assert vm.attempt(host.commands[1])[0] != 0
