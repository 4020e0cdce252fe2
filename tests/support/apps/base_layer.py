"""Makes the layer that all test images share: Debian's programs with their libraries, unpacked and never installed.

`./dev` runs this file before the tests, because tests have no network. It needs no root. The result stays in out/apps
until this file changes. No package script runs, so what those would set up (users, /bin/sh) is written here.

SPDX-License-Identifier: Apache-2.0
"""
import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

CACHE = pathlib.Path(__file__).resolve().parents[3] / "out/apps"
LAYER = CACHE / "base.tar.gz"
RECORD = CACHE / "base.json"

PACKAGES = "postgresql redis-server nginx gunicorn python3-psycopg2 python3-redis busybox-static util-linux".split()
# Dependencies that only installation, Debian's wrappers or PostgreSQL's JIT compiler need.
UNUSED_PACKAGES = re.compile(r".*perl.*|libllvm.*|libz3.*|locales|libc-l10n|dpkg|debconf|tar|passwd|adduser|iproute2|"
                             r"usrmerge|ucf|openssl|ssl-cert|libpam-.*|postgresql(-client)?-common|systemd.*")
UNUSED_FILES = ("./usr/share/doc", "./usr/share/man", "./usr/share/locale", "*/gconv", "*/bitcode", "*/llvmjit*",
                "*/zoneinfo/right", "*/zoneinfo/posix", "./etc/nginx/sites-*")
# The numbers of the official images, where they don't collide.
USERS = {"root": 0, "nginx": 101, "redis": 998, "postgres": 999, "notes": 1000, "nobody": 65534}


def output_of(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, **options).stdout


def download(folder):
    # With an empty status file, apt names everything that a machine without any package would need.
    plan = output_of("apt-get", "--simulate", "-o", "Dir::State::status=/dev/null", "-o", "Dir::Cache::pkgcache=",
                     "--no-install-recommends", "install", *PACKAGES, text=True)
    names = [name for name in re.findall(r"^Inst (\S+)", plan, re.M) if not UNUSED_PACKAGES.fullmatch(name)]
    output_of("apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *names, cwd=folder)
    return sorted(folder.glob("*.deb"))


def unpack(packages, root):
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for archive in pool.map(lambda package: output_of("dpkg-deb", "--fsys-tarfile", package), packages):
            output_of("tar", "-xpC", root, "--keep-directory-symlink", *(f"--exclude={one}" for one in UNUSED_FILES),
                      input=archive)


def set_up(root):
    for name in output_of(root / "usr/bin/busybox", "--list", text=True).split():
        if not any(os.path.lexists(root / folder / name) for folder in ("usr/bin", "usr/sbin")):
            (root / "usr/bin" / name).symlink_to("busybox")
    for program in root.glob("usr/lib/postgresql/*/bin/*"):
        (root / "usr/bin" / program.name).symlink_to("/" / program.relative_to(root))
    for name, mode in (("tmp", 0o1777), ("var/tmp", 0o1777), ("run", 0o755), ("root", 0o700)):
        (root / name).mkdir(exist_ok=True)
        (root / name).chmod(mode)
    (root / "var/run").symlink_to("/run")
    (root / "etc/passwd").write_text("".join(f"{name}:x:{id}:{id}::/:/bin/sh\n" for name, id in USERS.items()))
    (root / "etc/group").write_text("".join(f"{name}:x:{id}:\n" for name, id in USERS.items()))
    (root / "etc/nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def recipe():
    return digest_of(pathlib.Path(__file__).read_bytes())


def cached():
    """The layer's digest, size and diff_id (its digest before compression), or None if it has to be made."""
    record = json.loads(RECORD.read_text()) if RECORD.exists() else {}
    return record if record.get("recipe") == recipe() else None


def make():
    os.umask(0o022)
    shutil.rmtree(CACHE, ignore_errors=True)
    CACHE.mkdir(parents=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        root = pathlib.Path(work, "root")
        unpack(download(root.parent), root)
        set_up(root)
        archive = output_of("tar", "-cC", root, "--sort=name", "--mtime=@0", "--owner=0", "--group=0",
                            "--numeric-owner", ".")
    packed = output_of("gzip", "-1n", input=archive)
    LAYER.write_bytes(packed)
    # Written last: an interrupted run leaves no record.
    RECORD.write_text(json.dumps({"recipe": recipe(), "digest": digest_of(packed), "size": len(packed),
                                  "diff_id": digest_of(archive)}))


if __name__ == "__main__" and not cached():
    print(f"unpacking {', '.join(PACKAGES)} for the images of tests/support/apps", file=sys.stderr)
    make()
