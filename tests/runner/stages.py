# SPDX-License-Identifier: MIT
"""The stages of ./run-tests, in their order. A function's name is the stage's, and its docstring describes it."""
import collections.abc
import dataclasses
import os
import re
import subprocess

SUITES = ("quick", "default", "full")  # each includes the previous ones
STAGES = {}

# Other stages run the tests that need ASHLAR_TEST_LONG or the KASAN kernel.
SHORT = "not long_only and not kasan_only"
DEFAULT, FULL = ("-m", f"not full and {SHORT}"), ("-m", f"full and {SHORT}")
LONG = {"ASHLAR_TEST_LONG": "1"}
# System tests mostly wait for timeouts and rebuilds. Guests run one at a time, because emulation uses every CPU.
PARALLEL = ("-n", "3", "--dist", "loadgroup")
# Per test, so that a hang is reported with its stack and the stage continues.
LIMIT, FULL_LIMIT = "--timeout=600", "--timeout=7200"
SYSTEM = ("tests/soak", "tests/system")
GUESTS = ("tests/vm", "--ignore", "tests/vm/test_console.py", "--ignore", "tests/vm/test_kmod_build.py")  # ctest's
KMOD_GUESTS = ("tests/vm/test_kmod.py", "tests/vm/test_kmod_kernels.py")
RDMA_GUESTS = ("tests/vm/test_kmod_rdma.py", "tests/vm/test_rdma_user.py")
DAEMONS = ("ashlar_program_cli", "ashlar-mdm", "ashlar-sds", "ashlar-sdc", "ashlar-gateway", "ashlar_shared",
           "ashlar-sdr", "ashlar-sdt", "ashlar-snmp")


@dataclasses.dataclass
class Stage:
    name: str
    run: collections.abc.Callable
    suite: str
    packages: tuple[str, ...] = ()  # lists in deploy/packages, besides those that every stage needs
    release_build: bool = True
    sanitizer: bool = False
    beside: str | None = None  # runs in the background from the start of that stage, if both are selected


def stage(suite, **properties):
    def register(function):
        name = function.__name__.replace("_", "-")
        STAGES[name] = Stage(name, function, suite, **properties)
        return function
    return register


@stage("quick")
def unit(steps):
    """Unit tests, short simulations, the crash test, fuzz corpora, style"""
    steps.ctest("release", "-LE", "slow")


@stage("default", beside="system", release_build=False)
def releases(steps):
    """Builds the earlier releases for the compatibility tests (cached)"""
    for version in ("0.1.0", "0.2.0"):
        steps.require("tests/compat/build-release", version)


@stage("default", beside="system")
def lint(steps):
    """Linters, and the tests of the linter and of this runner"""
    steps.command("tests/lint/run")
    steps.command("gateway/console/run", "lint")
    steps.pytest("tests/lint", "tests/runner")


@stage("default")
def system(steps):
    """System tests on real daemons, and a minute of the soak test"""
    steps.pytest(*SYSTEM, *DEFAULT, *PARALLEL, LIMIT)


@stage("default")
def compat(steps):
    """Upgrades from the earlier releases"""
    steps.pytest("tests/compat", *DEFAULT, "-n", "2", "--dist", "loadfile")


@stage("default")
def vm(steps):
    """Kernel client and RDMA in guests"""
    steps.pytest(*GUESTS, *DEFAULT)


@stage("full")
def unit_slow(steps):
    """Long simulations, protocol models, benchmark smoke tests"""
    steps.ctest("release", "-L", "slow")


@stage("full", packages=("integration",))
def system_full(steps):
    """The fault matrix, runbooks, third-party clients, the console, planted soak faults"""
    steps.pytest(*SYSTEM, *FULL, *PARALLEL, FULL_LIMIT)


@stage("full", packages=("integration",))
def compat_full(steps):
    """Every upgrade order, old modules, packages, Ansible, Debian 13"""
    steps.pytest("tests/compat", *FULL)


