# SPDX-License-Identifier: MIT
"""The sequence numbers of device labels, by which the MDM recognizes an older image of a disk."""
import pathlib
import struct

from lib.data_protocol import decode, each_field
from lib.gateway import Session
from lib.wait import wait_until

LABEL_OFFSETS = (0, 1 << 20)
SEQUENCE_OFFSET = 16


def sequence_number(path):
    with open(path, "rb") as disk:
        head = disk.read(max(LABEL_OFFSETS) + 4096)
    return max(struct.unpack_from("<Q", head, at + SEQUENCE_OFFSET)[0] for at in LABEL_OFFSETS)


def witnessed(state_dir: str) -> dict[int, int]:
    """The sequence numbers that an SDS has saved, by device ID."""
    path = pathlib.Path(state_dir, "labels")
    message = path.read_bytes()[4:] if path.exists() else b""
    labels = [decode(value) for number, value in each_field(message) if number == 2]
    return {label[1]: label[3] for label in labels}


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
