# SPDX-License-Identifier: MIT
"""Target nodes with RDMA portals. Soft-RoCE exists only in a guest, so they run beside the host that they serve,
while the MDMs and SDSs stay outside."""
import os
import shutil
from typing import Any

from lib.cluster import DevCluster
from lib.vm import guest
from lib.vm.initiator import Initiator
from lib.wait import wait_in_guest

FIRST_UID = 4000  # a node's uid selects its connections to the cluster
STRICT_VERBS = os.path.join(guest.TOP, "build", "bin", "libstrict_verbs.so")


class RdmaCluster(DevCluster):
    """A cluster with --netns, which is like any other until move_targets()."""

    def __init__(self, *args: Any) -> None:
        self.vm: Initiator | None = None
        self.ports_of: dict[str, int] = {}  # the host has port 1
        self.quirks = ""  # for ASHLAR_STRICT_VERBS
        self.options = ""  # of the nodes that start from now on
        super().__init__(*args)

    def move_targets(self, vm: Initiator) -> None:
        """Each node gets a Soft-RoCE port, with a TCP and an RDMA portal. Its log is in the guest's folder."""
        nodes = {name: node for name, node in self.data()["nodes"].items() if node["kind"] == "sdt"}
        for name, node in nodes.items():
            self.control("kill", name)
            shutil.copytree(os.path.join(node["dir"], "state"), os.path.join(vm.out, name))
        self.vm, self.ports_of = vm, {name: port for port, name in enumerate(nodes, 2)}
        vm.sh(f"""cd {guest.HERE}/inside; python3 -Bc 'import softroce; softroce.Network(1, {len(nodes) + 1})'
            modprobe nvme_rdma; udevadm settle; chmod a+rw /dev/infiniband/*""")
        for name, port in self.ports_of.items():
            vm.sh(f"cp -r /tmp/vm/{name} /run; chown -R {FIRST_UID + port} /run/{name}")
            self.control("start", name)
        wait_in_guest("the RDMA portals", 30, lambda: all(
            node["state"] == "up" and node["nvme_rdma_portals"]
            for node in self.ashlar("target", "list-nodes")["nodes"]))

    def address(self, node: str) -> str:
        return f"10.79.1.{self.ports_of[node]}"

    def netdev(self, node: str) -> str:
        return f"net1p{self.ports_of[node]}"

    def guest_script(self, verb: str, node: str) -> str:
        assert self.vm
        uid, pid, address = FIRST_UID + self.ports_of[node], f"$(cat /run/{node}.pid)", self.address(node)
        rule = f"pref 1 uidrange {uid}-{uid} to {self.vm.address}/24 blackhole"
        gone = f"while grep -qs 'State:.[^Z]' /proc/{pid}/status; do sleep 0.1; done"
        return {
            "start": f"""ulimit -l unlimited
                LD_PRELOAD={STRICT_VERBS} ASHLAR_STRICT_VERBS={self.quirks} setpriv --reuid {uid} \\
                    {self.bin}/ashlar-sdt --state-dir /run/{node} --mdm {self.exports['ASHLAR_MDM']} --spin-us 0 \\
                    --nvme-tcp {address} --nvme-rdma {address} {self.options} >>/tmp/vm/{node}.log 2>&1 &
                echo $! >/run/{node}.pid""",
            "kill": f"kill -KILL {pid}; {gone}",
            "stop": f"kill -TERM {pid}; {gone}",
            "pause": f"kill -STOP {pid}",
            "resume": f"kill -CONT {pid}",
            "isolate-from-cluster": f"ip rule add {rule}",
            "isolate": f"ip rule add {rule}; tc qdisc add dev {self.netdev(node)} root netem loss 100%",
            "rejoin": f"ip rule del {rule}; tc qdisc del dev {self.netdev(node)} root || :",
        }[verb]

    def control(self, verb: str, *args: Any) -> str:
        if self.vm and args and args[0] in self.ports_of:
            return str(self.vm.sh(self.guest_script(verb, args[0])))
        return str(super().control(verb, *args))
