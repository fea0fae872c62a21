# SPDX-License-Identifier: MIT
"""The guest whose kernel checks itself: a User-Mode Linux, which is a process of the host and has no machine to emulate."""
import os
import signal
import subprocess

from . import guest

NAME = "checks"  # in place of a version
BUILD = os.path.join(guest.HERE, "kernel", "build")


def wanted(kernel=None):
    """Is it this kernel that shall run? @kernel: as given by the user, if at all."""
    return (kernel or os.environ.get("ASHLAR_VM_KERNEL")) == NAME


def folder():
    """Where the kernel is; it is compiled first if that has never been done."""
    p = subprocess.run([BUILD], stdout=subprocess.PIPE, text=True, check=False)
    if p.returncode:
        raise guest.Refused(f"there is no kernel with checks: {BUILD} failed")
    return p.stdout.strip()


class Guest(guest.Guest):
    def find_kernel(self, kernel):
        self.kernel, self.top = NAME, folder()

    def modules(self):
        return ()

    def start(self, initrd, disk_files, stdout):
        if self.counted:
            raise guest.Refused("the kernel with checks goes by the host's clock; leave out --counted")
        if self.link:
            raise guest.Refused("the kernel with checks has no network adapter; leave out --peer")
        with open(os.path.join(self.out, "seed"), "wb") as f:
            f.write(os.urandom(64))
        with open(self.console_path, "wb") as console:
            out = os.dup(1 if stdout is None else stdout.fileno())
            argv = [os.path.join(self.top, "source", "vmlinux"), f"mem={self.memory_mib}M", f"initrd={initrd}",
                    f"uml_dir={os.path.dirname(initrd)}", "con=null", "con0=null,fd:1", f"ssl1=null,fd:{out}",
                    "rdinit=/init", "loglevel=6", "panic=-1", f"results={self.out}", f"modules={self.top}/lib/modules",
                    *(f"ubd{i}={file}" for i, file in enumerate(disk_files)), *self.append.split()]
            try:
                return subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=console, stderr=console, pass_fds=(out,),
                                        start_new_session=True)
            finally:
                os.close(out)

    @staticmethod
    def kill(process):
        os.killpg(process.pid, signal.SIGKILL)  # each process of the guest is one of the host
