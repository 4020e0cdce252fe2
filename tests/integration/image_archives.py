"""image_archives.py FOLDER: writes archives for `docker load` there, good ones and bad ones.

Each image has busybox and a file /build that holds the archive's name. The image of NAME.tar is called NAME:1.
SPDX-License-Identifier: Apache-2.0
"""
import gzip
import json
import pathlib
import shutil
import sys
import tarfile

from conformance.registry import architecture, digest_of, tar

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


def oci(name, machine=architecture(), content=None):
    """An index within the index, with a platform whose blobs are absent, and an attestation."""
    files = []

    def put(kind, data):
        files.append(("blobs/sha256/" + digest_of(data)[7:], data))
        return {"mediaType": OCI + kind, "digest": digest_of(data), "size": len(data)}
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
    return tar(("oci-layout", b"{}"), ("index.json", text({"schemaVersion": 2, "manifests": [named]})), *files)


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
        "deep": old("deep", config=b"[" * 100000),
        "mistyped": old("mistyped", created=7),
    }
    for name, data in archives.items():
        pathlib.Path(sys.argv[1], name + ".tar").write_bytes(data)


if __name__ == "__main__":
    main()
