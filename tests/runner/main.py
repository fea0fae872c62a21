# SPDX-License-Identifier: MIT
"""Installs what the tests need, builds, and runs the tests. Each stage's output is kept in build/test-logs."""
import argparse
import concurrent.futures
import pathlib
import sys
import time

from results import Results
from stages import STAGES, SUITES
from steps import Abort, Steps

LOGS = pathlib.Path("build/test-logs")
PACKAGES = ("build", "run", "test", "vm")


def parse(argv=None):
    parser = argparse.ArgumentParser(prog="run-tests", description=__doc__)
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--quick", dest="suite", action="store_const", const="quick", help="unit tests only")
    which.add_argument("--full", dest="suite", action="store_const", const="full", help="every stage; takes hours")
    which.add_argument("--stage", action="append", choices=STAGES, metavar="NAME", help="only this stage; repeatable")
    parser.add_argument("--list", action="store_true", help="list the stages")
    parser.add_argument("--san", action="store_true", help="add the stages asan and tsan")
    parser.add_argument("--no-san", action="store_true", help="leave out the stages that use sanitizers")
    return parser.parse_args(argv)


def select(options):
    suites = SUITES[:SUITES.index(options.suite or "default") + 1]
    names = options.stage or [stage.name for stage in STAGES.values() if stage.suite in suites]
    names = names + ["asan", "tsan"] * options.san
    return [stage for stage in STAGES.values() if stage.name in names and not (options.no_san and stage.sanitizer)]


def clock(seconds):
    return "{}:{:02}".format(*divmod(int(seconds), 60))


class Run:
    def __init__(self, logs):
        self.logs, self.began = logs, time.monotonic()
        self.finished = {}  # by stage: its results and seconds
        logs.mkdir(parents=True, exist_ok=True)

    def announce(self, text):
        print(f"\n== {text} (at {clock(time.monotonic() - self.began)})", flush=True)

    def steps(self, name, background=False):
        return Steps(self.logs / f"{name}.log", background)

    def perform(self, name, function, steps):
        began = time.monotonic()
        try:
            function(steps)
        except (Abort, OSError) as error:
            steps.results.failed.append(str(error))
        self.finished[name] = steps.results, time.monotonic() - began

    def foreground(self, name, function):
        self.announce(name)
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

    def report(self):
        """Returns the exit status."""
        total = Results()
        print()
        for name, (results, seconds) in self.finished.items():
            print(f"{name:14}{clock(seconds):>7}  {results if results != Results() else 'done'}")
            total.add(results)
        print()
        for kind in ("skipped", "failed"):
            for name, (results, _) in self.finished.items():
                for text in getattr(results, kind):
                    print(f"{kind} in {name}: {text}")
        print(total)
        return 1 if total.failed else 0


def main():
    options = parse()
    if options.list:
        for stage in STAGES.values():
            print(f"{stage.name:14}{stage.suite:9}{stage.run.__doc__}")
        return 0
    stages = select(options)

    def prepare(steps):
        lists = dict.fromkeys([*PACKAGES, *(name for stage in stages for name in stage.packages)])
        steps.require("deploy/packages/install", *lists)
        if any(stage.release_build for stage in stages):
            steps.build("release")
    run = Run(LOGS)
    if run.foreground("build", prepare):
        run.stages(stages)
    return run.report()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
