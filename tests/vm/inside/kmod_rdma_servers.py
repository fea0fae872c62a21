# SPDX-License-Identifier: MIT
"""In the second guest: an RDMA cluster that kmod_rdma.py controls over the private link."""
import os
import xmlrpc.server

import client
import softroce

ADDRESS, PORT = "10.80.0.2", 8000


def environment():
    return {key: value for key, value in os.environ.items() if key.startswith("ASHLAR_")}


def main():
    port = softroce.Port("eth1", ADDRESS)
    cluster = client.Cluster("--mdm", "1", "--sds", "3", "--device-size", "512MiB", "--transport", "rdma")
    server = xmlrpc.server.SimpleXMLRPCServer((ADDRESS, PORT), allow_none=True, logRequests=False)
    for function in (environment, cluster.control, cluster.send_signal, cluster.down, port.delete_device,
                     port.add_device):
        server.register_function(function)
    server.serve_forever()


if __name__ == "__main__":
    main()
