# SPDX-License-Identifier: MIT
"""Runs the shell commands that arrive on the third serial port, one JSON string per line, until it gets null."""
import json
import os
import subprocess
import tempfile
import tty

port = os.open("/dev/ttyS2", os.O_RDWR | os.O_NOCTTY)
tty.setraw(port)
with open(port, "rb", closefd=False) as requests, open(port, "wb", closefd=False) as replies:
    result = [0, "ready"]
    while replies.write(json.dumps(result).encode() + b"\n"):
        replies.flush()
        if (script := json.loads(requests.readline())) is None:
            break
        with tempfile.TemporaryFile() as output:  # daemons would keep a pipe open
            status = subprocess.run(["sh", "-ec", script], stdout=output, stderr=output, check=False).returncode
            output.seek(0)
            result = [status, output.read()[-20000:].decode(errors="replace")]
