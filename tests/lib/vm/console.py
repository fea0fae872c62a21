# SPDX-License-Identifier: MIT
"""Judges what a guest's kernel said."""
import itertools
import re

# What no kernel says on a good day.
BAD = re.compile(
    r"\bWARNING: |\bBUG: |\bOops\b|general protection fault|Kernel panic|kernel BUG at|"
    r"INFO: task .* blocked for more than|INFO: .*self-detected stall|INFO: .*detected stalls|"
    r"possible (circular locking|recursive locking|irq lock inversion)|inconsistent lock state|"
    r"suspicious RCU usage|sleeping function called|scheduling while atomic|"
    r"soft lockup|hard LOCKUP|refcount_t: |list_(add|del) corruption|slab-\S+ .*corrupt|"
    r"page allocation failure|Out of memory|invoked oom-killer|unreferenced object|"
    r"Call Trace:|KASAN: |KCSAN: |UBSAN: |DEBUG_LOCKS_WARN_ON|stack-protector|"
    r"leaked? .*object|Objects remaining in")

# Lines that fit and mean nothing here; each with its reason.
HARMLESS = (
    # TCG is no such CPU.
    re.compile(r"unchecked MSR access|Spectre|TAA|MMIO Stale Data|Gather Data|RETBleed"),
    # An own module is meant to be loaded.
    re.compile(r"taints kernel|tainting kernel"),
)

# Reports that mean nothing here, by a call that is in them; they may have no worse line than these.
HARMLESS_REPORT = re.compile(r"suspicious RCU usage|Call Trace:")
HARMLESS_CALL = re.compile(
    # User-Mode Linux walks over the memory of a process that it has just made without the lock that this wants. Nobody else
    # can see that process yet.
    r"\] force_flush_all\+|"
    # It shows who wanted a cache when there is no memory for one, which tests see to.
    r"\] kmem_cache_create_usercopy\+")


def calls(lines, at):
    """The calls of the report that line `at` belongs to."""
    trace = itertools.dropwhile(lambda line: "Call Trace:" not in line, lines[at:])
    return itertools.takewhile(re.compile(r"\[<[0-9a-f]+>\]").search, itertools.islice(trace, 1, None))


def findings(text):
    """The lines that make a run fail, in order."""
    bad = []
    lines = text.replace("\r", "").split("\n")
    for i, line in enumerate(lines):
        if not BAD.search(line) or any(h.search(line) for h in HARMLESS):
            continue
        if not HARMLESS_REPORT.search(line) or not any(map(HARMLESS_CALL.search, calls(lines, i))):
            bad.append(line.strip())
    return bad
