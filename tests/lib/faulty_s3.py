# SPDX-License-Identifier: MIT
"""An HTTP proxy on loopback that corrupts what passes between restic and an S3 server."""
import collections
import http.client
import http.server
import random
import re
import threading

FAULTS = ("flipped bits", "incomplete listings", "errors", "full")
SMALL_BYTES = 64 << 10  # what a full bucket still takes, such as locks and index files
LISTED = re.compile(rb"<Contents>.*?</Contents>", re.S)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "FaultyS3"

    def log_message(self, *_):
        pass

    def forward(self, body):
        """The headers pass unchanged, since they are signed."""
        upstream = http.client.HTTPConnection("127.0.0.1", self.server.upstream_port, timeout=120)
        try:
            upstream.request(self.command, self.path, body, dict(self.headers))
            reply = upstream.getresponse()
            return reply.status, dict(reply.getheaders()), reply.read()
        finally:
            upstream.close()

    def exchange(self, body):
        strikes = self.server.strikes
        if self.command == "PUT" and len(body) > SMALL_BYTES and strikes("full", 1):
            return 403, {}, b"<Error><Code>QuotaExceeded</Code></Error>"
        if strikes("errors", 0.02):
            return 500, {}, b"<Error><Code>InternalError</Code></Error>"
        status, headers, data = self.forward(body)
        if strikes("errors", 0.02):  # although it has taken effect
            return 503, {}, b"<Error><Code>SlowDown</Code></Error>"
        if self.command != "GET" or status >= 300 or not data:
            return status, headers, data
        if "list-type" in self.path:
            # restic's locks rest on this listing, and without its keys it only fails.
            if not re.search("prefix=[^&]*(locks|keys)", self.path) and strikes("incomplete listings", 0.4):
                entries = LISTED.findall(data)
                data = data.replace(self.server.rng.choice(entries), b"") if entries else data
        elif strikes("flipped bits", 0.6 if "/data/" in self.path else 0.1 * ("/index/" in self.path)):
            flipped = bytearray(data)
            flipped[self.server.rng.randrange(len(data))] ^= 1
            data = bytes(flipped)
        return status, headers, data

    def serve(self):
        self.server.requests += 1
        status, headers, data = self.exchange(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        headers = {name: value for name, value in headers.items() if name not in ("Transfer-Encoding", "Connection")}
        if self.command != "HEAD" or "Content-Length" not in headers:
            headers["Content-Length"] = str(len(data))
        self.send_response_only(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else data)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


class FaultyS3(http.server.ThreadingHTTPServer):
    """`fault` is one of FAULTS, or None. `struck` counts the injected ones."""

    def __init__(self, upstream_port, seed=0):
        super().__init__(("127.0.0.1", 0), Handler)
        self.upstream_port, self.rng, self.fault, self.requests = upstream_port, random.Random(seed), None, 0
        self.struck = collections.Counter()
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def strikes(self, fault, chance):
        hit = self.fault == fault and self.rng.random() < chance
        self.struck[fault] += hit
        return hit

    def handle_error(self, request, client_address):
        """restic is killed in the middle of requests."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
