# SPDX-License-Identifier: MIT
"""The kernel client under systemd, with the .deb and DKMS. The servers host1 and host2 are containers, and the guest
host3 is both a server and a client. The tests share this cluster."""
import contextlib
import json
import os
import shlex
import types

import pytest

from compat import containers
from lib import releases
from lib.inventory import Inventory
from lib.vm.booted import BootedGuest, make_image
from lib.wait import goes_on, wait_in_guest

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")]

MOUNTS = ("fstab", "plain", "csi", "stacked")
# Writes all the time, and a whole file without fsync as it stops.
WRITER = """trap 'sleep 3; cat /srv/data >$1/last; exit' TERM
while :; do head -c 65536 /srv/data >$1/busy; sleep 2; done"""
CSI_MOUNT = """import os, pathlib, sys
from ashlar_csi.node import device, filesystem, mounts
name = os.path.basename(os.path.realpath(sys.argv[1]))
filesystem.mount(device.Device.of(pathlib.Path("/"), name, ""), "/mnt/staged", "ext4", [], False)
mounts.bind("/mnt/staged", "/mnt/csi", False)
"""
REPEATED_PAGE = """import mmap, os, sys
def number(path):
    return int(open(path).read())
def transferred():
    return sum(number(f"/sys/class/misc/ashlar-ctl/{kind}_bytes") for kind in ("tcp", "rdma"))
data, pages = open("/srv/data", "rb").read(65536), [mmap.mmap(-1, 4096) for _ in range(16)]
pages[6] = pages[5]
fd, before = os.open(sys.argv[1], os.O_DIRECT), transferred()
for _ in range(100):
    for page in pages:
        page[:] = bytes(4096)
    assert os.preadv(fd, pages, 0) == len(data)
    assert all(page[:] == data[i * 4096:][:4096] for i, page in enumerate(pages) if i not in (5, 6))
name = os.path.basename(os.path.realpath(sys.argv[1]))
print((transferred() - before) // len(data), number(f"/sys/block/{name}/ashlar/checksum_errors"))
"""


def ashlar(host, command):
    return json.loads(host.run(f"ashlar --json {command} 2>/run/errors || {{ cat /run/errors; exit 1; }}"))


def attach(site, guest, volume):
    site.first.run(f"ashlar volume create {volume} --size 64MiB; ashlar volume map {volume} --sdc {guest.name}")
    number = ashlar(site.first, f"volume show {volume}")["id"]
    find = f"compgen -G '/dev/disk/by-id/ashlar-vol-*-{number}'"
    return wait_in_guest(f"the link of {volume}", 60, lambda: guest.run(find, check=False).strip())


def create_cluster(site):
    for host in site.network.hosts:
        host.run("dpkg -i /srv/1/*.deb")
        Inventory(host.directory / "root").add("sda", host.name)
    token = ashlar(site.first, "init")["token"]
    # With 4,096 PGs, an emulated SDS misses its heartbeats at each new map.
    site.first.run("ashlar pool delete pool1; ashlar pool create --name pool1 --pg-count 16")
    for host in (site.network.hosts[1], site.guest):
        ashlar(site.first, f"server accept --fingerprint {ashlar(host, f'join {token}')['fingerprint']}")
    wait_in_guest("the guest's disk", 60, lambda: "guest" in site.first.run("ashlar disk list", check=False))
    site.first.run("echo y | script -qec 'ashlar device add --all' /dev/null; ashlar wait healthy --timeout 10m")


def create_volumes(site):
    ashlar(site.first, "server enable client --server host3")
    site.links = {name: attach(site, site.guest, name) for name in (*MOUNTS, "raw")}
    site.guest.run(f"""head -c 8M /dev/urandom >/srv/data; echo {shlex.quote(WRITER)} >/srv/writer
        dd if=/srv/data of={site.links['raw']} bs=1M oflag=direct conv=fsync
        echo {site.links['fstab']} /mnt/fstab ext4 _netdev,nofail,x-systemd.device-timeout=15min 0 0 >>/etc/fstab""")
    for name in MOUNTS:
        site.guest.run(f"mkdir /mnt/{name}; mkfs.ext4 -q {site.links[name]}")
    site.guest.run("systemctl daemon-reload")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("booted")
    with contextlib.closing(containers.Network(directory, containers.image("bookworm", []))) as network:
        shared = releases.make(directory / "shared", {1: None, 2: "compat/always.c"})
        image = make_image(directory / "image", next(shared.glob("1/*.deb")))
        with contextlib.closing(BootedGuest(network, image, 3)) as guest:
            guest.boot()
            site = types.SimpleNamespace(network=network, guest=guest, first=network.add())
            network.add()
            create_cluster(site)
            create_volumes(site)
            yield site


def boot(site):
    site.guest.boot()
    site.guest.run("systemctl start ashlar-wait")
    ashlar(site.first, "wait healthy --timeout 10m")


def mount_all(site):
    site.guest.run(f"""systemctl start /mnt/fstab; mountpoint -q /mnt/plain && exit
        mount {site.links['plain']} /mnt/plain
        PYTHONPATH=/opt/csi python3 -c {shlex.quote(CSI_MOUNT)} {site.links['csi']}
        dmsetup create stacked --table '0 131072 linear {site.links['stacked']} 0'
        mount /dev/mapper/stacked /mnt/stacked""")


