# SPDX-License-Identifier: MIT
"""The addresses of a dev cluster without network namespaces."""
from __future__ import annotations

import glob
import ipaddress
import json
import os
import pathlib
import subprocess

from .state import Refused

SOFT_ROCE_HINT = "create a Soft-RoCE device with 'rdma link add rxe0 type rxe netdev INTERFACE', or use --transport tcp"


def roce_interfaces() -> set[str]:
    names = set()
    for entry in glob.glob("/sys/class/infiniband/*/ports/*/gid_attrs/ndevs/*"):
        try:
            names.add(pathlib.Path(entry).read_text(encoding="utf-8").strip())
        except OSError:
            pass  # an unused entry of the GID table
    return names


def rdma_addresses() -> list[str]:
    """IPv4 addresses of this host's RoCE and IPoIB interfaces."""
    listing = subprocess.run(["ip", "-json", "address", "show", "up"], capture_output=True, check=True).stdout
    roce = roce_interfaces()
    links = [x for x in json.loads(listing) if x.get("ifname") in roce or x.get("link_type") == "infiniband"]
    return [entry["local"] for link in links for entry in link["addr_info"] if entry["family"] == "inet"]


def choose(transport: str | None, addresses: list[str], netns: bool) -> list[str]:
    """Validates --address; its default is loopback, or with RDMA the first adapter's address."""
    if netns and (addresses or transport == "rdma"):
        raise Refused("--netns has its own TCP-only addresses; it excludes --address and --transport rdma")
    for address in addresses:
        try:
            ipaddress.IPv4Address(address)
        except ValueError as e:
            raise Refused(f"--address {address}: expected an IPv4 address of this host") from e
    if transport != "rdma":
        return addresses or ["127.0.0.1"]
    usable = rdma_addresses()
    if not usable:
        raise Refused(f"--transport rdma: no RDMA adapter has an IPv4 address; {SOFT_ROCE_HINT}")
    if not os.path.exists("/dev/infiniband/rdma_cm"):
        raise Refused("--transport rdma: /dev/infiniband/rdma_cm is missing; run 'modprobe rdma_ucm'")
    if not set(addresses) <= set(usable):
        raise Refused(f"--transport rdma: --address must belong to an RDMA adapter: {', '.join(usable)}")
    return addresses or usable[:1]


def address_of(name: str, addresses: list[str]) -> str:
    """SDSs take the addresses in turn; MDMs take the first."""
    return addresses[(int(name.removeprefix("sds")) - 1) % len(addresses) if name.startswith("sds") else 0]