@stage("full")
def vm_kmod(steps):
    """The kernel client over TCP, and on Debian 13's kernels"""
    steps.pytest(*KMOD_GUESTS, *FULL)


@stage("full")
def vm_rdma(steps):
    """The kernel client and libashlar over Soft-RoCE"""
    steps.pytest(*RDMA_GUESTS, *FULL)


@stage("full", packages=("integration", "initiators"))
def vm_full(steps):
    """The remaining guest tests: initiators, Proxmox, os-brick, LUKS, the harness"""
    steps.pytest(*GUESTS, *(f"--ignore={path}" for path in KMOD_GUESTS + RDMA_GUESTS), *FULL)


@stage("full", sanitizer=True, release_build=False)
def asan(steps):
    """Unit tests under ASan and UBSan"""
    steps.build("asan")
    without_programs = "^(tidy|test_tidy|doc_links|test_compare|test_kmod_build|test_vm_console)$"
    steps.ctest("asan", "-L", "unit", "-LE", "slow", "-E", without_programs)


def threaded_tests():
    listing = subprocess.check_output(["ctest", "--test-dir", "build", "-N"], text=True)
    for name in re.findall(r"^ *Test +#\d+: (\w+)$", listing, re.M):
        symbols = subprocess.run(["nm", "-D", f"build/bin/{name}"], capture_output=True, text=True).stdout
        if re.search(r" U (pthread_create|uv_loop_init)\b", symbols):
            yield name


@stage("full", sanitizer=True)
def tsan(steps):
    """Unit tests with threads under TSan"""
    names = list(threaded_tests())
    steps.build("tsan", *names, *DAEMONS)
    steps.ctest("tsan", "-L", "unit", "-LE", "slow", "-R", f"^({'|'.join(names)}|test_install)$")


@stage("full", sanitizer=True, release_build=False)
def system_asan(steps):
    """The default system tests against daemons with ASan and UBSan"""
    steps.build("asan")
    with steps.sanitizer_reports() as env:
        steps.pytest(*SYSTEM, *DEFAULT, *PARALLEL, LIMIT, env=env | {"ASHLAR_BIN": os.path.abspath("build-asan/bin")})


@stage("full", sanitizer=True, packages=("kernel",))
def vm_kasan(steps):
    """Kernel client with KASAN, lockdep and allocation failures (builds a kernel once)"""
    steps.pytest(program=["tests/vm/checks"])


@stage("full", sanitizer=True, release_build=False)
def fuzz(steps):
    """libFuzzer, 30 s per target"""
    steps.command("tests/fuzz/run", "30")


@stage("full", release_build=False)
def switches(steps):
    """Disables each protocol rule in turn; the simulator, the crash test or a unit test must notice"""
    steps.build("switches", "ashlar-sim", "ashlar-crashtest", "test_sds_regroup", "test_sdc_detour")
    steps.command("tests/sim/switches")


@stage("full", release_build=False)
def models_large(steps):
    """Protocol models with large bounds"""
    steps.command("tests/model/check", "--large")


@stage("full")
def soak(steps):
    """30 minutes of random administration, I/O and faults, with a new seed"""
    steps.command("tests/soak/run", "--seconds", "1800", "--every-action")


@stage("full")
def system_long(steps):
    """The system tests that ASHLAR_TEST_LONG=1 lengthens or enables"""
    steps.pytest("tests/system", "-m", "long", *PARALLEL, FULL_LIMIT, env=LONG)


@stage("full", packages=("kernel",))
def vm_long(steps):
    """The guest tests that ASHLAR_TEST_LONG=1 lengthens or enables"""
    steps.pytest(*GUESTS, "-m", "long and not kasan_only", env=LONG)


@stage("full", packages=("kernels",), release_build=False)
def kernels(steps):
    """Compiles the module for every Debian 12 kernel"""
    steps.pytest("tests/vm/test_kmod_build.py")
