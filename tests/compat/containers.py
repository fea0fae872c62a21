# SPDX-License-Identifier: MIT
"""Debian containers that boot systemd, on a private network without any route out."""
import os
import pathlib
import signal
import subprocess
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "ashlar"
BASE = "systemd-sysv,dbus,python3,openssh-server,ca-certificates,ansible-core,fio"
# Works without systemd on the host: the container gets a cgroup2 subtree of its own.
BOOT = """echo $$ >$CGROUP/cgroup.procs
exec nsenter --net=/run/netns/$NETNS unshare --mount-proc --pid --kill-child --cgroup sh -ec '
mount -t tmpfs none /run
mount -t tmpfs none /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
exec systemd-nspawn --boot --quiet --register=no --keep-unit --console=read-only --link-journal=no --resolv-conf=off \\
    --capability=CAP_IPC_LOCK,CAP_NET_ADMIN --directory=root --machine=$NAME --bind=$SHARED:/srv >console.log'
"""


def sh(script, **options):
    return subprocess.check_output(["sh", "-ec", script], text=True, timeout=1800, **options)


def image(suite, packages):
    """A minimal system without Ashlar or a compiler. apt's cache has the dependencies of the given .deb files."""
    root = CACHE / f"container-{suite}"
    if not (root / "complete").exists():
        mirror = sh(f"{ROOT}/deploy/packages/mirror").strip()
        sh(f"""rm -rf --one-file-system {root}; mkdir -p {CACHE}
            mmdebstrap --quiet --variant=apt --include={BASE} --dpkgopt=force-unsafe-io {suite} {root} \\
                'deb {mirror} {suite} main' 'deb {mirror} {suite}-backports main'
            chroot {root} sh -ec 'mkdir -p ~root/.ssh; cd ~root/.ssh; ssh-keygen -q -N "" -t ed25519 -f id_ed25519
                cp id_ed25519.pub authorized_keys; sed "s/^/* /" /etc/ssh/ssh_host_ed25519_key.pub >known_hosts'
            touch {root}/complete""")
    if packages:
        sh(f"""cp {' '.join(map(str, packages))} {root}/tmp; cp /etc/resolv.conf /etc/hosts {root}/etc
            chroot {root} sh -ec 'apt-get -qq update; apt-get -qq install -d --no-install-recommends /tmp/*.deb \\
                librdmacm1 ibverbs-providers rdma-core'
            rm {root}/tmp/*.deb""")
    return root


class Container:
    def __init__(self, network, number):
        self.name, self.shared = f"host{number}", network.directory / "shared"
        self.netns = f"{network.name}-{number}"
        self.directory = network.directory / self.name
        self.cgroup = pathlib.Path(sh("findmnt -nft cgroup2 -o TARGET").strip()) / self.netns
        self.process = None
        hosts = "".join(f"10.0.0.{n} host{n}\n" for n in range(1, 9))
        sh(f"""mkdir {self.directory}; cd {self.directory}; cp -a {network.image} root
            echo {self.name} >root/etc/hostname; echo '{hosts}127.0.0.1 localhost' >root/etc/hosts
            tr -d - </proc/sys/kernel/random/uuid >root/etc/machine-id
            ip netns add {self.netns}
            ip -n {network.name} link add port{number} up master switch type veth peer eth0 netns {self.netns}
            ip -n {self.netns} address add 10.0.0.{number}/24 dev eth0
            for link in lo eth0; do ip -n {self.netns} link set $link up; done""")

    def init_pid(self):
        return next((int(pid) for path in self.cgroup.glob("*/init.scope/cgroup.procs")
                     for pid in path.read_text().split()), None)

    def boot(self):
        self.cgroup.mkdir()
        self.process = subprocess.Popen(["sh", "-ec", BOOT], cwd=self.directory, stdin=subprocess.DEVNULL, env=dict(
            os.environ, CGROUP=self.cgroup, NETNS=self.netns, NAME=self.name, SHARED=self.shared))
        deadline = time.monotonic() + 180
        while not self.init_pid() or self.run("systemctl is-active ssh", check=False).strip() != "active":
            assert self.process.poll() is None and time.monotonic() < deadline, f"{self.name} did not boot"
            time.sleep(0.3)

    def run(self, script, check=True):
        done = subprocess.run(["nsenter", "-a", "-t", str(self.init_pid()), "bash", "-lec", f"export HOME=~; {script}"],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=1800,
                              env={"LANG": "C.UTF-8", "PATH": "/usr/sbin:/usr/bin"}, text=True, check=False)
        assert not check or done.returncode == 0, f"{self.name}# {script}\n{done.stdout[-6000:]}"
        return done.stdout

    def power_off(self, hard=False):
        if self.init_pid():
            os.kill(self.init_pid(), signal.SIGKILL if hard else signal.SIGRTMIN + 4)
        self.process.wait(180)
        sh(f"[ ! -d {self.cgroup} ] || find {self.cgroup} -depth -type d -delete")


class Network:
    def __init__(self, directory, root):
        self.name, self.directory, self.image, self.hosts = f"ashlar-test{os.getpid()}", directory, root, []
        (directory / "shared").mkdir(exist_ok=True)
        sh(f"ip netns add {self.name}; ip -n {self.name} link add switch up type bridge")

    def add(self):
        self.hosts.append(Container(self, len(self.hosts) + 1))
        self.hosts[-1].boot()
        return self.hosts[-1]

    def close(self):
        for host in self.hosts:
            host.power_off(hard=True)
            sh(f"ip netns delete {host.netns}; rm -rf --one-file-system {host.directory}")
        sh(f"ip netns delete {self.name}")
