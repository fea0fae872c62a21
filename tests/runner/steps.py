# SPDX-License-Identifier: MIT
"""What a stage can do: build, and run ctest, pytest or a command."""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import passes
import results
from inputs import Inputs
from lib.pressure import machine_pressure

PYTHON = "/usr/bin/python3"
MAX_FAILURES = 20
# Left to the log: ninja's progress except every hundredth step, and ctest's announcements.
NOISE = re.compile(r"\[(?!\d+00/)\d+/\d+\] | *Start +\d+: ")
CTEST_FAILURE = re.compile(r"Test +#\d+: (\S+) \.*(?! +Passed)[* ]")


class Abort(Exception):
    """The rest of the stage cannot run."""


def build_directory(preset):
    return "build" if preset == "release" else f"build-{preset}"


class Steps:
    """Runs one stage's commands. In the background they have the lowest priority and print only to the log.

    Passes are stored beside the log. With `resume`, a unit that has passed on its present inputs is only counted.
    """

    def __init__(self, log, background=False, resume=False, no_skips=False):
        self.log, self.background, self.no_skips = log, background, no_skips
        self.passes = passes.load(log.with_suffix(".passes")) if resume else {}
        self.results = results.Results()
        self.programs = "build"  # the directory that was built last
        self.is_provisional = False
        self.pressure = {}  # by failed ctest program
        self.reports = []
        self.process = None
        self.cancelled = False
        log.write_text("")

    def fail(self, text):
        self.results.failed.append(text)

    def store_passes(self):
        if not self.is_provisional:
            passes.store(self.log.with_suffix(".passes"), self.passes)

    def resumable(self, step, digest, run):
        """run(kept) runs the units whose names are not in `kept`. It returns them, and whether none was cut short.

        digest(inputs, name, unit) describes a unit's inputs. If they change during the run, its pass is not stored.
        """
        before = Inputs(self.programs)
        self.passes[step] = kept = {
            name: unit for name, unit in self.passes.get(step, {}).items()
            if unit.inputs == digest(before, name, unit) and not (self.no_skips and unit.results.skipped)}
        passes.store(self.log.with_suffix(".passes"), self.passes)
        if kept:
            print(f"{self.log.stem}: {results.total(kept).passed} tests passed on their present inputs", flush=True)
        units, are_whole = run(sorted(kept))
        self.results.add(results.total(kept | units))
        after = Inputs(self.programs)
        for name, unit in units.items():
            unit.inputs = digest(before, name, unit)
            if are_whole and before.is_known and not unit.results.failed and unit.inputs == digest(after, name, unit):
                kept[name] = unit
        self.store_passes()

    def execute(self, argv, env=None):
        if self.cancelled:
            raise Abort("interrupted")
        argv = ["nice", "-n", "19", *argv] if self.background else argv
        with self.log.open("a", buffering=1) as log, subprocess.Popen(
                argv, env=os.environ | (env or {}), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, text=True, errors="replace",
                process_group=0 if self.background else None) as self.process:
            for line in self.process.stdout:
                log.write(line)
                if failure := CTEST_FAILURE.search(line):
                    self.pressure[failure[1]] = machine_pressure()
                if not self.background and not NOISE.match(line):
                    print(line, end="", flush=True)
        return self.process.returncode

    def cancel(self):
        """For a background stage, which the terminal's Ctrl-C does not reach."""
        self.cancelled = True
        if self.process and self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGTERM)

    def require(self, *argv):
        """A preparation: it is counted only if it fails."""
        if status := self.execute(argv):
            raise Abort(f"{' '.join(argv[:4])}: exit status {status}")

    def build(self, preset, *targets, strict=True):
        """Without `strict`, it keeps the directory's flags, and so reuses what ./quickstart has compiled."""
        self.programs = build_directory(preset)
        self.require("cmake", "--preset", preset, *["-DASHLAR_WERROR=ON"] * strict, "--log-level=WARNING")
        self.require("cmake", "--build", self.programs, *(["--target", *targets] if targets else []))

    def command(self, *argv, reads=()):
        """Counts as one test."""
        name = " ".join(argv)

        def run(kept):
            if kept:
                return {}, True
            return {name: results.Unit(results.of_status(name, self.execute(argv), machine_pressure()))}, True
        self.resumable(name, lambda inputs, *_: inputs.of_script(argv[0], reads), run)

    def with_report(self, name, argv, option, is_partial, env=None):
        """Keeps the JUnit report as STAGE.N.xml, and the tests by duration as STAGE.times. Returns units and status."""
        self.reports.append(self.log.absolute().with_suffix(f".{'again' * is_partial}{len(self.reports) + 1}.xml"))
        self.reports[-1].unlink(missing_ok=True)
        status = self.execute([*argv, option, str(self.reports[-1])], env)
        times = sorted((row for report in self.reports for row in results.durations(report)), reverse=True)
        if not is_partial:
            self.log.with_suffix(".times").write_text("".join(f"{seconds:8.2f}  {test}\n" for seconds, test in times))
        return results.of_report(name, self.reports[-1], status, self.pressure, is_partial), status

    def ctest(self, preset, *selection):
        ctest = ("ctest", "--test-dir", build_directory(preset))
        whole_output = ("--test-output-size-passed", str(1 << 24), "--test-output-size-failed", str(1 << 24))

        def listing(*options):
            text = subprocess.run([*ctest, "--show-only=json-v1", *options], capture_output=True).stdout
            return {test["name"]: test for test in json.loads(text or "{}").get("tests", ())}
        tests = listing(*selection)

        def run(kept):
            left = [str(number) for number, name in enumerate(listing(), 1) if name in tests and name not in kept]
            if kept and not left:
                return {}, True
            argv = [*ctest, "--output-on-failure", *whole_output, "-j", str(len(os.sched_getaffinity(0))),
                    *(("-I", f"0,0,0,{','.join(left)}") if kept else selection)]
            units, _ = self.with_report("ctest", argv, "--output-junit", bool(kept))
            return units, "ctest" not in units  # a failure that names no test
        self.resumable(" ".join((*ctest, *selection)),
                       lambda inputs, name, _: name in tests and inputs.of_ctest(tests[name]), run)

    def pytest(self, *selection, env=None, program=(PYTHON, "-u", "-m", "pytest")):
        argv = [*program, *selection, "-q", "-rfEs", "--tb=short", "--durations=5", f"--maxfail={MAX_FAILURES}",
                "-o", "junit_logging=system-out", "-o", "console_output_style=count"]

        def run(kept):
            units, status = self.with_report("pytest", argv, "--junitxml", bool(kept),
                                             {**(env or {}), "ASHLAR_TEST_PASSED": json.dumps(kept)})
            return units, status in (0, 1) and "pytest" not in units and len(results.total(units).failed) < MAX_FAILURES
        self.resumable(" ".join((*program, *selection)),
                       lambda inputs, name, unit: inputs.of_script(name, unit.reads), run)

    @contextlib.contextmanager
    def sanitizer_reports(self):
        """Yields the environment that collects them. Each is a failure, even if no test noticed its process die."""
        with tempfile.TemporaryDirectory(prefix="ashlar-reports-") as directory:
            os.chmod(directory, 0o1777)  # some daemons run as nobody
            # gcc's UBSan writes only to stderr. It aborts, like a failed assertion, and ASan reports the abort.
            to_file = f"log_path={directory}/report:log_exe_name=1"
            self.is_provisional = True  # a report does not name its test, so it voids all new passes
            yield {"ASAN_OPTIONS": f"{to_file}:handle_abort=1", "UBSAN_OPTIONS": f"{to_file}:abort_on_error=1"}
            failures = len(self.results.failed)
            for report in sorted(pathlib.Path(directory).iterdir()):
                text = report.read_text(errors="replace")
                with self.log.open("a") as log:
                    for out in (log, sys.stdout):
                        print(f"-- {report.name}\n{text}", file=out)
                if found := re.search(r"SUMMARY: .*", text):
                    self.fail(f"{report.name}: {found[0]}")
            self.is_provisional = len(self.results.failed) > failures
            self.store_passes()
