# SPDX-License-Identifier: MIT
"""In the arm64 guest: a new cluster, then the host's. Arguments: the module, and that cluster's directory."""
import mmap
import os
import pathlib
import platform
import re
import sys

import client
from client import OUT, ashlar, run
from lib import devcluster
from lib.wait import wait_in_guest


def read(device: str, size: int) -> bytes:
    with open(os.open(device, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as disk, mmap.mmap(-1, size) as buffer:
        assert disk.readinto(buffer) == size
        return bytes(buffer)


def write(device: str, data: bytes) -> None:
    with open(device, "r+b") as disk:
        disk.write(data)
        disk.flush()
        os.fsync(disk.fileno())


def new_cluster() -> None:
    cluster = client.Cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB")
    print(ashlar("bench", "--pool", "pool1", "--size", "16MiB", "--runtime", "3", "--verify"))
    agent = client.Agent()
    client.create("v1", "16MiB")
    device, data = client.attach("v1"), os.urandom(8 << 20)
    write(device, data)
    for name in ("sds1", "sds2"):  # each replica serves the data alone
        cluster.control("kill", name)
        assert read(device, len(data)) == data
        cluster.control("start", name)
        ashlar("wait", "healthy", "--timeout", "10m")
    ashlar("volume", "unmap", "v1", "sdc1")
    wait_in_guest("the device's removal", 60, lambda: not client.device_of("v1"))
    agent.end()
    cluster.down()


def cluster_from_x86(directory: str) -> None:
    run("tar", "-xf", f"{OUT}/cluster.tar", "-C", "/")
    cluster = devcluster.Cluster(directory, seconds=900)
    cluster.control("start", "all")
    os.environ.update(re.findall(r"^export (ASHLAR_\w+)=(.*)", cluster.control("env"), re.M))
    ashlar("wait", "healthy", "--timeout", "10m")
    client.Agent()
    device = wait_in_guest("the device of v1", 120, lambda: client.device_of("v1"))
    data = pathlib.Path(OUT, "from-x86").read_bytes()
    assert read(device, len(data)) == data
    write(device, pathlib.Path(OUT, "from-arm64").read_bytes())
    cluster.control("stop", "all")
    run("tar", "--sparse", "-cf", f"{OUT}/cluster.tar", directory)


assert platform.machine() == "aarch64"
run("mount", "--bind", f"{client.TOP}/build/arm64/bin", client.BIN)
client.load_module()
new_cluster()
client.unload_module()
client.load_module()
cluster_from_x86(sys.argv[1])
