# SPDX-License-Identifier: MIT
"""Scattered 4 KiB writes through libashlar, and the raw space that they take from day to day."""
import argparse
import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import random
import statistics
import threading
import time
from collections.abc import Iterator

from lib.wait import wait_until
from paired import Side

BLOCK, MIB = 4096, 1 << 20
READ_ONLY = 1
KEEP = 7
BURST_DEPTH = 8
FILL_STEP_MIB = 256
# Name: whether the pool seals, and how many snapshots it keeps.
ROWS = {"sealed": (True, 0), "sealed-snapshots": (True, KEEP), "mirrored-snapshots": (False, KEEP)}
PATTERNS = ("spread", "burst")

Changes = dict[int, bytes]  # by offset


class Volume:
    def __init__(self, lib: ctypes.CDLL, handle: ctypes.c_void_p) -> None:
        self.lib, self.handle = lib, handle

    def write(self, offset: int, data: bytes) -> None:
        assert self.lib.ash_pwrite(self.handle, data, ctypes.c_size_t(len(data)), ctypes.c_uint64(offset), 0) == 0

    def read(self, offset: int, size: int) -> bytes:
        data = ctypes.create_string_buffer(size)
        assert self.lib.ash_pread(self.handle, data, ctypes.c_size_t(size), ctypes.c_uint64(offset)) == 0
        return data.raw

    def write_all(self, changes: Changes, depth: int = 1) -> None:
        def write_share(first: int) -> None:
            for offset in list(changes)[first::depth]:
                self.write(offset, changes[offset])
        with concurrent.futures.ThreadPoolExecutor(depth) as pool:
            list(pool.map(write_share, range(depth)))


@contextlib.contextmanager
def opened(side: Side, name: str, flags: int = 0) -> Iterator[Volume]:
    """The volume must be mapped. The library is that of --bin, also for a baseline's cluster."""
    os.environ.update(side.exports)
    lib = ctypes.CDLL(str(next(pathlib.Path(side.args.bin).parent.rglob("libashlar.so"))))
    client, handle = ctypes.c_void_p(), ctypes.c_void_p()
    assert lib.ash_connect(None, ctypes.byref(client), None) == 0
    assert lib.ash_open(client, name.encode(), flags, 10000, ctypes.byref(handle), None) == 0
    yield Volume(lib, handle)
    lib.ash_close(handle)
    lib.ash_disconnect(client)


def draw_changes(rng: random.Random, mib: int, percent: float, size: int = BLOCK) -> Changes:
    places = mib * MIB // size
    return {place * size: rng.randbytes(size) for place in rng.sample(range(places), int(places * percent / 100))}


def first_contents(chunk: int) -> bytes:
    return random.Random(chunk).randbytes(MIB)


def raw_bytes(side: Side) -> int:
    """Extents in use, with their dead shards and holes."""
    return sum(device["used_bytes"] for device in side.ashlar("device", "list")["devices"])


@contextlib.contextmanager
def sampling(side: Side) -> Iterator[list[float]]:
    """Appends raw space / data to the list once a second."""
    samples: list[float] = []
    stop = threading.Event()

    def sample() -> None:
        began = time.monotonic()
        while not stop.wait(began + len(samples) - time.monotonic()):
            samples.append(raw_bytes(side) / MIB / side.args.mib)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sampler = pool.submit(sample)
        try:
            yield samples
        finally:
            stop.set()
        sampler.result()


def sleep_until(moment: float) -> None:
    time.sleep(max(moment - time.monotonic(), 0))


def fill(side: Side, seals: bool) -> None:
    """Seals in steps, so that memory-backed disks never hold mirrors of everything."""
    side.volume("v", f"{side.args.mib}MiB")
    if seals:
        side.ashlar("pool", "set", "pool1", "--erasure-code", "4+2", "--compression", "zstd",
                    "--seal-after", side.args.day)
    with opened(side, "v") as volume:
        for first in range(0, side.args.mib, FILL_STEP_MIB):
            for chunk in range(side.args.mib)[first:first + FILL_STEP_MIB]:
                volume.write(chunk * MIB, first_contents(chunk))
            if seals:
                side.ashlar("volume", "seal", "v", "--wait", "--timeout", 3600, timeout=None)
    if seals:
        wait_until("the mirrors to be freed", 60, lambda: raw_bytes(side) < (1.55 * side.args.mib + 14) * MIB,
                   pause=0.5)


