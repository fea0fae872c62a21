# SPDX-License-Identifier: MIT
"""The kernel client under systemd, with the .deb and DKMS. The servers host1 to host3 are containers. The guest
host4 is a hypervisor in the first test. The others share a cluster in which it is both a server and a client."""
import contextlib
import json
import os
import re
import shlex
import shutil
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
# Blocks sync(2) until the volumes have been released, and then saves the trace of block requests.
HUNG_STORAGE = """dmsetup create hung --table '0 2048 zero'; exec 3>/dev/mapper/hung; dmsetup suspend --nolockfs hung
trap 'dmsetup resume --noudevsync hung; cat /sys/kernel/tracing/trace >/srv/trace; exit' TERM
head -c 4096 /srv/data >&3; touch /run/hung; sleep infinity & wait"""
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


def attach(site, guest, volume, size="64MiB"):
    site.first.run(f"ashlar volume create {volume} --size {size}; ashlar volume map {volume} {guest.name}")
    number = ashlar(site.first, f"volume show {volume}")["id"]
    find = f"compgen -G '/dev/disk/by-id/ashlar-vol-*-{number}'"
    return wait_in_guest(f"the link of {volume}", 60, lambda: guest.run(find, check=False).strip())


def create_cluster(site):
    for host in site.network.hosts:
        host.run("dpkg -i /srv/1/*.deb")
        Inventory(host.directory / "root").add("sda", host.name)
    site.token = ashlar(site.first, "init")["token"]
    # With 4,096 PGs, an emulated SDS misses its heartbeats at each new map. It would also be evicted as slow.
    site.first.run("ashlar pool delete pool1; ashlar pool create --name pool1 --pg-count 16")
    site.first.run("ashlar pool set pool1 --slow-times 0")
    for host in site.network.hosts[1:]:
        host.run(f"ashlar join {site.token}")
    site.first.run("echo y | script -qec 'ashlar server accept --all' /dev/null")
    site.first.run("echo y | script -qec 'ashlar device add --all' /dev/null; ashlar wait healthy --timeout 10m")


def await_agents(site):
    """An agent does not poll while it works, which takes long in emulation."""
    wait_in_guest("the agents", 60, lambda: "disconnected" not in site.first.run("ashlar server agents"))


def add_guest_as_server(site):
    """After the quorum has formed, because an emulated MDM would take most of the guest's CPU."""
    wait_in_guest("the quorum", 60, lambda: "tie-breaker" in site.first.run("ashlar server agents"))
    ashlar(site.first, f"server accept --fingerprint {ashlar(site.guest, f'join {site.token}')['fingerprint']}")
    await_agents(site)
    site.first.run("ashlar device add --disk guest; ashlar wait rebalanced --timeout 10m")


def create_volumes(site):
    ashlar(site.first, "server enable client --server host4")
    site.links = {name: attach(site, site.guest, name) for name in (*MOUNTS, "raw")}
    site.guest.run(f"""head -c 8M /dev/urandom >/srv/data; echo {shlex.quote(WRITER)} >/srv/writer
        dd if=/srv/data of={site.links['raw']} bs=1M oflag=direct conv=fsync
        echo {site.links['fstab']} /mnt/fstab ext4 _netdev,nofail,x-systemd.device-timeout=15min 0 0 >>/etc/fstab""")
    for name in MOUNTS:
        site.guest.run(f"mkdir /mnt/{name}; mkfs.ext4 -q {site.links[name]}")
    site.guest.run("systemctl daemon-reload")


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    """The releases are beside it."""
    directory = tmp_path_factory.mktemp("booted")
    (directory / "shared").mkdir()
    shared = releases.make(directory / "shared", {1: None, 2: "compat/always.c rdma/main.c"})
    return make_image(directory / "image", next(shared.glob("1/*.deb")))


