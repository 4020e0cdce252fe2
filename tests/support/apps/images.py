#!/usr/bin/env python3
"""Pushes images of real programs to the playground's registry, shaped like the official ones.

An image is the shared layer (base_layer.py) and a small one of its own. Its tag names an OCI index, in which this
machine's platform stands between another platform and an attestation; neither of those can run. The same arguments
give the same digest. From a shell, which prints the index's digest:

    images.py redis                                                     # redis:latest
    images.py notes --name team/notes:v2 --file /app/build=two          # another build
    images.py nginx --name plain --config '{"User": "nginx", "Healthcheck": null}'

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import collections
import gzip
import http.client
import io
import json
import pathlib
import platform
import sys
import tarfile

import base_layer
from base_layer import USERS, digest_of

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "nodes"))
from traffic import OUTSIDE, OUTSIDE_ADDRESS, inside

REGISTRY = f"{OUTSIDE_ADDRESS}:5000"  # the nodes' mirror of docker.io
OCI = "application/vnd.oci.image."
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# An entry of a layer is one of these, or the text or bytes of a file of root's. Scripts and programs are executable.
Folder = collections.namedtuple("Folder", "owner mode", defaults=(0o755,))
Link = collections.namedtuple("Link", "target")
App = collections.namedtuple("App", "config files")


def source(name):
    return (HERE / "images" / name).read_text()


def health_check(command):
    return {"Test": ["CMD-SHELL", command], "Timeout": 5 * 10**9, "StartPeriod": 300 * 10**9, "StartInterval": 10**9}


APPS = {
    "postgres": App(
        {"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"], "Env": [PATH, "PGDATA=/var/lib/postgresql/data"],
         "Volumes": {"/var/lib/postgresql/data": {}}, "ExposedPorts": {"5432/tcp": {}}, "StopSignal": "SIGINT",
         "Healthcheck": health_check("pg_isready -h 127.0.0.1")},
        {"/usr/local/bin/docker-entrypoint.sh": source("postgres.sh"), "/docker-entrypoint-initdb.d": Folder("root"),
         "/var/lib/postgresql/data": Folder("postgres", 0o1777), "/run/postgresql": Folder("postgres", 0o3777)}),
    "redis": App(
        {"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["redis-server"], "Env": [PATH], "User": "redis",
         "WorkingDir": "/data", "Volumes": {"/data": {}}, "ExposedPorts": {"6379/tcp": {}},
         "Healthcheck": health_check("redis-cli ping")},
        {"/usr/local/bin/docker-entrypoint.sh": source("redis.sh"), "/data": Folder("redis")}),
    "nginx": App(
        {"Entrypoint": ["/docker-entrypoint.sh"], "Cmd": ["nginx", "-g", "daemon off;"], "Env": [PATH],
         "ExposedPorts": {"80/tcp": {}}, "StopSignal": "SIGQUIT"},
        {"/docker-entrypoint.sh": source("nginx.sh"), "/etc/nginx/nginx.conf": source("nginx.conf"),
         "/etc/nginx/conf.d/default.conf": "server { listen 80; root /usr/share/nginx/html; }\n",
         "/var/log/nginx/access.log": Link("/dev/stdout"), "/var/log/nginx/error.log": Link("/dev/stderr")}),
    "notes": App(
        {"Cmd": ["gunicorn", "--bind=0.0.0.0:8000", "--preload", "--workers=6", "notes:application"],
         "Env": [PATH], "User": "1000:1000", "WorkingDir": "/app", "Volumes": {"/var/cache/notes": {}},
         "ExposedPorts": {"8000/tcp": {}}, "Healthcheck": health_check("wget -qO- http://127.0.0.1:8000/who")},
        {"/app/notes.py": source("notes.py"), "/app/build": "one", "/var/cache/notes": Folder("notes")}),
    "redmine": App(
        {"Cmd": ["gunicorn", "--bind=0.0.0.0:3000", "--preload", "redmine:application"], "Env": [PATH], "User": "1000:1000",
         "WorkingDir": "/usr/src/redmine", "Volumes": {"/usr/src/redmine/files": {}}},
        {"/usr/src/redmine/redmine.py": source("redmine.py"), "/usr/src/redmine/files": Folder("notes")}),
}


def archive_of(files):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for path, entry in sorted(files.items()):
            header, data = tarfile.TarInfo(path.lstrip("/")), b""
            if isinstance(entry, Folder):
                header.type, header.mode = tarfile.DIRTYPE, entry.mode
                header.uid = header.gid = USERS[entry.owner]
            elif isinstance(entry, Link):
                header.type, header.linkname = tarfile.SYMTYPE, entry.target
            else:
                data = entry if isinstance(entry, bytes) else entry.encode()
                header.size, header.mode = len(data), 0o755 if data.startswith((b"#!", b"\x7fELF")) else 0o644
            archive.addfile(header, io.BytesIO(data))
    return out.getvalue()


class Repository:
    """One repository of a registry that speaks plain HTTP on the nodes' network. Uploads return OCI descriptors."""

    def __init__(self, registry, name):
        self.registry, self.path = registry, f"/v2/{name if '/' in name else 'library/' + name}"

    def request(self, method, path, statuses, body=None, media_type="application/octet-stream"):
        connection = http.client.HTTPConnection(self.registry, timeout=60)
        with inside(OUTSIDE):
            connection.connect()
        connection.request(method, path, body, {"Content-Type": media_type})
        reply = connection.getresponse()
        text = reply.read()
        connection.close()
        if reply.status not in statuses:
            sys.exit(f"FAIL: {method} {path}: the registry answered {reply.status} {text}")
        return reply

    def upload(self, digest, read, known_in):
        """Calls `read` for the bytes, unless the repository `known_in` has them already."""
        begun = self.request("POST", f"{self.path}/blobs/uploads/?mount={digest}&from={known_in}", (201, 202))
        if begun.status == 202:
            self.request("PUT", f"{begun.headers['Location']}&digest={digest}", (201,), read())

    def blob(self, kind, data):
        self.upload(digest_of(data), lambda: data, self.path.removeprefix("/v2/"))
        return {"mediaType": OCI + kind, "digest": digest_of(data), "size": len(data)}

    def layer(self, files):
        """Returns (descriptor, diff id), as does base()."""
        archive = archive_of(files)
        return self.blob("layer.v1.tar+gzip", gzip.compress(archive, mtime=0)), digest_of(archive)

    def base(self):
        record = base_layer.cached() or sys.exit("FAIL: no shared layer: run `python3 tests/support/apps/base_layer.py`")
        for repository in (Repository(self.registry, "apps/base"), self):
            repository.upload(record["digest"], base_layer.LAYER.read_bytes, "apps/base")
        return {"mediaType": OCI + "layer.v1.tar+gzip", "digest": record["digest"], "size": record["size"]}, record["diff_id"]

    def manifest(self, kind, fields, tag=None):
        data = json.dumps({"schemaVersion": 2, "mediaType": OCI + kind, **fields}).encode()
        self.request("PUT", f"{self.path}/manifests/{tag or digest_of(data)}", (201,), data, OCI + kind)
        return {"mediaType": OCI + kind, "digest": digest_of(data), "size": len(data)}

    def image(self, system, architecture, config, layers):
        target = {"os": system, "architecture": architecture}
        whole = {**target, "created": "2024-01-01T00:00:00Z", "config": config,
                 "rootfs": {"type": "layers", "diff_ids": [diff_id for _, diff_id in layers]}}
        fields = {"config": self.blob("config.v1+json", json.dumps(whole).encode()),
                  "layers": [descriptor for descriptor, _ in layers]}
        return {**self.manifest("manifest.v1+json", fields), "platform": target}


