# SPDX-License-Identifier: MIT
"""Prometheus metrics and the liveness endpoint."""
import collections
import http.server
import socket
import socketserver
import threading
from collections.abc import Callable

FAMILIES = {
    "requests_total": ("counter", "CSI calls that have ended, by method and gRPC code"),
    "request_seconds_total": ("counter", "Time spent in those calls"),
    "requests_running": ("gauge", "CSI calls in progress"),
    "unconfirmed_fences_total": ("counter", "Detachments that an SDS had not confirmed when they returned"),
    "formats_total": ("counter", "File systems that were created"),
    "stale_attachments_total": ("counter", "Fenced attachments whose mounts or NVMe controllers were removed"),
    "trims_total": ("counter", "Runs of fstrim that have ended, by result"),
    "failovers_total": ("counter", "Attachments that were fenced and released because their node was dead"),
}
_mutex = threading.Lock()
_samples: dict[str, dict[str, float]] = {name: collections.defaultdict(float) for name in FAMILIES}


def add(name: str, amount: float = 1, **labels: str) -> None:
    text = ",".join(f'{key}="{value}"' for key, value in labels.items())
    with _mutex:
        _samples[name][f"{{{text}}}" if text else ""] += amount


def render() -> str:
    lines = []
    with _mutex:
        for name, (kind, text) in FAMILIES.items():
            lines += [f"# HELP ashlar_csi_{name} {text}", f"# TYPE ashlar_csi_{name} {kind}"]
            lines += [f"ashlar_csi_{name}{labels} {value!r}" for labels, value in _samples[name].items()]
    return "\n".join(lines) + "\n"


def serve(host: str, port: int, alive: Callable[[], bool]) -> None:
    """Serves /metrics and /healthz in the background."""
    class Handler(http.server.BaseHTTPRequestHandler):
        timeout = 10

        def do_GET(self) -> None:
            status, body = 404, "not found\n"
            if self.path == "/metrics":
                status, body = 200, render()
            elif self.path == "/healthz":
                status, body = (200, "ok\n") if alive() else (503, "the CSI socket does not answer\n")
            self.send_response(status)
            self.send_header("Content-Type", "text/plain; version=0.0.4")
            self.end_headers()
            self.wfile.write(body.encode())

        def log_message(self, format: str, *args: object) -> None:
            """Probes would fill the log."""

    class Server(socketserver.ThreadingTCPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        allow_reuse_address = daemon_threads = True

    threading.Thread(target=Server((host, port), Handler).serve_forever, daemon=True).start()
