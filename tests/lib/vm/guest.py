# SPDX-License-Identifier: MIT
"""A guest in QEMU's software emulation that runs one command in the host's own tree."""
import contextlib
import glob
import gzip
import lzma
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

HERE = os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__)))), "vm")
BASE_MODULES = ("virtio_pci", "virtio_net", "virtio_blk", "9pnet_virtio", "9p", "virtio_rng")
TOP = os.path.dirname(os.path.dirname(HERE))
# The guest mounts its own file systems here: see init.
HIDDEN = ("/tmp", "/run", "/var/tmp", "/var/lib", "/mnt", "/media", "/root")
KERNEL_BOOT_S = 120
ENV_KEPT = re.compile(r"^(ASHLAR_\w+|VM_\w+|LANG|LC_\w+|PYTEST_\w+)$")

# Kernels that tests/compat/debian13 unpacks, named by their Debian suite.
SUITES = ("trixie", "trixie-backports")
DEBIAN13 = os.path.join(TOP, "build", "debian13")


class Refused(Exception):
    """The guest cannot be started; the message says what is missing."""


def version_key(text):
    return [int(n) for n in re.findall(r"\d+", text)]


def default_kernel():
    """The newest ordinary 6.1 kernel with modules (what Debian 12 runs), else the newest of any kind."""
    found = [os.path.basename(p).removeprefix("vmlinuz-") for p in glob.glob("/boot/vmlinuz-*")]
    found = [v for v in found if os.path.isdir(f"/lib/modules/{v}")]
    if not found:
        raise Refused("no kernel with modules is installed; run: deploy/packages/install vm")
    plain = [v for v in found if v.startswith("6.1.") and not re.search(r"cloud|rt", v)]
    return max(plain or found, key=version_key)


def wanted_suite(kernel=None):
    """The suite whose kernel shall run, if any. @kernel: as given by the user, if at all."""
    name = kernel or os.environ.get("ASHLAR_VM_KERNEL")
    return name if name in SUITES else None


def unpacked_kernel(suite):
    """Return: the version of a suite's kernel, and the folder that holds its packages' files."""
    root = os.path.join(DEBIAN13, f"kernel-{suite}")
    try:
        with open(os.path.join(root, "version"), encoding="ascii") as f:
            return f.read().strip(), root
    except FileNotFoundError:
        raise Refused(f"the kernel of {suite} is not unpacked; run: tests/compat/debian13 kernels") from None


def module_files(kernel, names, root="/"):
    """Paths of the modules and what they need, in the order to load them."""
    files = []
    for name in names:
        p = subprocess.run(["modprobe", "-d", root, "-S", kernel, "--show-depends", name], capture_output=True,
                           text=True, check=False)
        if p.returncode:
            raise Refused(f"kernel {kernel} has no module {name}: {p.stderr.strip()}")
        for line in p.stdout.splitlines():
            word = line.split()
            if word[0] == "insmod" and word[1] not in files:
                files.append(word[1])
    return files


def visible_directories():
    """The directories below HIDDEN that the guest needs: source tree, build tree and working directory."""
    wanted = {os.path.realpath(path) for path in (TOP, os.path.join(TOP, "build"), os.getcwd())} | {TOP}
    found = []
    for path in sorted(filter(os.path.isdir, wanted)):
        if path in HIDDEN or f"{path}/".startswith("/tmp/vm/"):
            raise Refused(f"the guest has its own {path}; use another directory")
        if path.startswith(tuple(f"{top}/" for top in HIDDEN)) and not path.startswith(tuple(f"{top}/" for top in found)):
            found.append(path)
    return found


def link(first, second):
    """Joins two guests by a private Ethernet link: eth1, with the addresses 10.80.0.1 and 10.80.0.2."""
    first.link, second.link = socket.socketpair()
    first.link_host, second.link_host = 1, 2


