# SPDX-License-Identifier: MIT
"""Verified background I/O."""
import json
import os
import signal
import subprocess
import tempfile

from lib.wait import wait_until

# A single I/O that takes longer than this hangs. It is no goal: those are printed in the report.
HANG_MS = 30_000


class Load:
    """ashlar-load on a volume: each read is compared with what was written, each acknowledged write is journalled."""

    def __init__(self, cluster, volume, seed, rw="randrw", bs="4k", qd="16"):
        self.cluster, self.volume = cluster, volume
        fd, self.acks = tempfile.mkstemp(prefix="acks-", dir=cluster.logs)
        os.close(fd)
        self.proc = subprocess.Popen(
            [f"{cluster.bin}/ashlar-load", "--volume", volume, "--rw", rw, "--bs", bs, "--qd", qd,
             "--runtime", "3600", "--verify", "--flush-every", "500", "--ack-log", self.acks,
             "--seed", str(seed), "--json"],
            env=cluster.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        cluster.servers.append(self)  # ends with the cluster, if the test fails before it ends it
        self.progress("the load to begin")

    def acknowledged(self):
        """Bytes of the journal: it grows with every acknowledged write."""
        assert self.proc.poll() is None, f"the load ended with {self.proc.returncode}: {self.proc.communicate()}"
        return os.path.getsize(self.acks)

    def progress(self, what):
        """Waits until a hundred more writes are acknowledged: I/O goes on."""
        begun = self.acknowledged()
        wait_until(what, HANG_MS / 1000, lambda: self.acknowledged() >= begun + 100 * 16)

    def stop(self):
        """Ends it and returns what it says; each I/O under way ends first."""
        self.proc.send_signal(signal.SIGTERM)
        return self.proc.communicate(timeout=180)

    def end(self):
        """Ends the load; nothing failed, nothing was wrong or is lost. Returns its report."""
        out, err = self.stop()
        assert self.proc.returncode == 0, f"{err[-2000:]} {out}"
        report = json.loads(out)
        assert report["errors"] == 0 and report["mismatches"] == 0, out
        assert report["read"]["ops"] > 100 and report["write"]["ops"] > 100, out
        assert report["max_ms"] < HANG_MS, f"an I/O hung for {report['max_ms']:.0f} ms"
        p = self.cluster.run("--volume", self.volume, "--check", self.acks, program="ashlar-load", timeout=120)
        assert p.returncode == 0, p.stdout + p.stderr
        os.unlink(self.acks)
        return report

    def kill(self):
        if self.proc.poll() is None:
            self.proc.kill()
            self.proc.communicate(timeout=10)
