# SPDX-License-Identifier: MIT
"""Commands on a terminal, where they may ask a question."""
import os
import pty
import select
import shlex
import subprocess
import termios
import time
from collections.abc import Callable, Mapping, Sequence


def answer(argv: Sequence[str], env: Mapping[str, str], reply: str,
           meanwhile: Callable[[], object] = lambda: None) -> str:
    """Returns all output. `meanwhile` runs while the question is open."""
    with subprocess.Popen(["script", "-qfec", shlex.join(argv), "/dev/null"], env=env, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin and process.stdout
        output = ""
        while not output.endswith("? ["):
            character = process.stdout.read(1)
            assert character, f"nothing was asked: {output}"
            output += character
        meanwhile()
        print(reply, file=process.stdin, flush=True)
        return output + str(process.stdout.read())


def run_on_terminal(argv: Sequence[str], env: Mapping[str, str], timeout: float,
                    typed: str = "") -> subprocess.CompletedProcess[str]:
    """In the foreground of a terminal, with stderr on a second one. After `typed`, a question reads end of file."""
    (keys, tty), (errors, error_tty) = pty.openpty(), pty.openpty()
    for each in tty, error_tty:
        modes = termios.tcgetattr(each)
        modes[1] &= ~termios.OPOST
        modes[3] &= ~termios.ECHO
        termios.tcsetattr(each, termios.TCSANOW, modes)
    output, deadline = {keys: b"", errors: b""}, time.monotonic() + timeout
    with subprocess.Popen(["setsid", "--ctty", "--wait", *argv], env=env, stdin=tty, stdout=tty,
                          stderr=error_tty) as process:
        os.close(tty)
        os.close(error_tty)
        os.write(keys, typed.encode() + b"\x04")
        unfinished = [keys, errors]
        while unfinished:
            ready = select.select(unfinished, [], [], max(deadline - time.monotonic(), 0))[0]
            if not ready:
                process.kill()
                raise subprocess.TimeoutExpired(argv, timeout)
            for each in ready:
                try:
                    output[each] += os.read(each, 65536)
                except OSError:  # EIO: the other side is closed
                    unfinished.remove(each)
    os.close(keys)
    os.close(errors)
    return subprocess.CompletedProcess(argv, process.returncode, output[keys].decode(), output[errors].decode())
