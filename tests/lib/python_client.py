# SPDX-License-Identifier: MIT
"""The Python client, generated from the gateway under test."""
import atexit
import functools
import importlib
import pathlib
import shutil
import subprocess
import sys
import tempfile

from lib.env import BIN, ROOT


@functools.cache
def source_tree():
    tree = pathlib.Path(tempfile.mkdtemp(prefix="ashlar-api-"))
    atexit.register(shutil.rmtree, tree)
    subprocess.run([sys.executable, f"{ROOT}/clients/python/generate.py", f"{BIN}/ashlar-gateway", tree], check=True,
                   timeout=120)
    return tree


@functools.cache
def load():
    """The module ashlar_api."""
    sys.path.insert(0, str(source_tree()))
    return importlib.import_module("ashlar_api")
