# SPDX-License-Identifier: MIT
"""Ports of the daemons under test: below those that the kernel gives to clients (from 32768 on), and of this process
alone, so that a daemon finds its port free also after it was down for a while. What was claimed is marked by a socket that
holds the first port of a range."""
import itertools
import socket

RANGE = 100
BASES = range(10000, 12400, RANGE)  # dev clusters: each also uses BASE + 2411 and following
SINGLE = range(15000, 32000, RANGE)

ours = None


def claim(starts):
    """A socket that holds the first port of a free range; the range is free again once it is closed."""
    for port in starts:
        s = socket.socket()
        try:
            s.bind(("127.0.0.1", port))
            return s
        except OSError:
            s.close()
    raise AssertionError(f"all ranges of ports from {starts[0]} to {starts[-1]} are taken by other tests")


def claim_base():
    """For a dev cluster: the socket to hold, and the value of --base-port."""
    s = claim(BASES)
    return s, s.getsockname()[1]


def is_free(port):
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # remains of old connections are no user
        try:
            s.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False


def listens(port, ip="127.0.0.1"):
    with socket.socket() as probe:
        return probe.connect_ex((ip, port)) == 0


def listens_at(path):
    """For a Unix socket."""
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(path)) == 0


class Single:
    def __init__(self):
        self.held = claim(SINGLE)
        first = self.held.getsockname()[1]
        self.ports = itertools.cycle(range(first + 1, first + RANGE))


def free_ports(count):
    """All different. They come round again after about a hundred, when their daemons have long ended."""
    global ours
    ours = ours or Single()
    found = []
    while len(found) < count:
        port = next(ours.ports)
        if is_free(port):
            found.append(port)
    return found