def build_initrd(modules, path, root="/", busybox="busybox"):
    busybox = shutil.which(busybox)
    if not busybox:
        raise Refused("busybox is missing; run: deploy/packages/install vm")
    with tempfile.TemporaryDirectory() as top:
        for name in ("bin", "modules", "proc", "sys", "dev", "r", "host"):
            os.mkdir(os.path.join(top, name))
        shutil.copy(busybox, os.path.join(top, "bin", "busybox"))
        shutil.copy(os.path.join(HERE, "init"), os.path.join(top, "init"))
        os.chmod(os.path.join(top, "init"), 0o755)
        names = [os.path.basename(file).removesuffix(".xz") for file in modules]
        for file, name in zip(modules, names):
            with (lzma.open if file.endswith(".xz") else open)(file, "rb") as source, \
                    open(os.path.join(top, "modules", name), "wb") as target:
                shutil.copyfileobj(source, target)
        if root != "/":
            with open(os.path.join(top, "modules", "directory"), "w", encoding="utf-8") as f:
                f.write(os.path.realpath(os.path.join(root, "lib", "modules")))
        with open(os.path.join(top, "modules", "order"), "w", encoding="utf-8") as f:
            f.writelines(name + "\n" for name in names)
        with open(os.path.join(top, "visible"), "w", encoding="utf-8") as f:
            f.writelines(directory + "\n" for directory in visible_directories())
        names = subprocess.run(["find", ".", "-print0"], cwd=top, capture_output=True, check=True).stdout
        packed = subprocess.run(["cpio", "-0", "-o", "-H", "newc", "--quiet"], cwd=top, input=names,
                                capture_output=True, check=True).stdout
    with open(path, "wb") as f:
        f.write(gzip.compress(packed, 1))


def clock_options() -> str:
    """On a busy host a guest fails to calibrate the TSC, and falls back to the much slower emulated HPET.

    The emulator passes the host's TSC through, and Linux derives BogoMIPS from twice its rate."""
    with open("/proc/cpuinfo", encoding="ascii", errors="replace") as f:
        cpus = f.read()
    rate = re.search(r"^bogomips\s*: ([\d.]+)$", cpus, re.MULTILINE)
    if not rate or not {"constant_tsc", "nonstop_tsc"} <= set(cpus.split()):
        return ""
    return f"tsc_early_khz={round(float(rate[1]) * 500)} tsc=reliable clocksource=tsc "


def script_of(command, directory):
    """What the guest's shell runs: the caller's command in the caller's folder."""
    lines = ["export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
             "export HOME=/root TERM=dumb PYTHONDONTWRITEBYTECODE=1"]
    for key, value in sorted(os.environ.items()):
        if ENV_KEPT.match(key):
            lines.append(f"export {key}={shlex.quote(value)}")
    lines.append(f"cd {shlex.quote(directory)} || exit 125")
    lines.append("exec " + " ".join(shlex.quote(word) for word in command))
    return "\n".join(lines) + "\n"


