# SPDX-License-Identifier: MIT
"""Installs what the tests need, builds, and runs the tests. build/test-logs has each stage's output and times."""
import argparse
import concurrent.futures
import os
import pathlib
import sys
import time

import durations
from results import Results
from stages import STAGES, SUITES
from steps import PYTHON, Abort, Steps

LOGS = pathlib.Path("build/test-logs")
PACKAGES = ("build", "run", "test", "vm", "manual")


def parse(argv=None):
    parser = argparse.ArgumentParser(prog="run-tests", description=__doc__,
                                     epilog="The default suite takes 11 minutes. Times: two cores, after ./quickstart.")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--quick", dest="suite", action="store_const", const="quick", help="unit tests; 4 minutes")
    for suite, text in (("ci", "what continuous integration runs, with --no-skips; 47 minutes"),
                        ("full", "what a release needs; 5 hours by estimate, or batches with --resume"),
                        ("deep", "every stage, with searches and long guests; many hours")):
        which.add_argument(f"--{suite}", dest="suite", action="store_const", const=suite, help=text)
    which.add_argument("--stage", action="append", choices=STAGES, metavar="NAME", help="only this stage; repeatable")
    parser.add_argument("--list", action="store_true", help="list the stages")
    parser.add_argument("--no-skips", action="store_true", help="count a skipped test as a failure")
    parser.add_argument("--resume", action="store_true", help="skip what has passed with the same programs and scripts")
    parser.add_argument("--record-durations", action="store_true",
                        help=f"run nothing, and update {durations.FILE} from the reports in {LOGS}")
    parser.add_argument("--san", action="store_true", help="add the stages asan and tsan")
    parser.add_argument("--no-san", action="store_true", help="leave out the stages that use sanitizers")
    return parser.parse_args(argv)


def select(options):
    suites = list(SUITES)[:list(SUITES).index(options.suite or "default") + 1]
    names = options.stage or [stage.name for stage in STAGES.values() if stage.suite in suites]
    names = names + ["asan", "tsan"] * options.san
    return [stage for stage in STAGES.values() if stage.name in names and not (options.no_san and stage.sanitizer)]


def clock(seconds):
    return "{}:{:02}".format(*divmod(int(seconds), 60))


def over(seconds, minutes):
    return f"  (the goal is {minutes} minutes)" if minutes and seconds > 60 * minutes else ""


class Run:
    def __init__(self, logs, no_skips=False, resume=False):
        self.logs, self.no_skips, self.resume, self.began = logs, no_skips, resume, time.monotonic()
        self.finished = {}  # by stage: its results and seconds
        logs.mkdir(parents=True, exist_ok=True)

    def announce(self, text):
        print(f"\n== {text} (at {clock(time.monotonic() - self.began)})", flush=True)

    def steps(self, name, background=False):
        return Steps(self.logs / f"{name}.log", background, self.resume, self.no_skips)

    def perform(self, name, function, steps):
        began = time.monotonic()
        try:
            function(steps)
        except (Abort, OSError) as error:
            steps.fail(str(error))
        results, seconds = steps.results, time.monotonic() - began
        if self.no_skips:
            results = Results(results.passed, results.failed + [f"skipped: {text}" for text in results.skipped])
        self.finished[name] = results, seconds

    def foreground(self, name, function):
        self.announce(name)
        os.sync()  # or the kernel writes back a build's gigabytes under a later test, whose disks then hang
        self.perform(name, function, self.steps(name))
        return not self.finished[name][0].failed

    def stages(self, stages):
        names = [stage.name for stage in stages]
        background = {}
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            try:
                for stage in stages:
                    if stage.beside in names:
                        continue
                    for other in (other for other in stages if other.beside == stage.name):
                        steps = self.steps(other.name, background=True)
                        background[other.name] = steps, pool.submit(self.perform, other.name, other.run, steps)
                    self.foreground(stage.name, stage.run)
                for name, (steps, future) in background.items():
                    self.announce(f"{name}, started in the background")
                    future.result()
                    print(steps.log.read_text(), end="")
            finally:
                for steps, _ in background.values():
                    steps.cancel()

    def report(self, minutes=None):
        """Returns the exit status."""
        overall = Results()
        print()
        for name, (results, seconds) in self.finished.items():
            print(f"{name:17}{clock(seconds):>7}  {results if results != Results() else 'done'}"
                  + over(seconds, STAGES[name].minutes if name in STAGES else None))
            overall.add(results)
        seconds = time.monotonic() - self.began - self.finished.get("build", (None, 0))[1]
        print(f"{'after the build':17}{clock(seconds):>7}{over(seconds, minutes)}\n")
        for kind in ("skipped", "failed"):
            for name, (results, _) in self.finished.items():
                for text in getattr(results, kind):
                    print(f"{kind} in {name}: {text}")
        print(overall)
        return 1 if overall.failed else 0


def main():
    options = parse()
    if options.list:
        for stage in STAGES.values():
            print(f"{stage.name:18}{stage.suite:9}{stage.run.__doc__}")
        return 0
    if options.record_durations:
        print(f"{durations.FILE} has {durations.record(LOGS, durations.FILE)} tests")
        return 0
    run = Run(LOGS, options.no_skips or options.suite == "ci", options.resume)
    stages = select(options)

    def prepare(steps):
        lists = dict.fromkeys([*PACKAGES, *(name for stage in stages for name in stage.packages)])
        steps.require("deploy/packages/install", *lists)
        steps.require("deploy/packages/fetch-restic", os.path.expanduser("~/.cache/ashlar/restic"))
        steps.require(PYTHON, "-m", "compileall", "-q", "deploy/devcluster_parts")  # it starts thousands of times
        if any(stage.release_build for stage in stages):
            steps.build("release", strict=any(stage.suite not in ("quick", "default") for stage in stages))
    if run.foreground("build", prepare):
        run.stages(stages)
    return run.report(None if options.stage else SUITES[options.suite or "default"])


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
