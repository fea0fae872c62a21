# SPDX-License-Identifier: MIT
"""In the guest: the faults of softroce.py really stop RDMA traffic, and their repairs restore it."""
import subprocess
import unittest

import client
import softroce


def reaches(port, *options):
    """Whether rping gets data through to a server on the port."""
    with subprocess.Popen(["rping", "-s", "-a", port.address], stderr=subprocess.DEVNULL) as server:
        try:
            client.wait_until("rping", 30, lambda: "LISTEN" in client.run("rdma", "resource", "show", "cm_id"))
            return subprocess.run(["timeout", "8", "rping", "-c", "-a", port.address, "-C", "2", "-V", *options],
                                  check=False).returncode == 0
        finally:
            server.kill()


class SoftRoce(unittest.TestCase):
    def test_device_deleted_and_added(self):
        port = softroce.loopback()
        self.assertTrue(reaches(port))
        port.delete_device()
        self.assertNotIn(port.device, client.run("rdma", "link"))
        port.add_device()
        self.assertTrue(reaches(port))

    def test_one_of_two_networks_cut(self):
        first, second = softroce.Network(1), softroce.Network(2, ports=3)
        first.cut()
        self.assertFalse(reaches(first.ports[1]))
        self.assertTrue(reaches(second.ports[1], "-I", second.ports[2].address))
        self.assertGreater(second.ports[2].counter("sent_pkts"), 0)
        first.restore()
        self.assertTrue(reaches(first.ports[1]))


if __name__ == "__main__":
    client.main()
