"""Follows docs/guides/install.md word for word with the .deb, and meanwhile tests what needs Debian's kernel: AppArmor and NFS.

The guest has only the packages that the .deb declares, and no mirror. So a dependency that it doesn't declare is missing.

SPDX-License-Identifier: Apache-2.0
"""
import socket

import pages
from harness import HTTPD, TREE, Matching, after, needs
from machine_apps import push
from machines import PATIENCE_S, Machine, laptop, package, patiently

one = Machine(1)
NFS_SERVER = TREE / "out/nfs-server/usr/sbin"  # `./dev test --release` unpacks it


def follow(heading):
    one.connect()
    with pages.Shell(*laptop.prefix, *one.ssh, timeout_s=PATIENCE_S) as shell:
        shell.follow(pages.read("guides/install.md", heading), {"192.168.1.11": one.address})


def inside(task, script, **options):
    return one.exec(patiently(lambda: one.container(task)), script, **options)


def wait_for_task(service, pattern):
    return patiently(lambda: one.skep("service ps --no-trunc", service), Matching(pattern))


def test_the_package_is_installed_and_forms_a_cluster(boot):
    boot("packaged")
    one.put(package("skep_*_amd64.deb"), "skep_1.deb")
    one.run("rm -f /var/lib/man-db/auto-update")  # the index of the manual is slow to rebuild
    follow("Install the package")
    assert one.run("systemctl is-enabled skepd") == "enabled"
    assert one.run("sysctl -n net.ipv4.neigh.default.gc_thresh3") == "262144"
    assert "skep-guard.service" in one.run("systemctl show -p After network-pre.target")
    assert one.run("stat -c '%G %a' /run/skep/skep.sock") == "skep 660"
    one.run("skep plugin test --list /usr/lib/skep/plugins/volume-local.so", fails="the SDK's archive has it", status=2)
    assert "not found" not in one.shell("ldd /usr/bin/skep* /usr/lib/skep/plugins/*.so")
    follow("Form the cluster")
    push(one, HTTPD)
    one.skep(f"service create --name web --cap-add SYS_ADMIN --mount src=kept,dst=/www {HTTPD}")


installed = after(test_the_package_is_installed_and_forms_a_cluster)


@installed
def test_a_package_of_dockers_client_replaces_our_link_only_while_it_is_there():
    dial = r'printf "GET /_ping HTTP/1.0\r\n\r\n" | docker system dial-stdio | grep -x OK'
    one.shell(f"""set -e; {dial}; mkdir -p cli/DEBIAN; install -D /usr/bin/true cli/usr/bin/docker
        printf '%s: %s\n' Package cli Version 1 Architecture all Maintainer test Description test >cli/DEBIAN/control
        dpkg-deb -b cli cli.deb; dpkg -i cli.deb; docker; dpkg -r cli; {dial}""")


@installed
def test_the_manual_and_the_completions():
    assert "--replicas uint" in one.run("man skep-service-create") and "data_dir = " in one.run("man skepd")
    for typed, wanted in ("--ima", "--image"), ("w", "web"):
        assert wanted == one.run("bash -c", f"COMP_WORDS=(skep service update {typed}); COMP_CWORD=3;"
                                 '. /usr/share/bash-completion/completions/skep; _skep; echo "${COMPREPLY[@]}"')
        assert wanted in one.run("zsh -c", f"words=(skep service update {typed}); CURRENT=4;"
                                 "compadd() { print -l -- $@ }; autoload _skep; _skep").split()