@contextlib.contextmanager
def cluster_and_guest(directory, image):
    shutil.copytree(image.parent / "shared", directory / "shared")
    with contextlib.closing(containers.Network(directory, containers.image("bookworm", []))) as network:
        site = types.SimpleNamespace(network=network, first=network.add(), guest=BootedGuest(network, image, 4))
        network.add()
        network.add()
        create_cluster(site)
        with contextlib.closing(site.guest):
            site.guest.boot()
            yield site


@pytest.fixture(scope="module")
def site(image, tmp_path_factory):
    with cluster_and_guest(tmp_path_factory.mktemp("site"), image) as site:
        add_guest_as_server(site)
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


def add_sds_in_guest(site):
    """Containers have no RDMA adapter."""
    token = ashlar(site.first, "token create --kind sds --name roce")["token"]
    site.guest.run(f"""printf '%s\\n' ASHLAR_MDM=10.0.0.1,10.0.0.2,10.0.0.3 \\
            'ASHLAR_SDS_FLAGS="--name roce --listen 10.0.0.4"' >/etc/default/ashlar-sds
        echo {token} | ashlar token install; systemctl start ashlar-sds
        truncate -s 1G /var/lib/ashlar/sds/disk; chown ashlar /var/lib/ashlar/sds/disk""")
    site.first.run("""ashlar sds add --name roce --address 10.0.0.4
        ashlar device add --sds roce --pool pool1 --path /var/lib/ashlar/sds/disk
        ashlar wait healthy --timeout 10m; ashlar wait rebalanced --timeout 10m""")


def verify_io(guest, link):
    """Returns how many bytes the module has transferred over RDMA."""
    guest.run(f"""head -c 32M /dev/urandom >/run/data; dd if=/run/data of={link} bs=1M oflag=direct conv=fsync
        dd if={link} bs=1M count=32 iflag=direct | cmp - /run/data""")
    return int(guest.run("cat /sys/class/misc/ashlar-ctl/rdma_bytes"))


def test_a_hypervisor_joins_and_uses_a_volume_over_rdma(image, tmp_path):
    """The README's commands."""
    with cluster_and_guest(tmp_path, image) as site:
        site.guest.run(f"ashlar join {ashlar(site.first, 'token create --kind client')['token']}")
        link = attach(site, site.guest, "v1", "8GiB")
        assert verify_io(site.guest, link) == 0
        add_sds_in_guest(site)
        assert verify_io(site.guest, link) >= 1 << 20
        site.guest.shut_down()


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
    site.guest.run(f"""echo {shlex.quote(HUNG_STORAGE)} >/srv/hung
        systemd-run -p Before=ashlar-sdc-shutdown.service -p KillMode=mixed bash -e /srv/hung
        until [ -e /run/hung ]; do sleep 1; done
        dd if=/srv/data of={site.links['raw']} bs=64k count=1 oflag=direct
        cd /sys/kernel/tracing/events/block/block_rq_complete
        echo "dev == $(($(stat -Lc '%Hr << 20 | %Lr' {site.links['raw']})))" >filter; echo 1 >enable""")
    site.guest.shut_down()
    boot(site)
    assert "did not finish" not in site.guest.run("journalctl -b -1 -u ashlar-sdc-shutdown")
    assert re.search(r" FF .*\[0\]", site.guest.run("cat /srv/trace")), "the closed device was not flushed"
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
        site.first.run(f"ashlar volume create {name} --size 8MiB; ashlar volume map {name} --sdc host4-exports")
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
    await_agents(site)
    said = site.first.run("if ashlar upgrade start --release /srv/2 --settle 2 --wait; then exit 1; fi")
    assert "host4" in said and "did not build" in said, said
    assert "OPERATION_PAUSED" in site.first.run("ashlar --json status", check=False)
    assert all(host.run("dpkg-query -Wf '${Version}' ashlar").endswith("-1") for host in site.network.hosts)
    site.guest.shut_down()
    site.guest.boot()
    site.guest.run(f"systemctl start ashlar-wait; cmp -n 8M /srv/data {site.links['raw']}")
    assert "older release's module" in site.guest.run("ashlar host check --role sdc")
