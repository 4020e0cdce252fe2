"""Images of WordPress, MariaDB, etcd, Mosquitto, Django, hcloud and lexicon, made from Debian's packages and shaped like the official ones.

Only endurance tests need them, so they have a layer of their own instead of base_layer.py's. `./dev test --all` runs
this file to make that layer, which stays in out/more-apps until this file changes.

SPDX-License-Identifier: Apache-2.0
"""
import gzip
import os
import pathlib
import re
import shutil
import tempfile

import base_layer
from base_layer import digest_of, output_of
from images import ARCHITECTURE, PATH, REGISTRY, App, Folder, Link, Repository, source

CACHE = base_layer.CACHE.with_name("more-apps")
LAYER = CACHE / f"{digest_of(pathlib.Path(__file__).read_bytes())[-12:]}.tar.gz"
PACKAGES = ["wordpress", "mariadb-server-core", "etcd-server", "etcd-client", "mosquitto", "mosquitto-clients", "python3-django",
            "python3-psycopg2", "busybox-static", "hcloud-cli", "lexicon", "python3-dnspython", "publicsuffix"]

APPS = {
    "hetznercloud/cli": App({"Entrypoint": ["hcloud"], "Env": [PATH]}, {}),
    "lexicon": App({"Cmd": ["lexicon"], "Env": [PATH]}, {}),
    "etcd": App({"Cmd": ["etcd"], "Env": [PATH]}, {"/etcd-data": Folder("root")}),
    "eclipse-mosquitto": App({"Entrypoint": ["/entrypoint.sh"], "Cmd": ["mosquitto", "-c", "/mosquitto/config/mosquitto.conf"], "Env": [PATH]},
                             {"/entrypoint.sh": '#!/bin/sh\nchown -R nobody:nobody /mosquitto\nexec "$@"\n'}),
    "django": App({"Env": [PATH], "WorkingDir": "/code"}, {"/usr/bin/python": Link("python3")}),
    "mariadb": App({"Entrypoint": ["/entrypoint.sh"], "Env": [PATH], "User": "nobody", "Volumes": {"/var/lib/mysql": {}}},
                   {"/entrypoint.sh": source("mariadb.sh"), "/var/lib/mysql": Folder("nobody"), "/run/mysqld": Folder("nobody")}),
    "wordpress": App({"Entrypoint": ["/entrypoint.sh"], "Env": [PATH], "StopSignal": "SIGWINCH", "Volumes": {"/var/www/html": {}}},
                     {"/entrypoint.sh": source("wordpress.sh"), "/etc/apache2/apache2.conf": source("apache2.conf"),
                      "/usr/share/wordpress/wp-config.php": source("wp-config.php")}),
}


def push(app, tag, files=None):
    """Pushes APPS[app] with further `files`. Requires LAYER, and a running playground."""
    repository, packed = Repository(REGISTRY, app), LAYER.read_bytes()
    layers = [(repository.blob("layer.v1.tar+gzip", packed), digest_of(gzip.decompress(packed))),
              repository.layer(APPS[app].files | (files or {}))]
    repository.manifest("index.v1+json", {"manifests": [repository.image("linux", ARCHITECTURE, APPS[app].config, layers)]}, tag)


def make_layer(work):
    theme = re.search(r"wordpress-theme-\w+", output_of("apt-cache", "depends", "wordpress", text=True))[0]
    # With an empty status file, apt fetches everything that a machine without any package would need.
    output_of("apt-get", "-qq", "--download-only", "--no-install-recommends", "-oDir::State::status=/dev/null",
              "-oDir::Cache::pkgcache=", f"-oDir::Cache::archives={work}", "-oDebug::NoLocking=1", "-oAPT::Sandbox::User=root",
              "install", theme, *PACKAGES)
    root = work / "root"
    base_layer.unpack([one for one in sorted(work.glob("*.deb"))
                       if not base_layer.UNUSED_PACKAGES.fullmatch(one.name.split("_")[0])], root)
    base_layer.set_up(root)
    output_of("tar", "-cf", work / "layer", "-I", "gzip -1", "-C", root, "--owner=0", "--group=0", "--numeric-owner", ".")
    (work / "layer").rename(LAYER)


if __name__ == "__main__" and not LAYER.exists():
    os.umask(0o022)
    shutil.rmtree(CACHE, ignore_errors=True)
    CACHE.mkdir(parents=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as folder:
        make_layer(pathlib.Path(folder))
