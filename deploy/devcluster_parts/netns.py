# SPDX-License-Identifier: MIT
"""One network namespace per daemon, joined by a bridge, so that a daemon can be cut off for real.
The host end of the bridge is how programs on this machine reach the cluster."""
import os
import shutil
import subprocess

from .state import Refused


def _subnet(base_port, network):
    """Of the range set aside for tests of network devices; clusters beside one another have different ones."""
    return f"198.{17 + network}.{base_port // 100 % 254 + 1}"


def _run(*argv, check=True):
    p = subprocess.run(argv, capture_output=True, text=True)
    if check and p.returncode != 0:
        raise Refused(f"{' '.join(argv)}: {p.stderr.strip() or p.stdout.strip()}")
    return p


def usable():
    """None, or why namespaces cannot be had here."""
    if os.geteuid() != 0:
        return "network namespaces need root; run as root, or leave out --netns"
    for tool in ("ip", "nft", "nsenter"):
        if not shutil.which(tool):
            return f"the program '{tool}' is missing (packages iproute2, nftables, util-linux)"
    return None


def ns(cluster, name):
    return f"ash{cluster.data['base_port']}-{name}"


def networks(cluster):
    """Their numbers, from 1. Network N is interface eth(N-1) of every daemon."""
    return range(1, cluster.data.get("networks", 1) + 1)


def _host_if(cluster, name, network=1):
    return f"{'ab'[network - 1]}{cluster.data['base_port'] % 10000}{name}"[:15]


def _bridge(cluster, network=1):
    return f"ashbr{cluster.data['base_port']}" + ("" if network == 1 else f"n{network}")


def address(base_port, number, network=1):
    return f"{_subnet(base_port, network)}.{number}"


def node_addresses(cluster, name):
    """The daemon's IP address on each network."""
    first = cluster.node(name)["ip"]
    return [first] + [address(cluster.data["base_port"], first.split(".")[-1], n) for n in networks(cluster)[1:]]


def host_address(cluster, network=1):
    """Where programs on this machine come from."""
    return address(cluster.data["base_port"], 1, network)


def is_taken(base_port):
    """By another cluster in namespaces: its ports are free on this host."""
    return os.path.exists(f"/sys/class/net/ashbr{base_port}")


def _create_network(cluster, network):
    bridge, inside = _bridge(cluster, network), f"eth{network - 1}"
    # A fixed MAC address: otherwise the bridge borrows that of a port, and changes it when the port is cut.
    _run("ip", "link", "add", bridge, "address", f"02:00:00:00:00:0{network}", "type", "bridge")
    _run("ip", "addr", "add", f"{host_address(cluster, network)}/24", "dev", bridge)
    _run("ip", "link", "set", bridge, "up")
    for name in cluster.nodes:
        space, host = ns(cluster, name), _host_if(cluster, name, network)
        _run("ip", "link", "add", host, "type", "veth", "peer", "name", inside, "netns", space)
        _run("ip", "link", "set", host, "master", bridge, "up")
        _run("ip", "-n", space, "addr", "add", f"{node_addresses(cluster, name)[network - 1]}/24", "dev", inside)
        _run("ip", "-n", space, "link", "set", inside, "up")


def create(cluster):
    for name in cluster.nodes:
        _run("ip", "netns", "add", ns(cluster, name))
        _run("ip", "-n", ns(cluster, name), "link", "set", "lo", "up")
    for network in networks(cluster):
        _create_network(cluster, network)


def destroy(cluster):
    for name in cluster.nodes:
        # With its namespace it would go as well, but some time later, and be in the way of the next cluster.
        for network in networks(cluster):
            _run("ip", "link", "del", _host_if(cluster, name, network), check=False)
        _run("ip", "netns", "del", ns(cluster, name), check=False)
    for network in networks(cluster):
        _run("ip", "link", "del", _bridge(cluster, network), check=False)


def set_links(cluster, names, network, connected):
    """Detaches or attaches the daemons' bridge ports, all at once. They keep their carrier: packets just vanish."""
    master = f"master {_bridge(cluster, network)}" if connected else "nomaster"
    batch = "".join(f"link set {_host_if(cluster, name, network)} {master}\n" for name in names)
    p = subprocess.run(("ip", "-batch", "-"), input=batch, capture_output=True, text=True)
    if p.returncode != 0:
        raise Refused(f"changing the links of network {network}: {p.stderr.strip()}")


def prefix(cluster, name):
    """Enters the network only: 'ip netns exec' would hide mounts made later, such as disks that are plugged in.
    Each namespace stands for a server with a kernel of its own."""
    space = ns(cluster, name)
    return ("nsenter", f"--net=/run/netns/{space}", "env", f"ASHLAR_KERNEL_ID={space}") if cluster.data["netns"] else ()


def isolate(cluster, name, others, direction):
    """Drops packets between the daemon and the given addresses (None: everybody)."""
    space = ns(cluster, name)
    heal(cluster, name)
    rules = ["table inet cut {"]
    for chain, key, hook in (("in", "saddr", "input"), ("out", "daddr", "output")):
        if direction not in ("both", chain):
            continue
        match = f"ip {key} {{ {', '.join(others)} }} drop" if others is not None else 'meta oif != "lo" drop'
        if others is None and chain == "in":
            match = 'meta iif != "lo" drop'
        rules += [f"chain {chain} {{", f"type filter hook {hook} priority 0;", match, "}"]
    rules.append("}")
    p = subprocess.run(("ip", "netns", "exec", space, "nft", "-f", "-"), input="\n".join(rules),
                       capture_output=True, text=True)
    if p.returncode != 0:
        raise Refused(f"nft in namespace {space}: {p.stderr.strip()}")


def heal(cluster, name):
    _run("ip", "netns", "exec", ns(cluster, name), "nft", "delete", "table", "inet", "cut", check=False)
