# SPDX-License-Identifier: MIT
"""./run-tests counts what real runs of ctest, cmocka, unittest and pytest did, and leaves no stage out."""
import os
import pathlib
import subprocess
from xml.etree import ElementTree

import pytest

import durations
import main
from lib import namespace
from lib.pressure import machine_pressure
from stages import ISOLATED, STAGES, SUITES, Stage
from steps import Steps

CMOCKA = """
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>
static void talks(void **state) { printf("%9000s\\n", "beyond ctest's default limit"); }
static void absent(void **state) { skip(); }
int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(talks), cmocka_unit_test(absent)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
"""
UNITTEST = """
import unittest
class T(unittest.TestCase):
    def test_a(self): self.skipTest("no")
    def test_b(self): self.skipTest("no")
unittest.main()
"""
PYTEST = """
import pytest
@pytest.fixture
def broken(): raise OSError
def test_good(): pass
def test_bad(): assert 0
def test_error(broken): pass
def test_absent(): pytest.skip("no such device")
"""
CONFTEST = f"""
import sys
sys.path.insert(0, "{pathlib.Path(__file__).parents[1]}")
from lib.runner_plugin import RunnerPlugin
def pytest_configure(config): config.pluginmanager.register(RunnerPlugin(config))
"""
# Logs its name when it runs, and then evaluates an expression.
LOGGING = """
import os, pathlib, pytest, socket, subprocess
{prelude}
def test_{name}():
    with open("logs/ran", "a") as log: print("{name}", file=log)
    assert {check}
"""


