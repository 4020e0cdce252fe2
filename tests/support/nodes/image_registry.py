"""image_registry.py ADDRESS FOLDER: three registries whose every tag is the build that the file FOLDER/build names.

Port 5001 is open, 5002 wants the password "right" (Basic), and 5003 wants a token for it, over TLS with FOLDER/ca.crt.
An image is an index of a variant that this machine can't run, ours, and an attestation. It has a user, a volume and
a health check, and a stop signal if its build is "one". While FOLDER/silent exists no request is answered, and while
FOLDER/limited exists each GET of a manifest is refused, as by Docker Hub at its limit. Each request adds a line to FOLDER/requests. The repository "redirected" is a redirect to port 5003, and "slow" answers after 2 s.
The repository "pushed" takes uploads, and a blob only if it has its digest.
SPDX-License-Identifier: Apache-2.0
"""
import base64
import functools
import http.server
import io
import json
import pathlib
import shutil
import ssl
import sys
import tarfile
import threading
import time
from urllib.parse import unquote

from registry import MANIFEST, Store, architecture, digest_of

INDEX = "application/vnd.oci.image.index.v1+json"
LOGIN = "Basic " + base64.b64encode(b"user:right").decode()
address, folder = sys.argv[1], pathlib.Path(sys.argv[2])
store = Store()


@functools.cache
def layer():
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w") as tar:
        def add(name, data=b"", **fields):
            entry = tarfile.TarInfo(name)
            for field, value in {"size": len(data), "mode": 0o755, **fields}.items():
                setattr(entry, field, value)
            tar.addfile(entry, io.BytesIO(data))
        add("bin/busybox", pathlib.Path(shutil.which("busybox")).read_bytes())
        add("bin/sh", type=tarfile.SYMTYPE, linkname="busybox")
        add("data", type=tarfile.DIRTYPE, uid=1000, gid=1001, mode=0o700)
        add("data/seed", b"seed\n", uid=1000, gid=1001)
    return {"mediaType": "application/vnd.oci.image.layer.v1.tar", **store.put(raw.getvalue())}


def put(media_type, document):
    return {"mediaType": media_type, **store.put(json.dumps(document).encode())}


@functools.cache
def index_of(build):
    settings = {"User": "1000:1001", "Env": [f"BUILD={build}"], "Volumes": {"/data": {}}, "WorkingDir": None,
                "Entrypoint": [""], "Cmd": ["sh", "-c", "trap 'exit 7' USR1; trap 'exit 0' TERM; sleep 600 & wait"],
                "StopSignal": "SIGUSR1" if build == "one" else "",
                "Healthcheck": {"Test": ["CMD-SHELL", "true"], "StartPeriod": 60 * 10**9, "StartInterval": 5 * 10**7},
                "ExposedPorts": {"80/tcp": {}}, "Labels": None, "OnBuild": None}  # builders end on nulls
    ours = {"os": "linux", "architecture": architecture()}
    config = put("application/vnd.oci.image.config.v1+json",
                 {**ours, "config": settings, "rootfs": {"type": "layers", "diff_ids": [layer()["digest"]]}})
    manifest = put(MANIFEST, {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [layer()]})
    other = put(MANIFEST, {})
    entries = [{**other, "platform": {**ours, "variant": "v99"}}, {**manifest, "platform": ours},
               {**other, "platform": {"os": "unknown", "architecture": "unknown"}}]
    return put(INDEX, {"schemaVersion": 2, "mediaType": INDEX, "manifests": entries})["digest"]


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def answer(self, status, data=b"", **headers):
        self.send_response(status)
        for name, value in {"Content_Length": len(data), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    def do_GET(self):
        with open(folder / "requests", "a") as requests:
            print(self.command, self.path, file=requests)
        if (folder / "silent").exists():
            return time.sleep(60)
        if "/slow/manifests/latest" in self.path:
            time.sleep(2)
        path, port, given = self.path.split("?")[0], self.server.server_address[1], self.headers["Authorization"]
        if path == "/token" and "forbidden" in self.path:  # as GHCR
            return self.answer(403, b'{"errors": [{"code": "DENIED", "message": "The token does not match expected scopes."}]}')
        if path == "/token":
            return self.answer(200, b'{"token": "pass"}') if given == LOGIN else self.answer(401)
        if (folder / "limited").exists() and self.command == "GET" and "/manifests/" in path:
            return self.answer(429, b'{"errors": [{"code": "TOOMANYREQUESTS", "message": "You have reached your pull rate limit."}]}')
        if path.startswith("/v2/redirected/"):
            return self.answer(307, Location=f"https://{address}:5003/v2/app/manifests/latest")
        if port == 5002 and given != LOGIN:
            return self.answer(401, WWW_Authenticate='Basic realm="test"')
        if port == 5003 and given != "Bearer pass":
            return self.answer(401, WWW_Authenticate=f'Bearer realm="https://{address}:5003/token",service="test"')
        if path == "/v2/":
            return self.answer(200)
        name = path.rsplit("/", 1)[-1]
        if path.startswith("/v2/pushed/"):
            return self.take_upload(name)
        data = store.blobs[name if name.startswith("sha256:") else index_of((folder / "build").read_text().strip())]
        kind = json.loads(data)["mediaType"] if "/manifests/" in path else "application/octet-stream"
        return self.answer(200, data, Content_Type=kind, Docker_Content_Digest=digest_of(data))

    do_HEAD = do_PUT = do_GET

    def take_upload(self, name):
        if self.command == "POST":
            return self.answer(202, Location="/v2/pushed/blobs/uploads/1?state=a")
        if self.command == "HEAD":
            return self.answer(200 if name in store.blobs else 404)
        if self.headers["Expect"]:
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        digest = store.put(self.rfile.read(int(self.headers["Content-Length"])))["digest"]
        return self.answer(201 if "/manifests/" in self.path or unquote(self.path).endswith("?state=a&digest=" + digest) else 400)

    def do_POST(self):
        if self.path.startswith("/v2/pushed/"):
            return self.do_GET()
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(404)  # no OAuth: a client then asks for its token with GET


servers = [http.server.ThreadingHTTPServer((address, port), Handler) for port in (5001, 5002, 5003)]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(folder / "ca.crt", folder / "ca.key")
servers[2].socket = tls.wrap_socket(servers[2].socket, server_side=True)
for server in servers:
    threading.Thread(target=server.serve_forever).start()
