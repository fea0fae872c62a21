# SPDX-License-Identifier: MIT
"""In a guest with five virtio disks that have no serial numbers: `device add --all` and `disk wipe`.

The guest has no systemd, so this script passes the leader's orders to ashlar-helper in place of the agent.
"""
import pathlib
import subprocess
from typing import Any

from lib.access import Shell, messages
from lib.agents import WIPE, StandIn
from lib.cluster import DevCluster
from lib.env import BIN
from lib.helper import ask, inventory_of
from lib.terminal import answer

HELPER = [f"{BIN}/ashlar-helper"]
PREPARE = """
ln -sf /proc/self/fd/1 /dev/stdout
/lib/systemd/systemd-udevd --daemon; udevadm trigger --action=add --subsystem-match=block
echo data | dd of=/dev/vdd bs=1M seek=2 conv=fsync status=none
echo , | sfdisk -q /dev/vde; mke2fs -q /dev/vde1; udevadm settle
"""
REVERSE_NAMES = """
cd /sys/bus/virtio/drivers/virtio_blk; all=$(ls -rvd virtio*)
for step in unbind bind; do for device in $all; do echo $device >$step; done; udevadm settle; done
"""


class Agent(StandIn):
    def obey(self, order: Any) -> None:
        if order.verb == WIPE:
            print(ask(HELPER, f"wipe {order.disk_tag}\n".encode()).message)
        self.inventory = {"disks": list(inventory_of(ask(HELPER, b"inspect disks\n")).disks)}


def sh(script: str) -> str:
    return subprocess.check_output(["sh", "-ec", script], text=True)


def main() -> None:
    assert sh("cat /sys/block/vd?/serial") == "" and pathlib.Path("/tmp/vm").is_dir(), "this is not the test's guest"
    subprocess.run(["sh", "-ec", PREPARE], check=True)
    messages()  # slow here, so it must not run while a connection waits
    c = DevCluster("/tmp/cluster/c", "--secure", "--servers", "--mdm", "1", "--sds", "2", "--pgs", "16",
                   "--device-size", "256MiB")
    Agent(c, "host1", print)
    paths = [row["path"] for row in c.ashlar("disk", "list")["disks"]]
    c.ashlar("disk", "exclude", "host1:vdb")
    blank, others = {paths[0], paths[2]}, f"cksum {paths[1]} {paths[3]} {paths[4]}"
    before = sh(others)
    Shell(c)("device", "add", "--all", "--yes", fails="--without-serial")
    output = answer([f"{BIN}/ashlar", "device", "add", "--all"], c.env, "y", lambda: sh(REVERSE_NAMES))
    assert "without a serial number" in output and "2 added" in output, output
    assert [pathlib.Path(path).resolve().name for path in paths] == ["vde", "vdd", "vdc", "vdb", "vda"]
    assert {row["path"] for row in c.ashlar("device", "list")["devices"] if row["state"] == "up"} & {*paths} == blank
    assert sh(others) == before
    assert ask(HELPER, f"locate {b'/dev/vda1'.hex()}\n".encode()).data == b"vda"

    c.ashlar("disk", "wipe", "host1:vda", "host1:vdb", "--yes")
    added = c.ashlar("device", "add", "--all", "--yes", "--without-serial")["disks"]
    assert {row["path"] for row in added} == set(paths[3:])
    c.down()


main()