def start_writers(site):
    """The third declares no dependency, and the last outlives its service, as a container may."""
    mount_all(site)
    site.guest.run("""rm -f /mnt/*/last /mnt/*/busy
        for name in fstab csi; do systemd-run -p RequiresMountsFor=/mnt/$name bash /srv/writer /mnt/$name; done
        systemd-run bash /srv/writer /mnt/plain
        cd /mnt/stacked; setsid bash /srv/writer . &>/dev/null &
        until [ $(ls /mnt/{fstab,csi,plain,stacked}/busy | wc -l) = 4 ]; do sleep 1; done""")


def test_a_hypervisor_joins_and_uses_a_volume_over_rdma(site):
    with contextlib.closing(BootedGuest(site.network, site.guest.image, 4)) as hypervisor:
        hypervisor.boot()
        ashlar(hypervisor, f"join {ashlar(site.first, 'token create --kind client')['token']}")
        link = attach(site, hypervisor, "joined")
        hypervisor.run(f"""head -c 32M /dev/urandom >/run/data; dd if=/run/data of={link} bs=1M oflag=direct conv=fsync
            dd if={link} bs=1M count=32 iflag=direct | cmp - /run/data""")
        # Only host3's SDS has an adapter.
        assert int(hypervisor.run("cat /sys/class/misc/ashlar-ctl/rdma_bytes")) >= 1 << 20
        hypervisor.shut_down()


def test_reads_with_a_repeated_page(site):
    transfers, errors = map(int, site.guest.run(f"python3 -c {shlex.quote(REPEATED_PAGE)} {site.links['raw']}").split())
    print(f"100 reads took {transfers} transfers")
    assert 100 <= transfers <= 105 and errors == 0


def test_a_reboot_under_writes_completes_each_file(site):
    start_writers(site)
    for path in ("/mnt/staged", "/mnt/csi"):
        assert "remote-fs-pre.target" in site.guest.run(f"systemctl show -P After {path}")
    # Only a shutdown releases the devices.
    site.guest.run("systemctl restart ashlar-sdc-shutdown ashlar-sdc; mountpoint /mnt/plain")
    site.guest.shut_down()
    boot(site)
    for name in MOUNTS[1:]:
        assert "needs_recovery" not in site.guest.run(f"dumpe2fs -h {site.links[name]}"), name
    mount_all(site)
    for name in MOUNTS:
        site.guest.run(f"cmp /srv/data /mnt/{name}/last")


def test_a_reboot_ends_without_the_cluster(site):
    start_writers(site)
    site.guest.run("echo ASHLAR_SHUTDOWN_STALL_SECONDS=20 >>/etc/default/ashlar-sdc")
    site.guest.set_reachable(False)
    site.guest.shut_down()
    site.guest.set_reachable(True)
    boot(site)
    log = site.guest.run("sed -i /STALL/d /etc/default/ashlar-sdc; journalctl -b -1 -u ashlar-sdc-shutdown")
    assert all(f"({name}) completed no I/O for 20 s" in log for name in MOUNTS) and "did not finish" not in log, log


def test_guests_find_their_disks_when_the_cluster_is_late(site):
    """The export of a volume that does not exist holds up nothing, once the cluster has said so."""
    for name in ("vhost", "nbd"):
        site.first.run(f"ashlar volume create {name} --size 8MiB; ashlar volume map {name} --sdc host3-exports")
    site.guest.run(f"""printf '%s\\n' [Unit] 'After=network.target remote-fs.target' [Service] Type=oneshot \\
            RemainAfterExit=yes 'ExecStart=cmp -n 8M /srv/data {site.links['raw']}' \\
            'ExecStart=systemctl is-active ashlar-'{{vhost@vhost,nbd@nbd}} [Install] WantedBy=multi-user.target \\
            >/etc/systemd/system/libvirtd.service
        systemctl enable libvirtd ashlar-vhost@vhost ashlar-nbd@nbd ashlar-nbd@deleted""")
    site.guest.shut_down()
    for host in site.network.hosts:
        host.power_off(hard=True)
    site.guest.boot()
    goes_on(site.guest.process, 180)
    assert "waiting" in site.guest.run("systemctl list-jobs libvirtd.service")
    for host in site.network.hosts:
        host.boot()
    site.guest.run("""while [ "$(systemctl show -P Job libvirtd)" ]; do sleep 2; done; systemctl status libvirtd
        systemctl disable --now libvirtd ashlar-vhost@vhost ashlar-nbd@nbd ashlar-nbd@deleted""")
    log = site.guest.run("journalctl -b -u ashlar-wait")
    assert "gave up" not in log and log.count("not waiting") == 1, log
    ashlar(site.first, "wait healthy --timeout 10m")


def test_an_upgrade_pauses_at_a_module_that_does_not_compile(site):
    said = site.first.run("if ashlar upgrade start --release /srv/2 --settle 2 --wait; then exit 1; fi")
    assert "host3" in said and "did not build" in said, said
    assert "OPERATION_PAUSED" in site.first.run("ashlar --json status", check=False)
    assert all(host.run("dpkg-query -Wf '${Version}' ashlar").endswith("-1") for host in site.network.hosts)
    site.guest.shut_down()
    site.guest.boot()
    site.guest.run(f"systemctl start ashlar-wait; cmp -n 8M /srv/data {site.links['raw']}")
    assert "older release's module" in site.guest.run("ashlar host check --role sdc")
