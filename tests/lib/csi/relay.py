# SPDX-License-Identifier: MIT
"""A proxy between the controller and a gateway, with which a test acts at a chosen point of a call."""
import contextlib
import http.server
import threading

import requests


class Relay(contextlib.AbstractContextManager):
    """`on_change(send)` gets the next request that is not a GET. It returns send(), or None to drop the connection."""

    def __init__(self, cluster):
        self.on_change = None
        self.edit = bytes  # applied to the body of every response
        relay = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def forward(self):
                def send():
                    with requests.Session() as session:
                        session.trust_env = False
                        return session.request(self.command, cluster.env["ASHLAR_GATEWAY"] + self.path, data=body,
                                               headers=dict(self.headers), timeout=120,
                                               verify=cluster.env["ASHLAR_GATEWAY_CA"])
                body, hook = self.rfile.read(int(self.headers.get("Content-Length", 0))), None
                if self.command != "GET":
                    hook, relay.on_change = relay.on_change, None
                response = hook(send) if hook else send()
                if response is not None:
                    content = relay.edit(response.content)
                    with contextlib.suppress(OSError):
                        self.send_response_only(response.status_code)
                        self.send_header("Content-Length", len(content))
                        self.end_headers()
                        self.wfile.write(content)
            do_GET = do_POST = do_PATCH = do_DELETE = forward

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()