class Guest:
    """One run. `out` is the folder that the guest sees as /tmp/vm. `counted`: the guest's clock goes on by 1 ns with each
    instruction, however busy the host is (and as the host's while the guest has nothing to do)."""

    def __init__(self, out, kernel=None, memory_mib=2048, cpus=2, disks=(), append="", counted=False):
        self.out = out
        self.root = "/"  # holds lib/modules
        self.busybox = "busybox"
        self.find_kernel(kernel)
        self.memory_mib, self.cpus, self.disks, self.append = memory_mib, cpus, disks, append
        self.counted = counted
        self.link = self.link_host = None
        self.console_path = os.path.join(out, "console.log")

    def find_kernel(self, kernel):
        suite = wanted_suite(kernel)
        self.kernel, self.root = unpacked_kernel(suite) if suite else (kernel or default_kernel(), "/")
        modules = os.path.join(self.root, "lib", "modules", self.kernel)
        self.image = os.path.join(self.root, "boot", f"vmlinuz-{self.kernel}")
        if not os.path.exists(self.image):
            self.image = os.path.join(modules, "vmlinuz")
        if not os.path.exists(self.image) or not os.path.isdir(modules):
            have = ", ".join(sorted(os.path.basename(p) for p in glob.glob("/lib/modules/*"))) or "none"
            raise Refused(f"kernel {self.kernel} is not installed; there are: {have}")
        if not shutil.which("qemu-system-x86_64"):
            raise Refused("qemu-system-x86_64 is missing; run: deploy/packages/install vm")

    def modules(self):
        """Files of what has to be loaded before the host's tree can be mounted, in this order."""
        return module_files(self.kernel, BASE_MODULES, self.root)

    def shares(self):
        return ["-virtfs", "local,path=/,mount_tag=hostroot,security_model=none,readonly=on,multidevs=remap",
                "-virtfs", f"local,path={self.out},mount_tag=results,security_model=none,multidevs=remap"]

    def argv(self, initrd, disk_files):
        # On a busy host the timer is late while the kernel looks whether there is one: it need not look.
        kvm = os.environ.get("ASHLAR_VM_KVM") == "1" and not self.counted  # only the emulator counts instructions
        line = ("console=ttyS0 panic=-1 loglevel=6 rdinit=/init net.ifnames=0 mitigations=off nokaslr no_timer_check "
                "rcupdate.rcu_cpu_stall_timeout=120 " + ("" if kvm or self.counted else clock_options()) + self.append)
        threads, more = ("single", ["-icount", "shift=0"]) if self.counted else ("multi", [])
        accel = "kvm" if kvm else f"tcg,thread={threads}"
        argv = ["qemu-system-x86_64", "-accel", accel, *more, "-cpu", "max,-erms" if self.counted else "max", "-smp", str(self.cpus),
                "-m", str(self.memory_mib), "-display", "none", "-monitor", "none", "-no-reboot", "-nodefaults",
                "-serial", f"file:{self.console_path}", "-serial", "stdio", "-kernel", self.image, "-initrd", initrd,
                "-append", line, "-device", "virtio-rng-pci",
                "-netdev", "user,id=n0,restrict=on", "-device", "virtio-net-pci,netdev=n0,romfile=",
                *self.shares()]
        if self.link:
            argv += ["-netdev", f"socket,id=n1,fd={self.link.fileno()}",
                     "-device", f"virtio-net-pci,netdev=n1,romfile=,mac=02:00:00:80:00:{self.link_host:02x}"]
        for i, file in enumerate(disk_files):
            argv += ["-drive", f"file={file},if=none,id=d{i},format=raw,cache=unsafe,discard=unmap",
                     "-device", f"virtio-blk-pci,drive=d{i},serial=vm{i}"]
        return argv

    def emulate(self, initrd, disk_files, stdout):
        return subprocess.Popen(self.argv(initrd, disk_files), stdin=subprocess.DEVNULL, stdout=stdout,
                                pass_fds=[self.link.fileno()] if self.link else [])

    def start(self, initrd, disk_files, stdout):
        """A stock kernel rarely spins on several emulated CPUs before it starts init. It is then booted once more."""
        process = self.emulate(initrd, disk_files, stdout)
        deadline = time.monotonic() + KERNEL_BOOT_S
        try:
            while process.poll() is None and "init has begun" not in self.console():
                if time.monotonic() > deadline:
                    print("the guest's kernel has not started init; booting it again", file=sys.stderr)
                    self.kill(process)
                    process.wait(60)
                    return self.emulate(initrd, disk_files, stdout)
                time.sleep(0.2)
        except BaseException:
            self.kill(process)
            raise
        return process

    @staticmethod
    def kill(process):
        process.send_signal(signal.SIGKILL)

    @contextlib.contextmanager
    def running(self, command, stdout=None):
        """Boots the guest and yields its process, which is killed on leaving the block."""
        with tempfile.TemporaryDirectory(prefix="ashlar-vm-") as work:
            initrd = os.path.join(work, "initrd")
            build_initrd(self.modules(), initrd, self.root, self.busybox)
            files = []
            for i, size in enumerate(self.disks):
                files.append(os.path.join(work, f"disk{i}"))
                with open(files[-1], "wb") as f:
                    f.truncate(size)
            with open(os.path.join(self.out, "command"), "w", encoding="utf-8") as f:
                f.write(script_of(command, os.getcwd()))
            shutil.copy(os.path.join(HERE, "boot"), self.out)
            for name in ("status", "link-address"):
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(os.path.join(self.out, name))
            if self.link:
                with open(os.path.join(self.out, "link-address"), "w", encoding="ascii") as f:
                    f.write(f"10.80.0.{self.link_host}")
            process = self.start(initrd, files, stdout)
            try:
                yield process
            finally:
                if process.poll() is None:
                    self.kill(process)
                    process.wait(60)

    def run(self, command, timeout_s, stdout=None):
        """Return: the command's exit status; None: the guest did not get so far in time."""
        with self.running(command, stdout) as process, contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(timeout_s)
        return self.status()

    def status(self):
        try:
            with open(os.path.join(self.out, "status"), encoding="utf-8") as f:
                return int(f.read())
        except (FileNotFoundError, ValueError):
            return None

    def console(self):
        try:
            with open(self.console_path, encoding="utf-8", errors="replace") as f:
                return f.read()
        except FileNotFoundError:
            return ""
