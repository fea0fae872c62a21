# SPDX-License-Identifier: MIT
"""In the guest: one file system over TCP, then over RDMA, then without an SDS. Argument: the module."""
import platform

import client
import kmod_rdma_lib as rdma
import softroce


def check_transport(fs, transport):
    def all_use_it():
        fs.write_files()
        return {path.transport for path in rdma.active_paths()} == {transport}

    client.wait_until(f"all connections to use {transport}", 30, all_use_it)
    before = rdma.transferred(transport)
    rdma.fio_verify(fs.top / "fio")
    assert rdma.transferred(transport) > before + 8 * rdma.MIB
    client.note(f"verified over {transport}")


def main():
    port = softroce.loopback()
    cluster = client.Cluster("--mdm", "1", "--sds", "3", "--device-size", "512MiB", "--address", port.address)
    client.load_module()
    agent = client.Agent()
    client.create("v", "128MiB")
    dev = client.attach("v")
    fs = rdma.FileSystem(dev, "ext4")
    check_transport(fs, "tcp")
    rdma.load_transport()
    check_transport(fs, "rdma")
    assert rdma.counter("registered")

    rdma.wait_healthy()  # or sds1 may hold the only replica of a PG
    cluster.control("kill", "sds1")
    fs.write_files()
    client.run("fstrim", str(fs.top))
    fs.verify_and_unmount()
    assert not client.number(dev, "checksum_errors")
    client.detach("v")
    agent.end()
    rdma.unload_transport()
    client.unload_module()
    print(f"Linux {platform.release()}\nOK")


if __name__ == "__main__":
    main()