@pytest.fixture
def steps(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Steps(tmp_path / "log")


def compile_c(source, *options):
    subprocess.run(["cc", "-xc", "-", *options], input=source, text=True, check=True)


def test_ctest_with_skips_inside_programs(steps, tmp_path):
    build = tmp_path / "build"
    build.mkdir()
    compile_c(CMOCKA, "-lcmocka", "-o", build / "program")
    (build / "script.py").write_text(UNITTEST)
    (build / "CTestTestfile.cmake").write_text(f"""
        add_test(c {build}/program)
        add_test(python /usr/bin/python3 script.py)
        add_test(bad false)
        add_test(unbuilt {build}/missing)""")
    steps.ctest("release")
    assert str(steps.results) == "2 passed, 2 failed, 3 skipped"
    assert "c: absent" in steps.results.skipped


def test_pytest(steps, tmp_path):
    (tmp_path / "test_x.py").write_text(PYTEST)
    steps.pytest("test_x.py")
    assert str(steps.results) == "1 passed, 2 failed, 1 skipped"
    assert steps.results.skipped == ["test_x::test_absent: no such device"]
    times = [line.split() for line in (tmp_path / "log.times").read_text().splitlines()]
    assert len(times) == 4 and "test_x::test_good" in [name for _, name in times]


def test_an_interrupted_pytest_fails(steps, tmp_path):
    (tmp_path / "test_x.py").write_text("def test_good(): pass\ndef test_cut(): raise KeyboardInterrupt\n")
    steps.pytest("test_x.py")
    assert str(steps.results) == "1 passed, 1 failed, 0 skipped"


def test_running_nothing_fails(steps, tmp_path):
    (tmp_path / "build").mkdir()
    steps.ctest("release")
    steps.pytest(".")
    assert str(steps.results) == "0 passed, 2 failed, 0 skipped"


@pytest.mark.parametrize("body", ["char *p = malloc(1); free(p); return *p;", "return 0x7fffffff + argc;"])
def test_an_unnoticed_sanitizer_report_fails(steps, body):
    compile_c(f"#include <stdlib.h>\nint main(int argc, char **argv) {{ {body} }}", "-fsanitize=address,undefined",
              "-fno-sanitize-recover=undefined", "-o", "daemon")
    with steps.sanitizer_reports() as env:
        steps.execute(["./daemon"], env)
    assert len(steps.results.failed) == 1


def test_a_background_stage_overlaps_and_counts(tmp_path, capsys):
    fifo = tmp_path / "fifo"
    subprocess.run(["mkfifo", fifo], check=True)
    run = main.Run(tmp_path)
    run.stages([Stage("back", lambda steps: steps.command("timeout", "60", "grep", "x", str(fifo)), "", beside="a"),
                Stage("a", lambda steps: steps.command("timeout", "60", "tee", str(fifo)), "")])
    assert run.report() == 1
    assert capsys.readouterr().out.endswith("\n1 passed, 1 failed, 0 skipped\n")


def test_a_skip_can_be_a_failure(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "test_x.py").write_text(PYTEST)
    for no_skips in (False, True):
        run = main.Run(tmp_path, no_skips)
        run.stages([Stage("a", lambda steps: steps.pytest("test_x.py", "-k", "good or absent"), "")])
        assert run.report() == no_skips


class Project:
    """A git checkout whose tests use the runner's pytest plugin."""

    def __init__(self, directory):
        self.logs = directory / "logs"
        self.logs.mkdir()
        subprocess.run(["git", "init", "-q"], check=True)
        self.write(".gitignore", "logs\nbuild\n.pytest_cache\n__pycache__\n")
        self.write("pytest.ini", "[pytest]\nmarkers = reads")
        self.write("conftest.py", CONFTEST)

    def write(self, path, text):
        pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
        pathlib.Path(path).write_text(text)

    def add(self, name, check="True", prelude=""):
        self.write(f"tests/system/test_{name}.py", LOGGING.format(name=name, check=check, prelude=prelude))

    def resume(self, function, no_skips=False):
        """The tests that ran, in order, and the stage's results."""
        self.write("logs/ran", "")
        run = main.Run(self.logs, no_skips, resume=True)
        run.stages([Stage("a", function, "")])
        return (self.logs / "ran").read_text().split(), run.finished["a"][0]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Project(tmp_path)


def test_resume_repeats_what_failed_or_changed(project):
    project.write("source", "1")
    subprocess.run("git add . && git -c user.name=test -c user.email=test@example.com commit -qm first", shell=True,
                   check=True)

    def repeated():
        ran, results = project.resume(lambda steps: [
            steps.command("sh", "-c", f"echo {name} >>logs/ran; {name}") for name in ("true", "false")])
        assert str(results) == "1 passed, 1 failed, 0 skipped"
        return ran
    assert (repeated(), repeated()) == (["true", "false"], ["false"])
    for path, text in (("source", "2"), ("untracked", "1"), ("untracked", "2")):
        project.write(path, text)
        assert (repeated(), repeated()) == (["true", "false"], ["false"])


def test_a_pass_lasts_while_its_programs_and_scripts_are_unchanged(project):
    def program(name, version):
        project.write(f"build/bin/{name}", f"#!/bin/sh\necho {name} >>../logs/ran # {version}")
        os.chmod(f"build/bin/{name}", 0o755)

    def configure(seed):
        project.write("build/CTestTestfile.cmake", f"""
            add_test(unselected false)
            add_test(seeds {os.getcwd()}/build/bin/ashlar-sim --seed {seed})
            add_test(fuzz {os.getcwd()}/build/bin/fuzz_x {os.getcwd()}/tests/fuzz/corpus)""")

    def after(change, *arguments):
        change(*arguments)
        ran, results = project.resume(lambda steps: (steps.ctest("release", "-E", "unselected"), steps.pytest()))
        assert str(results) == "3 passed, 0 failed, 0 skipped"
        return sorted(ran)
    for name in ("ashlar-sim", "fuzz_x", "ashlar-sds"):
        program(name, 1)
    project.add("daemons")
    assert after(configure, 1) == ["ashlar-sim", "daemons", "fuzz_x"]
    assert after(project.write, "sds/core/sds.c", "/* the programs stay the same */") == []
    assert after(configure, 2) == after(program, "ashlar-sim", 2) == ["ashlar-sim"]
    assert after(project.write, "tests/fuzz/corpus/new", "") == ["fuzz_x"]
    assert after(program, "ashlar-sds", 2) == after(project.write, "deploy/devcluster", "") == ["daemons"]


@pytest.mark.parametrize("rest", ["raise KeyboardInterrupt", "pytest.skip()", "open('script', 'a').write('edit')",
                                  "open(os.environ['ASAN_OPTIONS'][9:].split(':')[0], 'w').write('SUMMARY: leak')"])
def test_a_doubtful_pass_is_repeated(project, rest):
    project.write("tests/system/test_x.py", LOGGING.format(name="first", check=1, prelude="") + f"def test_2(): {rest}")

    def stage(steps):
        with steps.sanitizer_reports() as env:
            steps.pytest(env=env)
    for _ in range(2):
        project.write("script", "")
        assert project.resume(stage, no_skips=True)[0] == ["first"]


def test_resume_repeats_a_failure_that_names_no_test(project):
    project.write("tests/system/test_x.py", "import atexit, os\ndef test_x(): atexit.register(os._exit, 1)")
    for _ in range(2):
        assert str(project.resume(lambda steps: steps.pytest())[1]) == "1 passed, 1 failed, 0 skipped"


def test_a_pass_is_bound_to_the_selected_build(project, monkeypatch):
    def repeated():
        return project.resume(lambda steps: (steps.command("sh", "-c", "echo soak >>logs/ran"), steps.pytest()))[0]
    project.add("daemons")
    repeated()
    monkeypatch.setenv("ASHLAR_BIN", os.path.abspath("build/other"))
    for version in "12":
        project.write("build/other/ashlar-sds", version)
        assert repeated() == ["soak", "daemons"]
    assert repeated() == []


def test_resume_repeats_only_the_readers_of_a_page(project):
    for page in "abcd":
        project.write(f"docs/{page}.md", "good")
    project.add("opens", "open('docs/a.md').read() != 'bad'")
    project.add("imports", prelude="TEXT = pathlib.Path('docs/b.md').read_text()")
    project.add("declares", prelude="@pytest.mark.reads('docs/b.md')")
    project.add("other")
    project.write("build/CTestTestfile.cmake", """
        add_test(links sh -c "echo links >>../logs/ran")
        add_test(program sh -c "echo program >>../logs/ran")
        set_tests_properties(links program PROPERTIES LABELS unit)
        set_tests_properties(links PROPERTIES LABELS "unit;reads-tree")""")

    def stage(steps):
        steps.ctest("release", "-L", "unit")
        steps.command("sh", "-c", "echo lint >>logs/ran", reads=("tests",))
        steps.command("sh", "-c", "echo soak >>logs/ran")
        steps.pytest("tests/system")

    def after(path=None, text="new"):
        if path:
            project.write(path, text)
        ran, results = project.resume(stage)
        return " ".join(sorted(ran)), results.passed, len(results.failed)
    assert after() == ("declares imports links lint opens other program soak", 8, 0)
    assert after() == ("", 8, 0)
    assert after("docs/c.md") == ("links", 8, 0)
    assert after("docs/b.md") == ("declares imports links", 8, 0)
    assert after("docs/a.md", "bad") == ("links opens", 7, 1)
    assert after() == ("opens", 7, 1)
    assert after("docs/a.md") == ("links opens", 8, 0)
    os.remove("tests/system/test_other.py")
    assert after() == ("links lint", 7, 0)
    project.add("new")
    assert after() == ("links lint new", 8, 0)


def test_a_failure_records_the_pressure(project):
    project.add("bad", "False")
    project.write("build/CTestTestfile.cmake", "add_test(bad false)")
    _, results = project.resume(lambda steps: (steps.pytest(), steps.ctest("release"), steps.command("false")))
    assert ["% over 60 s)" in failure for failure in results.failed] == [bool(machine_pressure())] * 3


def test_recorded_durations_put_the_longest_first(project):
    project.add("fast")
    project.add("slow")
    assert project.resume(lambda steps: steps.pytest())[0] == ["fast", "slow"]
    report = ElementTree.parse(project.logs / "a.1.xml")
    for case, seconds in zip(report.iter("testcase"), ("6.0", "7.0"), strict=True):  # real times depend on the load
        assert float(case.get("time")) >= 0
        case.set("time", seconds)
    report.write(project.logs / "a.1.xml")
    project.write(durations.FILE, "9.0 tests/system/test_deleted.py::test_deleted\n")
    durations.record(project.logs, durations.FILE)
    assert "deleted" not in durations.FILE.read_text()
    (project.logs / "a.passes").unlink()
    assert project.resume(lambda steps: steps.pytest())[0] == ["slow", "fast"]


def test_each_worker_has_its_own_network(project):
    if not namespace.is_possible():
        pytest.skip("network namespaces need root")
    prelude = f"""
from lib.namespace import host_network
def network(): return subprocess.check_output(["readlink", "/proc/self/ns/net"], text=True).strip()
def is_private():
    with host_network(): assert network() == "{os.readlink('/proc/self/ns/net')}" != ""
    pathlib.Path("logs", network()).touch(exist_ok=False)
    subprocess.run("ip netns add same && ip link add same type bridge", shell=True, check=True)
    with socket.create_server(("127.0.0.1", 7000)), socket.create_connection(("127.0.0.1", 7000)):
        return {{"lo", "same"}} <= set(os.listdir("/sys/class/net")) and os.path.exists("/sys/class/net/same/mtu")"""
    for name in "ab":
        project.add(name, "is_private()", prelude)
    _, results = project.resume(lambda steps: steps.pytest("-n", "2", "--dist", "loadgroup", env=ISOLATED))
    assert str(results) == "2 passed, 0 failed, 0 skipped" and not os.path.exists("/run/netns/same")


def test_the_stages_fit_their_suites():
    for suite, minutes in SUITES.items():
        stages = main.select(main.parse([] if suite == "default" else [f"--{suite}"]))
        assert not minutes or sum(stage.minutes for stage in stages if not stage.beside) <= minutes, suite


def test_selection():
    def selected(*argv):
        return [stage.name for stage in main.select(main.parse(argv))]
    assert selected("--deep") == list(STAGES)
    suites = [set(selected(*argv)) for argv in (["--quick"], [], ["--ci"], ["--full"], ["--deep"])]
    assert all(smaller < larger for smaller, larger in zip(suites, suites[1:]))
    assert selected("--quick", "--san") == ["unit", "asan", "tsan"]
    assert selected("--stage", "fuzz", "--stage", "lint") == ["lint", "fuzz"]
    assert set(selected()) < set(selected("--full", "--no-san")) < set(STAGES) - {"asan", "system-asan"}
