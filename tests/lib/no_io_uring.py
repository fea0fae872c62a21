# SPDX-License-Identifier: MIT
"""Runs a program to which seccomp denies io_uring, as a container runtime does: no_io_uring.py ERRNO PROGRAM..."""
import ctypes
import errno
import os
import struct
import sys

SYS_IO_URING_SETUP = 425  # on every architecture
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2
LOAD_NUMBER, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, FAIL = 0x7fff0000, 0x00050000


def denied(error="EPERM"):
    """The prefix of a command line."""
    return ["/usr/bin/python3", "-I", os.path.realpath(__file__), error]


def main(error, *argv):
    code = [(LOAD_NUMBER, 0, 0, 0), (JUMP_IF_EQUAL, 0, 1, SYS_IO_URING_SETUP),
            (RETURN, 0, 0, FAIL | getattr(errno, error)), (RETURN, 0, 0, ALLOW)]
    instructions = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in code))
    prctl, word = ctypes.CDLL(None).prctl, ctypes.c_ulong
    assert prctl(PR_SET_NO_NEW_PRIVS, word(1), word(0), word(0), word(0)) == 0
    assert prctl(PR_SET_SECCOMP, word(SECCOMP_MODE_FILTER),
                 struct.pack("HP", len(code), ctypes.addressof(instructions))) == 0
    os.execvp(argv[0], argv)


if __name__ == "__main__":
    main(*sys.argv[1:])