def push(app, name=None, config=None, files=None, registry=REGISTRY):
    """Pushes APPS[app] as `name` (REPOSITORY[:TAG]) and returns the index's digest. Requires a running playground.

    `config` and `files` replace or add to the app's own, by key. The value None removes a key.
    """
    def merged(own, changes):
        return {key: value for key, value in {**own, **(changes or {})}.items() if value is not None}

    repository_name, _, tag = (name or app).partition(":")
    repository = Repository(registry, repository_name)
    config = merged(APPS[app].config, config)
    ours = repository.image("linux", ARCHITECTURE, config,
                            [repository.base(), repository.layer(merged(APPS[app].files, files))])
    no_program = [repository.layer({"/README": "Not for this machine.\n"})]
    attestation = {**repository.image("unknown", "unknown", {}, no_program), "annotations": {
        "vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": ours["digest"]}}
    manifests = [repository.image("linux", "s390x", config, no_program), ours, attestation]
    return repository.manifest("index.v1+json", {"manifests": manifests}, tag or "latest")["digest"]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("app", choices=APPS)
    parser.add_argument("--name", metavar="REPOSITORY[:TAG]")
    parser.add_argument("--config", type=json.loads, metavar="JSON")
    parser.add_argument("--file", action="append", default=[], metavar="PATH=TEXT")
    parser.add_argument("--registry", default=REGISTRY, metavar="HOST:PORT")
    given = parser.parse_args()
    print(push(given.app, given.name, given.config, dict(one.split("=", 1) for one in given.file), given.registry))
