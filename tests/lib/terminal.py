# SPDX-License-Identifier: MIT
"""Commands that ask a question on a terminal."""
import shlex
import subprocess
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
