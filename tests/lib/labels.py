# SPDX-License-Identifier: MIT
"""The sequence numbers of device labels, by which the MDM recognizes an older image of a disk."""
import struct

from lib.gateway import Session
from lib.wait import wait_until

LABEL_OFFSETS = (0, 1 << 20)
SEQUENCE_OFFSET = 16


def sequence_number(path):
    with open(path, "rb") as disk:
        head = disk.read(max(LABEL_OFFSETS) + 4096)
    return max(struct.unpack_from("<Q", head, at + SEQUENCE_OFFSET)[0] for at in LABEL_OFFSETS)


def wait_outdated(c, images, replicated=False):
    """Until the MDM has heard of a newer label than each image has. @images: paths by device name. Needs a gateway.

    With @replicated, the number must be in the Raft log, where it survives the leader.
    """
    ids = {device["name"]: device["id"] for device in c.ashlar("device", "list")["devices"]}
    imaged = {ids[name]: sequence_number(path) for name, path in images.items()}
    session = Session(c)

    def are_outdated():
        reply = session.post("mdm", query={"what": "map" if replicated else "status"})["query"]
        devices, key = (reply["map"]["devices"], "id") if replicated else (reply["devices"], "device")
        heard = {int(each[key]): int(each["label_seq"]) for each in devices}
        return all(heard.get(device, 0) > number for device, number in imaged.items())
    wait_until("the MDM to hear of newer labels", 30, are_outdated, 0.1)
