# SPDX-License-Identifier: MIT
"""Small root file systems for guests that boot from a volume."""
import re
import shutil
import subprocess


def tree(directory, init, *programs):
    for name in ("bin", "dev", "proc", "sys", "tmp"):
        (directory / name).mkdir(parents=True)
    (directory / "init").write_text(init)
    (directory / "init").chmod(0o755)
    for program in map(shutil.which, programs):
        shutil.copy(program, directory / "bin")
        needed = subprocess.run(["ldd", program], capture_output=True, text=True).stdout
        for library in re.findall(r"(/\S+) \(", needed):
            subprocess.run(["cp", "--parents", "-L", library, directory], check=True)
    return directory
