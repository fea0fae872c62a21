# SPDX-License-Identifier: MIT
"""The smallest Ceph cluster that serves RBD or S3: one monitor and one OSD in memory, on loopback."""
import contextlib
import os
import subprocess
import uuid

from lib.ports import free_ports, listens
from lib.wait import wait_until

S3_KEYS = {"AWS_ACCESS_KEY_ID": "dummy-id", "AWS_SECRET_ACCESS_KEY": "dummy-secret"}

CONFIGURATION = """[global]
fsid = {fsid}
mon host = {address}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = {home}
admin socket =
log file = {home}/$name.log
mon cluster log file = {home}/cluster.log
crash dir = {home}
mon data = {home}/mon
mon data avail crit = 0
osd data = {home}/osd
osd objectstore = memstore
osd pool default size = 1
osd pool default pg num = 4
osd crush chooseleaf type = 0
"""


@contextlib.contextmanager
def ceph_cluster(home, pool):
    """Yields the environment of its clients."""
    fsid, osd, address = str(uuid.uuid4()), str(uuid.uuid4()), f"[v2:127.0.0.1:{free_ports(1)[0]}]"
    (home / "osd").mkdir(parents=True)
    (home / "ceph.conf").write_text(CONFIGURATION.format(fsid=fsid, address=address, home=home))
    env = {"CEPH_CONF": str(home / "ceph.conf")}

    def run(*argv):
        subprocess.run(argv, env=os.environ | env, check=True, timeout=120)

    def start(*argv):
        daemons.callback(daemons.enter_context(subprocess.Popen([*argv, "-f"], env=os.environ | env)).kill)

    with contextlib.ExitStack() as daemons:
        run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", address, home / "monmap")
        run("ceph-mon", "--mkfs", "-i", "a", "--monmap", home / "monmap")
        start("ceph-mon", "-i", "a")
        run("ceph", "osd", "new", osd, "0")
        run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osd)
        start("ceph-osd", "-i", "0")
        run("ceph", "osd", "pool", "create", pool, "8")
        run("rbd", "pool", "init", pool)
        yield env


class S3Server:
    def __init__(self, home, env):
        self.home, self.env, self.port = home, os.environ | env, free_ports(1)[0]
        self.url = f"http://127.0.0.1:{self.port}"

    def start(self):
        self.process = subprocess.Popen(["radosgw", "-f", f"--rgw-frontends=beast endpoint=127.0.0.1:{self.port}",
                                         f"--rgw-data={self.home}", "--rgw-thread-pool-size=8"], env=self.env)
        wait_until("the S3 server", 60, lambda: listens(self.port))

    def kill(self):
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def s3_server(home):
    with ceph_cluster(home, "unused") as env:
        server = S3Server(home, env)
        key, secret = S3_KEYS.values()
        subprocess.run(["radosgw-admin", "user", "create", "--uid=test", "--display-name=test", f"--access-key={key}",
                        f"--secret={secret}"], env=server.env, check=True, timeout=300, stdout=subprocess.DEVNULL)
        try:
            server.start()
            yield server
        finally:
            server.kill()
