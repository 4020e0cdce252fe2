"""Container images for the guests, which have no registry: archives for `skep image push`.

They are small, because an emulated processor unpacks a few megabytes a second.

SPDX-License-Identifier: Apache-2.0
"""
import gzip
import io
import json
import re
import tarfile

import base_layer
import images
from harness import HTTPD, run
from machines import SYSTEMS, laptop

POSTGRES = "postgres:latest"
# Like the playground's httpd, it serves /who, and finishes its requests before it ends.
SERVER = """#!/bin/sh
mkdir -p /www; echo "2.4.34 $(hostname)" >/www/who; uname -m >/www/architecture
trap 'kill $!; while pidof httpd; do usleep 100000; done; exit' TERM
httpd -f -p 80 -h /www &
wait
"""
NOT_FOR_POSTGRES = re.compile("python|redis|nginx|gunicorn|zoneinfo/[A-DF-Z][a-z]|extension/|bash-completion|lintian")


def postgres_layer():
    out = io.BytesIO()
    with tarfile.open(base_layer.LAYER) as whole, tarfile.open(fileobj=out, mode="w") as part:
        for member in whole:
            if "plpgsql" in member.name or not NOT_FOR_POSTGRES.search(member.name):
                part.addfile(member, whole.extractfile(member) if member.isfile() else None)
    return out.getvalue()


def image_file(name, architecture="amd64"):
    """Writes HTTPD, which also has all of busybox, or POSTGRES to the laptop as `docker save` would. Returns the path."""
    if name == HTTPD:
        files = {f"/bin/{applet}": images.Link("busybox") for applet in run("/bin/busybox", "--list").split()}
        files["/bin/busybox"] = (SYSTEMS / {"amd64": "debian12", "arm64": "arm64"}[architecture] / "busybox").read_bytes()
        config, layers = {"Cmd": ["/serve"], "Env": [images.PATH]}, [images.archive_of({**files, "/serve": SERVER})]
    else:
        assert (name, architecture) == (POSTGRES, "amd64")
        app = images.APPS["postgres"]
        check = {**app.config["Healthcheck"], "StartInterval": 10 * 10**9}  # more would take all of the processor
        config, layers = {**app.config, "Healthcheck": check}, [postgres_layer(), images.archive_of(app.files)]
    named = {f"{number}.tar.gz": gzip.compress(layer, 1, mtime=0) for number, layer in enumerate(layers)}
    whole = {"os": "linux", "architecture": architecture, "config": config,
             "rootfs": {"type": "layers", "diff_ids": list(map(base_layer.digest_of, layers))}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": list(named)}]
    path = laptop.home / f"{name.partition(':')[0]}-{architecture}.tar"
    path.write_bytes(images.archive_of({**named, "config.json": json.dumps(whole), "manifest.json": json.dumps(manifest)}))
    return path


def push(client, name, architecture="amd64"):
    """Gives the image to the managers. `client` is one of them, or the laptop."""
    client.skep("image push -i", image_file(name, architecture), name)
