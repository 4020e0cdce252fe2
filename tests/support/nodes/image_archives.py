"""image_archives.py FOLDER: writes archives for `docker load` there, good ones and bad ones.

Each image has busybox and a file /build that holds the archive's name. The image of NAME.tar is called NAME:1.
SPDX-License-Identifier: Apache-2.0
"""
import functools
import gzip
import json
import pathlib
import shutil
import subprocess
import sys
import tarfile

from registry import architecture, digest_of, tar

OCI = "application/vnd.oci.image."


def link(target):
    return {"type": tarfile.SYMTYPE, "linkname": target}


def text(document):
    return json.dumps(document).encode()


BASE = tar(("bin/busybox", pathlib.Path(shutil.which("busybox")).read_bytes()), ("bin/sh", link("busybox")))


def config_of(layers, **changes):
    return text({"os": "linux", "architecture": architecture(), "config": {"Cmd": ["sh"], "Labels": {"made": "here"}},
                 "rootfs": {"type": "layers", "diff_ids": [digest_of(layer) for layer in layers]}, **changes})


def old(name, extra=(), tags=None, config=None, **changes):
    """An archive as Docker before 25 writes it: the table of contents comes last, and a repeated layer is a link."""
    top = tar(("build", name.encode()))
    contents = [{"Config": "c.json", "RepoTags": [f"{name}:1"] if tags is None else tags,
                 "Layers": ["a/layer.tar", "b/layer.tar", "c/layer.tar"]}]
    return tar(("a/VERSION", b"1.0"), ("a/layer.tar", BASE), ("b/layer.tar", top), ("c/layer.tar", link("../b/layer.tar")),
               *extra, ("c.json", config or config_of([BASE, top, top], **changes)), ("manifest.json", text(contents)))


def add_blob(files, kind, data):
    """Appends a blob to an archive's files, and returns its descriptor."""
    files.append(("blobs/sha256/" + digest_of(data)[7:], data))
    return {"mediaType": OCI + kind, "digest": digest_of(data), "size": len(data)}


def oci(name, machine=architecture(), content=None):
    """An index within the index, with a platform whose blobs are absent, and an attestation. Docker 29 adds one at the top."""
    files = []
    put = functools.partial(add_blob, files)
    layers = [BASE, tar(("build", name.encode()))]
    stored = [put("layer.v1.tar+gzip", gzip.compress(layer, 1, mtime=0)) for layer in (BASE, content or layers[1])]
    manifest = put("manifest.v1+json", text({"schemaVersion": 2, "config": put("config.v1+json", config_of(layers)),
                                             "layers": stored}))
    absent = {**manifest, "digest": digest_of(b"absent")}
    index = put("index.v1+json", text({"schemaVersion": 2, "manifests": [
        {**absent, "platform": {"os": "linux", "architecture": "s390x"}},
        {**manifest, "platform": {"os": "linux", "architecture": machine}},
        {**absent, "platform": {"os": "unknown", "architecture": "unknown"}}]}))
    named = {**index, "annotations": {"org.opencontainers.image.ref.name": f"{name}:1"}}
    statement = {"schemaVersion": 2, "config": put("config.v1+json", config_of([], os="unknown", architecture="unknown")), "layers": []}
    referrer = {**put("manifest.v1+json", text(statement)), "annotations": {"io.containerd.manifest.subject": manifest["digest"]}}
    return tar(("oci-layout", b"{}"), ("index.json", text({"schemaVersion": 2, "manifests": [named, referrer]})), *files)


def for_platforms(programs, files=(), **config):
    """An OCI archive as buildx writes it, with attestations. `programs` maps "amd64" or "arm64/v8" to a static busybox's bytes.

    Each image has its key in /platform, and `files` as tar() takes them. `config` has settings such as Cmd.
    """
    blobs, entries = [], []
    put = functools.partial(add_blob, blobs)

    def add_image(platform, *layers):
        manifest = {"schemaVersion": 2, "config": put("config.v1+json", config_of(layers, **platform, config=config)),
                    "layers": [put("layer.v1.tar+gzip", gzip.compress(layer, 1, mtime=0)) for layer in layers]}
        entries.append({**put("manifest.v1+json", text(manifest)), "platform": platform})
    applets = subprocess.check_output(["busybox", "--list"], text=True).split()
    links = [(f"bin/{name}", link("busybox")) for name in applets if name != "busybox"]
    for key, program in programs.items():
        add_image({"os": "linux", **dict(zip(("architecture", "variant"), key.split("/")))},
                  tar(("bin/busybox", program), *links), tar(("platform", key.encode()), *files))
        add_image({"os": "unknown", "architecture": "unknown"}, text({"subject": entries[-1]["digest"]}))
    index = put("index.v1+json", text({"schemaVersion": 2, "manifests": entries}))
    return tar(*dict(blobs).items(), ("index.json", text({"schemaVersion": 2, "manifests": [index]})),
               ("oci-layout", text({"imageLayoutVersion": "1.0.0"})))


def main():
    archives = {
        "old": old("old"),
        "oci": gzip.compress(oci("oci"), 1),
        "unnamed": old("unnamed", tags=[]),
        "empty": b"",
        "text": b"not an archive\n" * 100,
        "truncated": old("truncated")[:len(BASE) // 2],
        "truncated-gzip": gzip.compress(old("truncated"), 1)[:len(BASE) // 4],
        "rootfs": BASE,
        "dots": old("dots", [("../escaped", b"x")]),
        "link": old("link", [("b/layer.tar", link("/etc/shadow"))]),
        "device": old("device", [("null", {"type": tarfile.CHRTYPE})]),
        "foreign": old("foreign", architecture="mips"),
        "foreign-index": oci("foreign", machine="mips"),
        "swapped": old("swapped", [("b/layer.tar", tar(("build", b"other")))]),
        "swapped-gzip": oci("swapped", content=tar(("build", b"other"))),
        "misnamed": old("misnamed", [("blobs/sha256/" + "0" * 64, b"x")]),
        "posing": old("posing", tags=["sha256:" + "0" * 64]),
        "long-tag": old("long-tag", tags=["long:" + "1" * 129]),
        "dashed": old("dashed", tags=["team/-app:1"]),
        "bad-port": old("bad-port", tags=["registry.example:port/app:1"]),
        "deep": old("deep", config=b"[" * 100000),
        "mistyped": old("mistyped", created=7),
    }
    for name, data in archives.items():
        pathlib.Path(sys.argv[1], name + ".tar").write_bytes(data)


if __name__ == "__main__":
    main()
