# SPDX-License-Identifier: MIT
"""What a stage can do: build, and run ctest, pytest or a command."""
import collections
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import results
from lib.pressure import machine_pressure
from passes import TEST_FILE

PYTHON = "/usr/bin/python3"
# Left to the log: ninja's progress except every hundredth step, and ctest's announcements.
NOISE = re.compile(r"\[(?!\d+00/)\d+/\d+\] | *Start +\d+: ")
CTEST_FAILURE = re.compile(r"Test +#\d+: (\S+) \.*(?! +Passed)[* ]")


class Abort(Exception):
    """The rest of the stage cannot run."""


def build_directory(preset):
    return "build" if preset == "release" else f"build-{preset}"


class Steps:
    """Runs one stage's commands. In the background they have the lowest priority and print only to the log.

    With `earlier`, the units of a pass on the same sources, only the tests that read the leaves in `changed` run.
    """

    def __init__(self, log, background=False, earlier=None, changed=()):
        self.log, self.background, self.partial = log, background, earlier is not None
        self.changed_tests = set(filter(TEST_FILE.fullmatch, changed))
        self.files = self.changed_tests | {name for name, unit in (earlier or {}).items() if {*unit.reads} & {*changed}}
        self.kept = {name: unit for name, unit in (earlier or {}).items() if name not in self.files}
        self.ran = collections.defaultdict(results.Unit)
        self.pressure = {}  # by failed ctest program
        self.reports = []
        self.process = None
        self.cancelled = False
        log.write_text("")

    @property
    def units(self):
        return {**self.kept, **self.ran}

    @property
    def results(self):
        return results.total(self.units)

    def fail(self, text):
        self.ran[text].results.failed.append(text)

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

    def build(self, preset, *targets):
        self.require("cmake", "--preset", preset, "-DASHLAR_WERROR=ON", "--log-level=WARNING")
        self.require("cmake", "--build", build_directory(preset), *(["--target", *targets] if targets else []))

    def command(self, *argv, reads_tests=False):
        """Counts as one test."""
        if not self.partial or reads_tests and self.changed_tests:
            name, status = " ".join(argv), self.execute(argv)
            self.ran[name].results.add(results.of_status(name, status, machine_pressure()))

    def with_report(self, name, argv, option, env=None):
        """Keeps the JUnit report as STAGE.N.xml, and the stage's tests by duration as STAGE.times."""
        self.reports.append(self.log.absolute().with_suffix(f".{'again' * self.partial}{len(self.reports) + 1}.xml"))
        self.reports[-1].unlink(missing_ok=True)
        status = self.execute([*argv, option, str(self.reports[-1])], env)
        for key, unit in results.of_report(name, self.reports[-1], status, self.pressure, self.partial).items():
            self.ran[key].results.add(unit.results)
            self.ran[key].reads += unit.reads
        times = sorted((row for report in self.reports for row in results.durations(report)), reverse=True)
        if not self.partial:
            self.log.with_suffix(".times").write_text("".join(f"{seconds:8.2f}  {test}\n" for seconds, test in times))

    def ctest(self, preset, *selection):
        whole_output = ("--test-output-size-passed", str(1 << 24), "--test-output-size-failed", str(1 << 24))
        argv = ["ctest", "--test-dir", build_directory(preset), "--output-on-failure", *whole_output,
                "-j", str(len(os.sched_getaffinity(0))), *selection, *(["-L", "reads-tree"] * self.partial)]
        self.with_report("ctest", argv, "--output-junit")

    def pytest(self, *selection, env=None, program=(PYTHON, "-u", "-m", "pytest")):
        if self.partial:
            paths = tuple(word for word in selection if word.startswith("tests/"))
            if not any(not paths or file.startswith(paths) or f"{file}::" in " ".join(paths) for file in self.files):
                return
            env = {**(env or {}), "ASHLAR_TEST_FILES": json.dumps(sorted(self.files))}
        argv = [*program, *selection, "-q", "-rfEs", "--tb=short", "--durations=5", "--maxfail=20",
                "-o", "junit_logging=system-out", "-o", "console_output_style=count"]
        self.with_report("pytest", argv, "--junitxml", env)

    @contextlib.contextmanager
    def sanitizer_reports(self):
        """Yields the environment that collects them. Each is a failure, even if no test noticed its process die."""
        with tempfile.TemporaryDirectory(prefix="ashlar-reports-") as directory:
            os.chmod(directory, 0o1777)  # some daemons run as nobody
            # gcc's UBSan writes only to stderr. It aborts, like a failed assertion, and ASan reports the abort.
            to_file = f"log_path={directory}/report:log_exe_name=1"
            yield {"ASAN_OPTIONS": f"{to_file}:handle_abort=1", "UBSAN_OPTIONS": f"{to_file}:abort_on_error=1"}
            for report in sorted(pathlib.Path(directory).iterdir()):
                text = report.read_text(errors="replace")
                with self.log.open("a") as log:
                    for out in (log, sys.stdout):
                        print(f"-- {report.name}\n{text}", file=out)
                if found := re.search(r"SUMMARY: .*", text):
                    self.fail(f"{report.name}: {found[0]}")
