# SPDX-License-Identifier: MIT
"""Compiles the release's programs: hardened, with link-time optimization and with a profile."""
import os
import pathlib
import subprocess

from .tools import TOP, Refused, run

HARDENING = ("-DCMAKE_C_FLAGS=-fstack-protector-strong -D_FORTIFY_SOURCE=2",
             *(f"-DCMAKE_{kind}_LINKER_FLAGS=-Wl,-z,relro,-z,now" for kind in ("EXE", "SHARED")))
TRAINED = ("sds/shell", "sdt/shell", "sdr", "cli")
# The training only starts this code. Without a profile, it is optimized as in any other build.
UNTRAINED = ("rdma", "mdm/", "gateway/", "server/", "simulate/")


def make(build: pathlib.Path) -> None:
    subprocess.run(["cmake", "--build", build, "--target", "programs"], check=True)


def compile_with(build: pathlib.Path, profile: str) -> None:
    final = "OFF" if profile == "generate" else "ON"
    run("cmake", "--preset", "release", "-B", build, "-DASHLAR_TESTS=OFF", f"-DASHLAR_FULL_DEBUG={final}",
        f"-DASHLAR_LTO={final}", f"-DASHLAR_PROFILE={profile}", *HARDENING, cwd=TOP)
    make(build)


def train(build: pathlib.Path) -> None:
    for stale in build.rglob("*.gcda"):
        stale.unlink()
    compile_with(build, "generate")
    # The training's cluster must not take the address or credentials of a real one.
    env = {name: value for name, value in os.environ.items() if not name.startswith("ASHLAR_")}
    if subprocess.run([TOP / "tests/bench/train"], env=env | {"ASHLAR_BIN": str(build / "bin")}).returncode:
        raise Refused("the training has failed; it needs io_uring, and --no-training builds without it")
    profiles = [str(path.relative_to(build)) for path in build.rglob("*.gcda")]
    for directory in TRAINED:
        if not any(profile.startswith(f"{directory}/") for profile in profiles):
            raise Refused(f"the training has left no profile of {directory}")
    for profile in profiles:
        if any(part in profile for part in UNTRAINED):
            (build / profile).unlink()


def build_release(build: pathlib.Path, training: bool) -> None:
    """Both passes use one directory, because GCC looks for each profile beside its object file."""
    if training:
        subprocess.run([TOP / "deploy/packages/install", "training"], check=True)
        train(build)
    compile_with(build, "use" if training else "")


def optimization(settings: dict[str, str]) -> str:
    """Describes the build with this CMake cache."""
    lto = "with" if settings.get("ASHLAR_LTO", "").upper() in ("ON", "1", "TRUE", "YES") else "without"
    profile = "with" if settings.get("ASHLAR_PROFILE") == "use" else "without"
    return f"The programs were built {lto} link-time optimization and {profile} a profile."
