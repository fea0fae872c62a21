# SPDX-License-Identifier: MIT
"""What the daemons expect of their host: a recent kernel, and journald's priority prefixes."""
import os
import subprocess

import pytest

from lib.env import BIN
from lib.env import compile_shim, preload
from lib.startup import Sds, refused

# Linux 5.15 knows the seven lowest io_uring setup flags and rejects the others.
OLD_KERNEL = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <liburing.h>
int io_uring_queue_init_params(unsigned n, struct io_uring *ring, struct io_uring_params *p)
{
    __typeof__(io_uring_queue_init_params) *real = dlsym(RTLD_NEXT, __func__);
    return p->flags >> 7 ? -EINVAL : real(n, ring, p);
}
"""


def test_an_old_kernel_is_refused_at_startup(tmp_path):
    shim = compile_shim(tmp_path, OLD_KERNEL)
    refused(Sds(tmp_path).argv, 1, "Linux 5.19 or newer", env={"LD_PRELOAD": preload(shim)})


@pytest.mark.parametrize("program", ["ashlar", "ashlar-mdm", "ashlar-sds", "ashlar-sdc"])
@pytest.mark.parametrize("redirected", [False, True])
def test_log_lines_carry_a_priority_only_for_the_journal(tmp_path, program, redirected):
    log = tmp_path / "log"
    with open(log, "wb") as stderr:
        journal = os.stat(tmp_path if redirected else log)
        env = {"ASHLAR_LOG": "unknown", "JOURNAL_STREAM": f"{journal.st_dev}:{journal.st_ino}"}
        subprocess.run([f"{BIN}/{program}", "--help"], env=env, stderr=stderr, check=True, timeout=60)
    assert " warn event=log_level_unknown" in log.read_text()
    assert log.read_text().startswith("20" if redirected else "<4>20")
