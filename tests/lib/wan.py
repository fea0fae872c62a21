# SPDX-License-Identifier: MIT
"""Long-distance links between the sites of a dev cluster that was started with --netns --sites.

Each site gets a bridge of its own; the third location keeps the cluster's bridge, with the tie-breaker and this host's
clients. A user-space switch joins the three through TAP devices, because not every kernel has netem.
"""
import collections
import fcntl
import itertools
import multiprocessing
import os
import select
import struct
import time

from lib.servers import sh

SITES = ("east", "west", "north")
TUNSETIFF, IFF_TAP_NO_PI = 0x400454CA, 0x1002


def open_tap(name):
    fd = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP_NO_PI))
    return fd


def frames(fd):
    try:
        for _ in range(64):
            yield os.read(fd, 2048)
    except BlockingIOError:
        pass


def switch(taps, delay_s, is_cut):
    site_of, queue = {}, collections.deque()
    while True:
        wait = max(0.0, queue[0][0] - time.monotonic()) if queue else None
        for fd in select.select(taps, [], [], wait)[0]:
            source = taps.index(fd)
            for frame in frames(fd):
                site_of[frame[6:12]] = source
                for to in [site_of[frame[:6]]] if frame[:6] in site_of else range(len(taps)):
                    if to != source and not is_cut[source * len(taps) + to]:
                        queue.append((time.monotonic() + delay_s, taps[to], frame))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*queue.popleft()[1:])


class Wan:
    """Delays every frame between two locations by @delay_ms in each direction. @north: daemons to move there."""

    def __init__(self, cluster, delay_ms, north=()):
        data = cluster.data()
        base = data["base_port"]
        self.bridges = [f"ashw{base}e", f"ashw{base}w"]
        self.taps = []
        for bridge in self.bridges:
            sh("ip", "link", "add", bridge, "type", "bridge")
            sh("ip", "link", "set", bridge, "up")
        for site, bridge in zip(SITES, [*self.bridges, f"ashbr{base}"]):
            self.taps.append(open_tap(f"asht{base}{site[0]}"))
            sh("ip", "link", "set", f"asht{base}{site[0]}", "master", bridge, "up")
        self.is_cut = multiprocessing.RawArray("b", len(SITES) ** 2)
        self.switch = multiprocessing.Process(target=switch, daemon=True,
                                              args=(self.taps, delay_ms / 1000, self.is_cut))
        self.switch.start()
        for name, node in data["nodes"].items():
            if node["site"] != "north" and name not in north:
                sh("ip", "link", "set", f"a{base % 10000}{name}", "master", self.bridges[SITES.index(node["site"])])

    def cut(self, site, *others):
        """Silently drops all traffic between @site and @others, by default everybody."""
        for other in others or SITES:
            for a, b in itertools.permutations((SITES.index(site), SITES.index(other))):
                self.is_cut[a * len(SITES) + b] = 1

    def mend(self):
        self.is_cut[:] = [0] * len(self.is_cut)

    def close(self):
        self.switch.kill()
        self.switch.join()
        for fd in self.taps:
            os.close(fd)
        for bridge in self.bridges:
            sh("ip", "link", "del", bridge)
