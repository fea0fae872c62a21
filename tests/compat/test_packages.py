# SPDX-License-Identifier: MIT
"""The Debian packages build, pass lintian, install, serve verified I/O, and keep their data when purged."""
import gzip
import os
import subprocess

import pytest

pytestmark = pytest.mark.full

# Runs $SCRIPT in a throwaway copy-on-write view of this host, with the packages in /mnt.
SANDBOX = """
mkdir -p scratch && mount -t tmpfs none scratch && mkdir scratch/upper scratch/work scratch/root
mount -t overlay none -o lowerdir=/,upperdir=scratch/upper,workdir=scratch/work scratch/root
mount --rbind /dev scratch/root/dev
mount -t proc none scratch/root/proc
mount --bind . scratch/root/mnt
ip link set lo up
chroot scratch/root sh -exc "$SCRIPT"
"""
LIFE_CYCLE = """
dpkg -i /mnt/*.deb
getent passwd ashlar
dkms status ashlar-sdc | grep installed
test "$(systemctl is-enabled ashlar-sds)" = disabled
printf '#include <ashlar.h>\\nvoid *use = ash_connect; int main(void) { return 0; }' >/mnt/user.c
cc /mnt/user.c $(pkg-config --cflags --libs ashlar) -o /mnt/user
/mnt/user
/usr/bin/python3 -c 'from ashlar_api import Client'

mkdir /mnt/bin
ln -s /usr/bin/ashlar /usr/sbin/ashlar-* /mnt/bin
/mnt/source/deploy/devcluster up --dir /mnt/cluster --bin /mnt/bin --mdm 1 --sds 2 --pgs 64
eval "$(/mnt/source/deploy/devcluster env --dir /mnt/cluster)"
ashlar volume create v1 --size 16MiB
ashlar volume map v1 sdc1
ashlar nbd --volume v1 --socket /mnt/v1.sock &
uri='nbd+unix:///v1?socket=/mnt/v1.sock'
timeout 60 sh -c "until nbdinfo --size '$uri'; do sleep 0.2; done"
head -c 16M /dev/urandom >/mnt/image
nbdcopy /mnt/image "$uri"
nbdcopy "$uri" - | cmp - /mnt/image

mkdir -p /var/lib/ashlar
cp -a /mnt/cluster/mdm1/state /var/lib/ashlar/mdm
dpkg --purge $(for deb in /mnt/*.deb; do dpkg-deb --field $deb Package; done)
test ! -e /usr/sbin/ashlar-mdm
test ! -e /usr/lib/python3/dist-packages/ashlar_api
test -s /var/lib/ashlar/mdm/identity
"""


def test_lintian_reports_no_errors(packages):
    assert subprocess.run(["lintian", "--fail-on", "error", *packages.glob("*.changes")], check=False).returncode == 0


def test_the_man_page_describes_the_commands_of_objects(packages, tmp_path):
    subprocess.run(["dpkg-deb", "--extract", *packages.glob("ashlar-common_*.deb"), tmp_path], check=True)
    assert b'.SS "volume create"' in gzip.decompress((tmp_path / "usr/share/man/man1/ashlar.1.gz").read_bytes())


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
def test_install_use_and_purge(packages):
    done = subprocess.run(["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", SANDBOX],
                          cwd=packages, env=dict(os.environ, SCRIPT=LIFE_CYCLE), timeout=1800, check=False)
    assert done.returncode == 0
