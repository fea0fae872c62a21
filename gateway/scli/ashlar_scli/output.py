# SPDX-License-Identifier: MIT
"""Keeps names, paths and messages from the cluster from acting on the terminal."""
import io
import re
import sys

CONTROLS = r"\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff"


def escape(text: str, controls: str = CONTROLS + r"\t\n") -> str:
    return re.sub(f"[{controls}]", lambda match: match[0].encode("unicode_escape").decode(), text)


class Escaping(io.StringIO):
    """Stands in for standard output. Tabs and newlines pass."""

    def __init__(self) -> None:
        super().__init__()
        self.target = sys.stdout

    def write(self, text: str) -> int:
        self.target.write(escape(text, CONTROLS))
        return len(text)

    def flush(self) -> None:
        self.target.flush()
