"""As much of an S3 server as restic needs, in memory. It has one bucket, checks no signature, and can refuse reads.

SPDX-License-Identifier: Apache-2.0
"""
import http.server
import threading
import urllib.parse

from traffic import OUTSIDE, OUTSIDE_ADDRESS, inside

# With keys, restic looks for none elsewhere.
KEYS = "AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=only-for-this-test\n"
MESSAGES = {"AccessDenied": "Access Denied.", "NoSuchBucket": "The specified bucket does not exist",
            "NoSuchKey": "The specified key does not exist."}


def without_signatures(body):
    """Decodes a body of chunks that each begin with "SIZE;chunk-signature=...", as clients send it without TLS."""
    content = b""
    while body:
        head, _, body = body.partition(b"\r\n")
        size = int(head.partition(b";")[0], 16)
        content, body = content + body[:size], body[size + 2:]
    return content


class Request(http.server.BaseHTTPRequestHandler):
    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Last-Modified", self.date_time_string())
        self.send_header("ETag", '"0"')
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def refuse(self, status, code, message=None):
        self.answer(status, f"<Error><Code>{code}</Code><Message>{message or MESSAGES[code]}</Message></Error>".encode())

    def key(self):
        return urllib.parse.urlsplit(self.path).path[1:].partition("/")[2]

    def do_PUT(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not self.key():
            self.server.objects = self.server.objects or {}
        else:
            is_chunked = self.headers.get("X-Amz-Content-Sha256", "").startswith("STREAMING")
            self.server.objects[self.key()] = without_signatures(body) if is_chunked else body
        self.answer(200)

    def do_GET(self):
        objects, query = self.server.objects, urllib.parse.parse_qs(urllib.parse.urlsplit(self.path).query, keep_blank_values=True)
        if objects is None:
            self.refuse(404, "NoSuchBucket")
        elif "location" in query:
            self.answer(200, b"<LocationConstraint/>")
        elif not self.key():
            rows = (f"<Contents><Key>{key}</Key><Size>{len(content)}</Size></Contents>"
                    for key, content in objects.items() if key.startswith(query.get("prefix", [""])[0]))
            self.answer(200, f"<ListBucketResult>{''.join(rows)}</ListBucketResult>".encode())
        elif self.server.refuses_reads:
            self.refuse(403, "AccessDenied")
        elif self.key() in self.server.capped:
            self.refuse(403, "AccessDenied", "Cannot download file, download cap exceeded.")  # restic 0.17 retries other codes for 15 minutes
        elif self.key() in objects and "Range" in self.headers:
            first, _, last = self.headers["Range"].removeprefix("bytes=").partition("-")
            self.answer(206, objects[self.key()][int(first):int(last) + 1 if last else None])
        elif self.key() in objects:
            self.answer(200, objects[self.key()])
        else:
            self.refuse(404, "NoSuchKey")

    def do_DELETE(self):
        self.server.objects.pop(self.key(), None)
        self.answer(204)

    def do_HEAD(self):
        self.do_GET()

    def log_message(self, *_):
        pass


class S3(http.server.ThreadingHTTPServer):
    """Within `with`: serves on the node's loopback, or without a node to the whole cluster.

    `objects` is {key: bytes}, or None while there is no bucket. The keys in `capped` are over a cap on downloads.
    """

    def __init__(self, node=None):
        namespace, address = (f"/proc/{node.pid()}/ns/net", "127.0.0.1") if node else (OUTSIDE, OUTSIDE_ADDRESS)
        with inside(namespace):
            super().__init__((address, 0), Request)
        self.url, self.objects, self.refuses_reads = f"s3:http://{address}:{self.server_port}/bucket", None, False
        self.capped = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