def write_day(volume: Volume, changes: Changes, pattern: str, began: float, seconds: float) -> float:
    """Returns how long the writes took."""
    sleep_until(began + (seconds / 2 if pattern == "burst" else 0))
    first = time.monotonic()
    if pattern == "burst":
        volume.write_all(changes, BURST_DEPTH)
    else:
        for index, (offset, data) in enumerate(changes.items()):
            sleep_until(began + seconds * index / len(changes))
            volume.write(offset, data)
    took = time.monotonic() - first
    sleep_until(began + seconds)
    return took


def verify(side: Side, name: str, days: list[Changes]) -> None:
    by_chunk: list[Changes] = [{} for _ in range(side.args.mib)]
    for changes in days:
        for offset, data in changes.items():
            by_chunk[offset // MIB][offset % MIB] = data
    with opened(side, name, READ_ONLY) as volume:
        for chunk, changes in enumerate(by_chunk):
            expected = bytearray(first_contents(chunk))
            for offset, data in changes.items():
                expected[offset:offset + len(data)] = data
            assert volume.read(chunk * MIB, MIB) == expected, f"chunk {chunk} of {name} differs"


def measure_space(args: argparse.Namespace, row: str, pattern: str, port: int) -> str:
    """Snapshot sN is taken before day N. The oldest is deleted only after its successor exists."""
    seals, keep = ROWS[row]
    rng = random.Random(1)
    days: list[Changes] = []
    took = []
    with contextlib.ExitStack() as stack:
        side = Side(stack, args, args.bin, port, "--sds", 7, "--replicas", 3,
                    "--device-size", f"{4 * args.mib + 256}MiB")
        fill(side, seals)
        with opened(side, "v") as volume, sampling(side) as samples:
            for day in range(args.days):
                days.append(draw_changes(rng, args.mib, args.percent, args.write_kib << 10))
                began, first = time.monotonic(), len(samples)
                if keep:
                    side.ashlar("snapshot", "create", f"s{day}", "--volume", "v")
                if keep and day >= keep:
                    side.ashlar("snapshot", "delete", f"s{day - keep}")
                took.append(write_day(volume, days[-1], pattern, began, args.day))
                if args.verbose:
                    print(f"{row}, {pattern}, day {day + 1}:", *(f"{s:.2f}" for s in samples[first:]), flush=True)
        verify(side, "v", days)
        for day in range(args.days)[max(args.days - keep, 0):]:
            side.ashlar("volume", "map", f"s{day}", "sdc1", "--read-only")
            verify(side, f"s{day}", days[:day])
    return (f"{row}, {pattern}: raw space / data at first {samples[0]:.2f}, peak {max(samples):.2f}, "
            f"mean of the second half {statistics.mean(samples[len(samples) // 2:]):.2f}; {len(samples)} samples, "
            f"a day's writes took {statistics.median(took):.1f} s, data verified")


def space(args: argparse.Namespace) -> None:
    """Each row and pattern has a cluster and a process of its own. They mostly wait, so all run at once."""
    runs = [(row, pattern) for row in args.row or ROWS for pattern in args.pattern or PATTERNS]
    with concurrent.futures.ProcessPoolExecutor(len(runs)) as pool:
        results = [pool.submit(measure_space, args, *run, args.base_port + 100 * i) for i, run in enumerate(runs)]
        for result in results:
            print(result.result(), flush=True)


def add_space_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("the part 'space'")
    group.add_argument("--row", choices=ROWS, action="append")
    group.add_argument("--pattern", choices=PATTERNS, action="append")
    group.add_argument("--days", type=int, default=20)
    group.add_argument("--day", type=int, default=30, metavar="SECONDS", help="also the pool's --seal-after")
    group.add_argument("--percent", type=float, default=2, help="of the volume, overwritten each day")
    group.add_argument("--write-kib", type=int, default=4, choices=[4 << n for n in range(9)])
    group.add_argument("--verbose", action="store_true", help="print all samples")
