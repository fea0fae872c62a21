# SPDX-License-Identifier: MIT
"""An emulated arm64 guest. Its root is the system that tests/compat/build-arm64 unpacks, with this source tree."""
import pathlib
import subprocess
from typing import IO

from . import guest


class Guest(guest.Guest):
    def __init__(self, out: str, system: str) -> None:
        self.system = system
        super().__init__(out)

    def find_kernel(self, kernel: str | None) -> None:
        self.root, self.kernel = self.system, pathlib.Path(self.system, "kernel").read_text().strip()
        self.image = f"{self.root}/boot/vmlinuz-{self.kernel}"
        self.busybox = f"{self.root}/bin/busybox"

    def modules(self) -> list[str]:
        """Includes the kernel client's dependency, because the guest has no kmod."""
        return list(guest.module_files(self.kernel, (*guest.BASE_MODULES, "libcrc32c"), self.root))

    def start(self, initrd: str, disk_files: list[str], stdout: IO[bytes] | None) -> subprocess.Popen[bytes]:
        line = (f"console=ttyAMA0 panic=-1 loglevel=6 rdinit=/init mitigations=off rcupdate.rcu_cpu_stall_timeout=120 "
                f"system={self.system} tree={guest.TOP}")
        # The machine has one serial port. The command's output needs ttyS1, the second port of a PCI card.
        argv = ["qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a72", "-accel", "tcg,thread=multi",
                "-smp", str(self.cpus), "-m", str(self.memory_mib), "-display", "none", "-no-reboot", "-nodefaults",
                "-serial", f"file:{self.console_path}", "-chardev", "null,id=first", "-chardev", "stdio,id=second",
                "-device", "pci-serial-2x,chardev1=first,chardev2=second", "-device", "virtio-rng-pci",
                "-kernel", self.image, "-initrd", initrd, "-append", line, *self.shares()]
        return subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=stdout)
