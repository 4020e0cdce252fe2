"""A loopback registry with generated images. Implements just enough of the protocol for a pull.

The image NAME-LAYERS-FILES-SIZE has LAYERS layers of FILES files of SIZE random bytes. Different names never share a
layer. Downloads are throttled to RATE bytes per second, so that a pull can be interrupted. When run as a program, it
prints its port and serves until killed.
SPDX-License-Identifier: Apache-2.0
"""
import gzip
import hashlib
import http.server
import io
import json
import os
import signal
import sys
import tarfile
import threading
import time

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
CHUNK = 64 << 10


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def architecture():
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(os.uname().machine, os.uname().machine)


def tar(*files):
    """Each file is (name, bytes), or (name, a dict of TarInfo's fields)."""
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w") as out:
        for name, content in files:
            entry = tarfile.TarInfo(name)
            data = content if isinstance(content, bytes) else b""
            for field, value in {"size": len(data), "mode": 0o755, **({} if content is data else content)}.items():
                setattr(entry, field, value)
            out.addfile(entry, io.BytesIO(data))
    return raw.getvalue()


class Store:
    """Blobs by digest, and the manifest of each requested name."""

    def __init__(self):
        self.blobs = {}
        self.manifests = {}
        self.lock = threading.Lock()

    def put(self, data):
        self.blobs[digest_of(data)] = data
        return {"digest": digest_of(data), "size": len(data)}

    def layer(self, number, files, size):
        raw = tar(*((f"file-{number}-{file}", os.urandom(size)) for file in range(files)))
        return digest_of(raw), self.put(gzip.compress(raw, 1))

    def manifest(self, name):
        """Returns None (no such image) if the name has another form."""
        with self.lock:
            if name in self.manifests:
                return self.manifests[name]
            parts = name.split("-")
            if len(parts) != 4 or not all(part.isdigit() for part in parts[1:]):
                return None
            layers, files, size = map(int, parts[1:])
            made = [self.layer(number, files, size) for number in range(layers)]
            config = self.put(json.dumps({
                "architecture": architecture(), "os": "linux", "config": {"Cmd": ["/none"]},
                "rootfs": {"type": "layers", "diff_ids": [diff for diff, _ in made]}}).encode())
            document = json.dumps({
                "schemaVersion": 2, "mediaType": MANIFEST,
                "config": {"mediaType": "application/vnd.oci.image.config.v1+json", **config},
                "layers": [{"mediaType": "application/vnd.oci.image.layer.v1.tar+gzip", **packed}
                           for _, packed in made]}).encode()
            self.manifests[name] = document
            self.put(document)
            return document


def handler_of(store, rate):
    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = default_request_version = "HTTP/1.1"  # containerd 2 tries TLS first, and needs a status line

        def log_message(self, *_):
            pass

        def found(self):
            path = self.path.split("?")[0]
            if path == "/v2/":
                return b"{}", "application/json"
            if "/manifests/" in path:
                name, reference = path.removeprefix("/v2/").split("/manifests/")
                if reference.startswith("sha256:"):
                    return store.blobs.get(reference), MANIFEST
                return store.manifest(name), MANIFEST
            return store.blobs.get(path.rsplit("/", 1)[-1]), "application/octet-stream"

        def do_GET(self):
            data, kind = self.found()
            self.send_response(404 if data is None else 200)
            data = data or b""
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(data)))
            self.send_header("Docker-Content-Digest", digest_of(data))
            self.end_headers()
            if self.command == "HEAD":
                return
            try:
                for at in range(0, len(data), CHUNK):
                    self.wfile.write(data[at:at + CHUNK])
                    if len(data) > CHUNK:
                        time.sleep(CHUNK / rate)
            except OSError:
                self.close_connection = True  # the client was killed

        do_HEAD = do_GET

    return Handler


def start(rate):
    """Serves from background threads. Returns the port."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler_of(Store(), rate))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


if __name__ == "__main__":
    print(start(float(sys.argv[1]) if len(sys.argv) > 1 else 8e6), flush=True)
    signal.pause()
