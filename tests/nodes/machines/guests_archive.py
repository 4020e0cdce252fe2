"""The archive's life on one machine, which has a later Debian than the one that the archive is meant to be built on.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import time

import pytest

from acme import Pebble, create_site, listed
from harness import HTTPD, TREE, Matching, after, curl, needs
from machine_apps import image_file, push
from machines import patiently

DEBIAN, UNSTABLE = TREE / "out/sysroot-amd64/root", TREE / "out/sid-amd64/root"
OLDER_RUNC = pathlib.Path("/usr/sbin/runc")  # this machine's, from a stable release of Debian
TRACES = """find /etc /opt /run /usr/local /var/lib -name '*skep*' -prune -o -lname '*skep*' | grep -v ^/run/systemd
    ls /sys/class/net | grep ^sk; grep -hs 'skep\\|containerd' /proc/[0-9]*/comm /proc/mounts /etc/group; true"""


@pytest.fixture(scope="module")
def one(boot):
    return boot("debian13")[0]


def bundled(one):
    return one.skep("status", check=False).partition("bundled on node1: ")[2].partition("\n")[0]


def runs_a_container(one, options=""):
    return one.docker(f"run --rm --init {options} {HTTPD} cat /proc/1/comm") == "docker-init"


def test_a_bare_machine_runs_containers_with_the_bundled_programs(one):
    one.install()
    one.skep(f"swarm init --advertise-addr {one.address}")
    push(one, HTTPD)
    one.skep(f"service create --name web --init -p 8080:80 --mount src=kept,dst=/www {HTTPD}")
    patiently(lambda: curl(f"{one.address}:8080/who"))
    one.skep("network create -d macvlan --subnet 192.0.2.0/24 -o parent=eth0 lan")
    assert runs_a_container(one, "--network lan")
    assert one.get(f"/containers/{one.container('web')}/top")["Processes"]
    assert bundled(one) == Matching(r"containerd \d.*runc \d.*tini \d")
    assert one.run("docker system dial-stdio", input="GET /_ping HTTP/1.0\r\n\r\n") == Matching("^OK$")


@after(test_a_bare_machine_runs_containers_with_the_bundled_programs)
def test_the_machines_crun_is_used_with_systemd_and_apparmor(one):
    assert one.get("/info")["DefaultRuntime"] == "crun"
    assert one.exec(one.container("web"), "cat /proc/self/attr/current /proc/1/attr/current").count("(enforce)") == 2
    assert one.get(f"/containers/{one.container('web')}/stats?stream=0")["memory_stats"]["usage"] > 0
    hog = one.docker(f"run -d -m 16m {HTTPD} tail /dev/zero")
    assert (one.docker("wait", hog), one.inspect(hog)["State"]["OOMKilled"]) == ("137", True)
    one.docker("rm", hog)


def test_the_bundled_acme_client_and_proxy_serve_a_site(one, tmp_path):
    assert "uacme" in bundled(one)
    one.shell(f"echo {one.address} shop.test >>/etc/hosts")
    one.skep("network create -d overlay sites")
    with Pebble(tmp_path, one) as ca:
        # The guest's clock is behind, so pebble's own certificate wouldn't be valid yet.
        one.run("date -s", f"@{time.time()}")
        one.skep(f"https setup --agree-tos {ca.flags}")
        create_site(one, "shop", "shop.test")
        patiently(lambda: "{State} {Problem}".format_map(listed(one, "shop.test")), "valid ")
    (tmp_path / "root.pem").write_text(ca.root)
    patiently(lambda: curl("--cacert", tmp_path / "root.pem", "--connect-to", f"::{one.address}:", "https://shop.test/who"),
              Matching("^2.4.34"))
    one.skep("service rm shop")
    one.skep("network rm sites")


@after(test_a_bare_machine_runs_containers_with_the_bundled_programs)
def test_the_bundled_restic_saves_and_restores_a_volume(one):
    assert "restic" in bundled(one)
    one.docker("volume create --label skep.backup=pause notes")
    one.docker(f"run --rm -v notes:/notes {HTTPD} touch /notes/saved")
    one.skep("backup init --password-file - --schedule @yearly /srv/repository", input="secret")
    one.skep("backup run")
    one.docker("volume rm notes")
    one.skep("backup restore --volume notes")
    assert one.docker(f"run --rm -v notes:/notes {HTTPD} ls /notes") == "saved"
    one.skep("backup off")
    one.docker("volume rm notes")


@after(test_a_bare_machine_runs_containers_with_the_bundled_programs)
@needs(OLDER_RUNC)
def test_an_upgrade_keeps_containers_and_other_drivers_and_prefers_programs_that_came_later(one):
    one.put(TREE / "lib/abi/released/1.0/volume-dir-c.so", "/opt/skep/lib/skep/plugins/other.so")
    one.put(DEBIAN / "usr/lib/x86_64-linux-gnu/libcjson.so.1", "/usr/lib/libcjson.so.1")
    one.put(OLDER_RUNC, "/usr/sbin/runc")
    one.put(UNSTABLE / "usr/lib/systemd/system/containerd.service", "/etc/systemd/system/containerd.service")
    one.shell("""set -e; printf '[plugins.other]\npath = "other.so"\n' >>/etc/skep/skepd.toml
        chmod +x /usr/sbin/runc; cp skep/lib/skep/bundled/containerd* /usr/bin; systemctl start containerd""")
    container = one.container("web")
    process = one.inspect(container)["State"]["Pid"]
    one.run("/opt/skep/install")
    assert "containerd" not in patiently(lambda: bundled(one))
    assert "runc" in bundled(one), "Debian 12's is older"
    assert patiently(lambda: one.exec(container, "cat /www/who")) == curl(f"{one.address}:8080/who")
    assert one.inspect(container)["State"]["Pid"] == process
    patiently(lambda: one.skep("plugin ls"), Matching("other .* ready"))
    assert runs_a_container(one)


@after(test_an_upgrade_keeps_containers_and_other_drivers_and_prefers_programs_that_came_later)
def test_uninstalling_leaves_only_the_volumes(one):
    one.skep(f"run -d -p 8081:80 -v /run/skep/skep.sock:/socket {HTTPD}")
    one.run("/opt/skep/uninstall", fails="is in a cluster")
    one.skep("swarm leave --force")
    one.shell("set -e; rm /etc/skep/skepd.toml; systemctl stop containerd; /opt/skep/uninstall; skep/uninstall")
    one.shell("cd /opt && rm skep/lib/skep/plugins/other.so && rmdir -p skep/lib/skep/plugins")
    assert one.shell(TRACES) == "/var/lib/skep"
    assert one.shell("LD_LIBRARY_PATH=skep/lib skep/lib/skep/bundled/nft list tables") == ""
    assert one.shell("cd /var/lib/skep; echo * */*") == "plugins plugins/volume-local"
    assert one.run("find /var/lib/skep -name who") == Matching("kept")


@after(test_uninstalling_leaves_only_the_volumes)
def test_the_machines_containerd_serves_unless_its_cri_is_disabled(one):
    for settings, own_instance in ("", "inactive"), ('disabled_plugins = ["cri"]', "active"):
        one.shell(f"mkdir -p /etc/containerd; echo '{settings}' >/etc/containerd/config.toml; systemctl restart containerd")
        assert "containerd" not in one.shell("cp -al skep /opt && /opt/skep/install")  # as if unpacked there
        assert one.run("systemctl is-enabled skepd") == "enabled"
        assert one.run("systemctl is-active skep-containerd", check=False) == own_instance
        patiently(lambda: one.skep("plugin ls"), Matching("runtime-containerd .* ready"))
        patiently(lambda: one.skep("volume ls -q"), "kept")
        one.docker("load -i", image_file(HTTPD))
        assert one.skep(f"run --rm -v kept:/www {HTTPD} cat /www/who") == Matching("^2.4.34")
        one.run("/opt/skep/uninstall")


@after(test_uninstalling_leaves_only_the_volumes)
def test_an_archive_that_does_not_fit_changes_nothing(one):
    for edit, error in ("s/amd64/arm64/", "take the one for amd64"), ("s/glibc=.*/glibc=2.100/", "needs glibc 2.100"):
        one.shell(f"rm -rf other; cp -al skep other; sed -i '{edit}' other/release; other/install", fails=error)
    one.shell("trap 'rm /usr/bin/skepd' EXIT; install /dev/null /usr/bin/skepd; skep/install", fails="apt-get remove skep")
    one.shell("trap 'rm -r /opt/skep' EXIT; install -D /dev/null /opt/skep/mine; skep/install", fails="such as mine")
    assert one.run("ls /opt") == Matching(r"\A(containerd)?\Z")
