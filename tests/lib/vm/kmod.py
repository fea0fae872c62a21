# SPDX-License-Identifier: MIT
"""Builds the kernel client, and runs its tests in a guest."""
import fcntl
import functools
import glob
import os
import shlex
import subprocess

from ..env import LONG
from . import checks, guest

TOP = os.path.dirname(os.path.dirname(guest.HERE))
RUN = os.path.join(guest.HERE, "run")
# Extra warnings and sparse; what either has to say is an error, so that nothing is left of what was not clean.
STRICT = ("W=1", "C=1", "KCFLAGS=-Werror", "CF=-Wsparse-error")
# Five times what an idle machine needs.
TIMEOUT = 14400 if LONG else 900


def kernels():
    """Versions whose headers are installed."""
    found = sorted(os.path.basename(os.path.dirname(p)) for p in glob.glob("/lib/modules/*/build")
                   if os.path.exists(os.path.join(p, "Makefile")))
    if not found:
        raise guest.Refused("no kernel headers are installed; run: deploy/packages/install vm")
    return found


@functools.cache
def debian13_module(suite):
    """These kernels need Debian 13's compiler, so the module is built in a chroot."""
    os.makedirs(guest.DEBIAN13, exist_ok=True)
    with open(os.path.join(guest.DEBIAN13, "lock"), "w", encoding="utf-8") as lock:  # tests may run side by side
        fcntl.flock(lock, fcntl.LOCK_EX)
        p = subprocess.run([os.path.join(TOP, "tests", "compat", "debian13"), "kernels", "module"],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=3600)
    if p.returncode:
        raise RuntimeError(f"sdc-kmod does not compile on Debian 13:\n{p.stdout}")
    return os.path.join(guest.DEBIAN13, f"kmod-{guest.unpacked_kernel(suite)[0]}", "ashlar_sdc.ko")


def module(kernel=None):
    """Builds the module for a kernel (default: the guest's). Return: its path, which is the same in the guest (whose
    /tmp is another). Only what has changed is compiled."""
    if suite := guest.wanted_suite(kernel):
        return debian13_module(suite)
    kernel = kernel or (checks.NAME if checks.wanted() else guest.default_kernel())
    how = [kernel, *STRICT]
    if kernel == checks.NAME:
        how = [os.path.join(checks.folder(), "source"), "ARCH=um", "KCFLAGS=-Werror", "ASHLAR_STRICT_DMA=y"]
    out = os.path.join(TOP, "build", f"kmod-{kernel}")
    os.makedirs(out, exist_ok=True)
    with open(os.path.join(out, "lock"), "w", encoding="utf-8") as lock:  # tests may run side by side
        fcntl.flock(lock, fcntl.LOCK_EX)
        p = subprocess.run([os.path.join(TOP, "sdc-kmod", "build"), "--kernel", how[0], out, *how[1:]],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=1700)
    if p.returncode:
        raise RuntimeError(f"sdc-kmod does not compile for {kernel}:\n{p.stdout}")
    return os.path.join(out, "ashlar_sdc.ko")


def installed(root):
    """Installs Ashlar below `root` and lets DKMS make the module of that. Return: the module, the folder of udev rules."""
    kernel = guest.default_kernel()
    built = os.path.join(root, "dkms")
    env = {**os.environ, "DESTDIR": root}
    subprocess.run(["cmake", "--install", os.path.join(TOP, "build"), "--prefix", "/usr"], env=env, check=True,
                   stdout=subprocess.DEVNULL, timeout=600)
    source = glob.glob(f"{root}/usr/src/ashlar-sdc-*")[0]
    version = source.rsplit("-", 1)[1]
    os.makedirs(built, exist_ok=True)
    p = subprocess.run(["dkms", "build", "--sourcetree", f"{root}/usr/src", "--dkmstree", built, "-k", kernel,
                        f"ashlar-sdc/{version}"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                       timeout=1700)
    if p.returncode:
        logs = "".join(open(f, encoding="utf-8").read() for f in glob.glob(f"{built}/ashlar-sdc/*/build/make.log"))
        raise RuntimeError(f"dkms: {p.stdout}\n{logs}")
    return glob.glob(f"{built}/ashlar-sdc/{version}/{kernel}/*/module/ashlar_sdc.ko*")[0], f"{root}/usr/lib/udev/rules.d"


def run_inside(*scripts, timeout=600, options=()):
    """Runs scripts of tests/vm/inside one after the other in one guest; each is a name and arguments."""
    lines = [shlex.join(["/usr/bin/python3", os.path.join(guest.HERE, "inside", name), *args]) for name, *args in scripts]
    argv = [RUN, "--timeout", str(timeout), *options, "--", "sh", "-c", " && ".join(lines)]
    return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                          timeout=timeout + 60)


def run(*scripts, options=()):
    """Like run_inside(), for unittest scripts that must all pass."""
    p = run_inside(*scripts, timeout=TIMEOUT, options=options)
    print(p.stdout)
    assert p.returncode == 0, p.stdout
    assert p.stdout.count("\nOK") == len(scripts), p.stdout
