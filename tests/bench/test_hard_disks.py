#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Fair shares, rebuild times and minimums on hard disks that reorder, in the cluster model's virtual time.

usage: test_hard_disks.py ASHLAR_BENCH_CLUSTER [CLASS...]"""
import subprocess
import sys
import unittest

SMALL = ("--devices 1 --device-size 8GiB --volume-size 1GiB --checksum-cache 256MiB --limit-iops 0 --limit-bandwidth 0 "
         "--spare 34 ")
SIX_DISKS = SMALL + "--sds 6 --fault-sets 6 --pgs 128 --volumes 8"
THREE_DISKS = SMALL + "--sds 3 --fault-sets 3 --pgs 64 --volumes 3"
# The model's defaults, with disks and volumes at 1/64 of their size.
LARGE = ("--device-size 26GiB --volume-size 2GiB --volumes 31 --pgs 1024 --checksum-cache 256MiB "
         "--grace 9 --rebuild share")

LIGHT = "load light volumes=1 size=4KiB reads=50"
STREAM = "load stream volumes=8 depth=32 size=1MiB sequential=1"
WRITER = "load others volumes=1-30 depth=16; load writer volumes=31 depth=16 reads=0 size=4KiB sequential=1"
FAULT_SET = "power-off 1; power-off 5; power-off 9"


def measure(label, seconds, after=2):
    return f"run {after}s; mark -; run {seconds}s; mark {label}"


def run(options, *statements):
    """The fields of each guest's lines, by mark and guest; those of the cluster have the guest None."""
    output = subprocess.run([PROGRAM, *options.split(), "--timeline", "; ".join(statements)],
                            check=True, stdout=subprocess.PIPE, text=True).stdout
    results = {}
    for line in output.splitlines():
        if line.startswith(("result=load ", "result=mark ")):
            print(line)
            fields = dict(word.split("=", 1) for word in line.split()[1:])
            key = fields.pop("mark"), fields.pop("load", None)
            results[key] = {name: float(value) for name, value in fields.items()}
    return results


class Shares(unittest.TestCase):
    def assert_keeps(self, beside, alone, share):
        self.assertGreaterEqual(beside["iops"], share * alone["iops"])

    def test_a_light_guest_beside_a_stream(self):
        for seed, reads, share in (1, 0, 0.15), (3, 0, 0.15), (1, 100, 0.13):
            with self.subTest(seed=seed, reads=reads):
                options, stream = f"{SIX_DISKS} --seed {seed}", f"{STREAM} reads={reads}"
                got = run(options, LIGHT, stream, measure("both", 15, 5))
                got |= run(options, LIGHT, measure("alone", 15, 5)) | run(options, stream, measure("alone", 8))
                self.assert_keeps(got["both", "light"], got["alone", "light"], share)
                self.assert_keeps(got["both", "stream"], got["alone", "stream"], 0.5)

    def test_a_light_guest_joins_a_stream(self):
        """No zone opens any more, so each of its writes takes two accesses."""
        got = run(SIX_DISKS, f"{STREAM} reads=0", measure("alone", 8), LIGHT, measure("both", 12))
        self.assertGreater(got["both", "light"]["iops"], 26)
        self.assert_keeps(got["both", "stream"], got["alone", "stream"], 0.5)

    def test_a_light_guest_beside_a_stream_on_last_replicas(self):
        """Its writes also wait for the journal."""
        got = run(SIX_DISKS, "power-off 1; until degraded; run 2s", f"{STREAM} reads=100",
                  "load light volumes=1 size=4KiB reads=0", measure("both", 12))
        self.assertLess(got["both", "light"]["p99_ms"], 200)

    def test_a_light_guest_beside_the_drain_of_a_full_cache(self):
        got = run(f"{THREE_DISKS} --ssd-cache 256MiB", "cache all; run 8s",
                  "load busy volumes=2-3 depth=32 reads=10 size=32KiB; run 8s",
                  "load light volumes=1 reads=100 size=4KiB", measure("full", 10), "end busy", measure("alone", 3, 1))
        self.assert_keeps(got["full", "light"], got["alone", "light"], 0.15)
        self.assertGreater(got["full", "busy"]["iops"], 600)

    def test_light_guests_beside_a_rebuild_beyond_its_share(self):
        got = run(f"{SIX_DISKS} --rebuild share --grace 2", "load light volumes=1-6 size=4KiB reads=50; run 3s",
                  "power-off 1; until building", measure("rebuild", 10))
        self.assertLess(got["rebuild", "light"]["p99_ms"], 120)
        self.assertGreater(got["rebuild", None]["sent_mib"], 500)


class Rebuilds(unittest.TestCase):
    """Each may take 1.2 times as long as without precedences and without limits on opening sessions."""
    FOUR_DISKS = f"{SMALL} --sds 4 --fault-sets 4 --volumes 6 --volume-size 512MiB --spare 25 --rebuild share"

    def seconds(self, options, load, event):
        got = run(f"{self.FOUR_DISKS} {options}", f"load guests {load}; run 3s", event,
                  "until building; mark -; until healthy; mark rebuild")
        return got["rebuild", None]["seconds"]

    def test_beside_guests_at_queue_depth_1(self):
        self.assertLess(self.seconds("--pgs 64 --grace 2", "volumes=all", "crash 1"), 1.2 * 42.5)

    def test_a_resync_of_many_small_pgs(self):
        self.assertLess(self.seconds("--pgs 2048", "volumes=1", "crash 1; run 5s; start 1"), 1.2 * 8.8)


class Minimums(unittest.TestCase):
    def test_a_sequential_writer_through_the_loss_of_a_fault_set(self):
        """Its limit equals its minimum, so it cannot make up for a delay. Last replicas leave it slightly short.

        The IOPS vary by 2% with the seed, so their bounds apply to a mean, and lie a little below it."""
        timeline = (WRITER, measure("steady", 3), FAULT_SET, measure("grace", 7), measure("rebuild", 6))
        runs = [run(f"{LARGE} --guest-min 500 --seed {seed}", *timeline) for seed in (1, 2, 3)]
        without, got = run(LARGE, *timeline), runs[0]
        self.assertGreater(got["rebuild", None]["sent_mib"], 0.85 * without["rebuild", None]["sent_mib"])
        for mark, iops, kept in ("steady", 495, 0.9), ("grace", 475, 0.88), ("rebuild", 475, 0.9):
            with self.subTest(mark):
                self.assertGreaterEqual(sum(r[mark, "writer"]["iops"] for r in runs) / len(runs), iops)
                self.assertGreaterEqual(got[mark, "others"]["iops"], kept * without[mark, "others"]["iops"])

    def test_unmarked_requests_do_not_hold_up_the_marked_ones(self):
        got = run(f"{LARGE} --guest-min 500 --limit-iops 0", WRITER, measure("steady", 5))
        self.assertGreaterEqual(got["steady", "writer"]["least_iops"], 500)


if __name__ == "__main__":
    PROGRAM = sys.argv.pop(1)
    unittest.main()
