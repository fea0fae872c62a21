# SPDX-License-Identifier: MIT
"""In the guest: the kernel client saturates three hard disks of a secure cluster over RDMA. Argument: the module."""
import os
import pathlib

import client
import kmod_rdma_lib as rdma
import softroce
from kmod_tls_lib import install_token, start_agent
from lib.load import Program
from lib.saturation import DELAY_MS, DEPTH, devices, harm
from lib.wait import goes_on

VOLUMES = 4  # a hardware queue takes 128 requests


def provide_disks() -> None:
    """Each serves one request at a time."""
    client.run("modprobe", "null_blk", "nr_devices=3", "gb=1", "memory_backed=1", "irqmode=2", "hw_queue_depth=1",
               f"completion_nsec={DELAY_MS * 1000000}")
    for n in range(3):
        for name, value in ("scheduler", "mq-deadline"), ("nr_requests", "256"), ("rotational", "1"), ("nomerges", "2"):
            pathlib.Path(f"/sys/block/nullb{n}/queue/{name}").write_text(value)
        os.makedirs(f"/tmp/dc/sds{n + 1}")
        os.symlink(f"/dev/nullb{n}", f"/tmp/dc/sds{n + 1}/dev1.img")


def in_flight(dev: str) -> int:
    return sum(map(int, pathlib.Path("/sys/block", os.path.basename(dev), "inflight").read_text().split()))


def main() -> None:
    softroce.loopback()
    provide_disks()
    cluster = client.Cluster("--secure", "--mdm", "1", "--sds", "3", "--pgs", "32", "--transport", "rdma")
    install_token()
    client.load_module()
    rdma.load_transport()
    start_agent()
    devs = []
    for n in range(VOLUMES):
        client.create(f"v{n}", "32MiB")
        devs.append(client.attach(f"v{n}"))
    fio = Program(["fio", "--thread", "--rw=randwrite", "--bs=4k", "--io_size=4M", "--ioengine=libaio", "--direct=1",
                   f"--iodepth={DEPTH // VOLUMES}", "--end_fsync=1", "--verify=crc32c", "--verify_fatal=1",
                   "--aux-path=/tmp", "--group_reporting",
                   *(word for dev in devs for word in ("--name=greedy", f"--filename={dev}"))])
    fio.wait("a full queue", 60, lambda: sum(map(in_flight, devs)) >= DEPTH)
    goes_on(fio.proc, 10)
    client.ashlar("snapshot", "create", "busy", "--volume", "v0")
    print(*fio.proc.communicate(timeout=600), flush=True)
    assert fio.proc.returncode == 0
    assert [device["media"] for device in devices(cluster)] == ["hdd"] * 3
    assert not harm(cluster), harm(cluster)
    assert not cluster.status()["degraded_pgs"]
    assert [client.number(dev, "reconnects") for dev in devs] == [0] * VOLUMES
    assert rdma.transferred("rdma") >= VOLUMES * 8 * rdma.MIB and not rdma.transferred("tcp")
    print("\nOK")


if __name__ == "__main__":
    main()