@installed
def test_apparmor_keeps_a_container_with_cap_sys_admin_from_the_host():
    assert inside("web.1", "sort -u /proc/1/attr/current /proc/self/attr/current") == "skep-default (enforce)"
    inside("web.1", "wget -qO /page 127.0.0.1/who && kill -0 1 && ls /proc/1/root/ && echo 1 >/proc/self/oom_score_adj")
    inside("web.1", "mount -t tmpfs none /etc", fails="ermission denied")
    inside("web.1", "umount /proc/sys && echo x >/proc/sys/kernel/core_pattern", fails="core_pattern: Permission denied")
    # Seccomp can be passed by socketcall, so the profile alone must deny these families.
    for family in socket.AF_ALG, socket.AF_VSOCK, 44:  # AF_XDP
        one.run("aa-exec -p skep-default -- perl -e", f"socket(S, {family}, {socket.SOCK_SEQPACKET}, 0) or die $!",
                fails="Permission denied")
    # A profile that was unloaded is loaded again for the next container.
    one.shell("printf skep-default >/sys/kernel/security/apparmor/.remove")
    one.skep("service scale -d web=2")
    assert inside("web.2", "cat /proc/1/attr/current") == "skep-default (enforce)"


@installed
@needs(NFS_SERVER / "rpc.nfsd")
def test_an_nfs_volume_works_beside_a_dead_cifs_server_and_swap_is_limited():
    def create(kind, device, options, flags=""):
        mount = f'src={kind},dst=/data,volume-opt=type={kind},volume-opt=device={device},"volume-opt=o={options}"'
        one.skep(f"service create -d --name {kind} {flags} --mount", mount, HTTPD)

    for program in "exportfs", "rpc.mountd", "rpc.nfsd":
        one.put(NFS_SERVER / program, program)
    one.shell("""set -e; chmod +x exportfs rpc.*; mkdir -p /export /var/lib/nfs/v4recovery; echo hello >/export/greeting
        touch /var/lib/nfs/etab /var/lib/nfs/rmtab; modprobe nfsd; mount -t nfsd nfsd /proc/fs/nfsd
        ./exportfs -i -o rw,fsid=0,no_root_squash '*:/export'; ./rpc.mountd -N 3; ./rpc.nfsd -N 3 --port 2049 --grace-time 10 1
        nft 'table inet dead { chain in { type filter hook input priority 0; tcp dport 445 drop; }; }'""")
    create("cifs", f"//{one}/share", "username=me,password=hunter2")
    create("nfs", ":/", f"addr={one},vers=4", "--limit-memory 64m --memory-swap 16m --memory-swappiness 10")
    assert inside("nfs", "cat /data/greeting /sys/fs/cgroup/memory.swap.max").split() == ["hello", str(16 << 20)]
    wait_for_task("nfs", "the swappiness has no effect with cgroup v2")
    assert "hunter2" not in wait_for_task("cifs", f"Preparing.*mounting //{one}/share as cifs") + one.run("journalctl")
    # The server dies under a mounted volume. A new task says so, and the volume can still be given up.
    one.run("nft add rule inet dead in tcp dport 2049 drop")
    one.skep("service scale -d nfs=2")
    wait_for_task("nfs", "the server does not answer")
    one.skep("service rm nfs cifs")
    patiently(lambda: one.skep("volume rm nfs"))
    one.run("nft delete table inet dead")


@installed
def test_an_upgrade_restarts_skepd_and_keeps_its_socket():
    before = one.run("systemctl show -p MainPID skepd")
    # Like a container's mount, this stays bound to the socket's inode. The next version is this one with a higher number.
    one.shell("""set -e; touch /run/mounted.sock; mount --bind /run/skep/skep.sock /run/mounted.sock
        dpkg-deb -R skep_1.deb next; sed -i 's/^Version: .*/&+1/' next/DEBIAN/control; dpkg-deb -Znone -b next skep_1.deb""")
    follow("Upgrade the package")
    assert one.run("systemctl show -p MainPID skepd") != before
    patiently(lambda: one.run("skep -H unix:///run/mounted.sock service inspect web"))
    one.run("umount /run/mounted.sock")


@installed
def test_removing_leaves_only_the_data():
    one.set_availability(one, "drain")
    patiently(lambda: one.skep("ps -q"), "")
    follow("Remove the package")
    assert one.shell("pgrep -l skep; find /etc /usr -name '*skep*' -o -path /usr/bin/docker") == ""
    assert "kept" in one.run("find /var/lib/skep")
