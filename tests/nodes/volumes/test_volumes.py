"""Local volumes with the stock docker client and with skep: data outlives tasks and daemons.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import re
import signal
import time

import pytest

from harness import HTTPD, Matching, eventually, node1, node2, run
from traffic import converged
from volume_files import path_of

pytestmark = pytest.mark.cluster(2)


def create(name, options, client=node1.docker):
    client(f"service create -d --stop-signal KILL --constraint node.role==manager --name {name} {options} {HTTPD}")


def in_task(service, script, **options):
    return node1.exec(converged(service)[0].hostname, script, **options)


def scale(service, count):
    node1.docker(f"service scale -d {service}={count}")
    eventually(lambda: len(node1.skep(f"ps -aq -f label=com.docker.swarm.service.name={service}").split()), count)
    converged(service)


def remove(service):
    node1.docker("service rm", service)
    eventually(lambda: node1.skep(f"ps -aq -f label=com.docker.swarm.service.name={service}"), "")


def volumes(filters="", client=node1.docker):
    return client(f"volume ls -q {filters}").split()


def events(options):
    """The client would round `--until 0s` down to a whole second, and miss the latest events."""
    return node1.docker(f"events --since 10m --until {time.time():.9f} --filter type=volume {options}")


@pytest.fixture(autouse=True)
def no_volume_folder_or_mount_is_left():
    yield
    eventually(volumes, [])
    eventually(node1.leftovers, "")
    assert not {"site", "fast", "data"} & set(node1.shell(f"ls -R {node1.folder}/data/plugins/volume-local", check=False).split())
    assert "plugins/volume-local" not in node1.shell("cat /proc/mounts")


def test_volumes_are_created_listed_and_pruned():
    assert node1.docker("volume create --label tier=gold data") == node1.skep("volume create data") == "data"
    assert node1.skep("volume create --driver local more") == "more"
    anonymous = node1.docker("volume create")
    assert anonymous == Matching("^[0-9a-f]{64}$")
    for filters, found in (("-f name=dat -f name=ore -f driver=local", ["data", "more"]), ("-f name=^da.a$", ["data"]),
                           ("-f name=data( -f name=^at", []), ("-f driver=ceph", []), ("-f label=tier=gold", ["data"]),
                           ("-f dangling=false", [])):
        assert volumes(filters) == volumes(filters, node1.skep) == found
    assert len(volumes("-f dangling=true")) == 3
    assert node1.docker("volume ls") == node1.skep("volume ls")
    data, = json.loads(node1.docker("volume inspect data"))
    assert data.items() >= dict(Name="data", Driver="local", Scope="local", Labels={"tier": "gold"}, Options={}).items()
    assert os.path.isdir(data["Mountpoint"]) and json.loads(node1.skep("volume inspect data")) == [data]
    assert volumes(client=node2.docker) == []  # another node has volumes of its own
    node1.skep("volume update --availability drain data", fails="data is not a cluster volume")

    assert node1.docker("volume prune -f").splitlines()[1] == anonymous
    node1.skep("volume prune -af --filter label=tier=silver")
    assert volumes() == ["data", "more"]
    node1.docker("volume prune -af --filter label!=tier=gold")
    node1.skep("volume prune", input="n\n", fails="volume prune has been cancelled")
    assert volumes() == ["data"]
    node1.docker("volume create more")
    assert sorted(node1.skep("volume prune -af").splitlines()[1:3]) == ["data", "more"]
    assert len(re.findall(r"reclaimed=\d", events("--filter event=prune"))) == 4


def test_mistakes_with_volumes_are_named():
    node1.docker("volume ls --filter dangling=maybe", fails=r"invalid filter 'dangling=\[maybe\]'")
    node1.skep("volume ls -f dangling=1 -f dangling=0", fails=r"invalid filter 'dangling=\[0 1\]'")
    node1.docker("volume ls --filter size=1", fails="invalid filter 'size'")
    for client in (node1.docker, node1.skep):
        client("volume rm nothing", fails="get nothing: no such volume")
        client("volume prune -af --filter all=0", fails="specify both --all and --filter all=1")
    node1.docker("volume rm -f nothing")
    node1.docker("volume inspect nothing", fails="no such volume")
    node1.docker("volume create -d ceph other", fails='create other: error looking up volume plugin ceph: plugin "ceph" not found')
    node1.docker("volume create ./here", fails="includes invalid characters for a local volume name")
    node1.skep("volume create x", fails="volume name is too short")
    node1.docker("volume create -o no-such-option=1 typo", fails="create typo: driver local:")
    node1.skep("volume create --sharing all shared", fails='no node has a driver "local" that supports cluster volumes')


def test_data_outlives_its_tasks_and_is_shared_on_a_node():
    create("web", "--mount type=volume,source=site,target=/srv/site")
    in_task("web", "echo written >/srv/site/page")
    container, path = node1.container("web"), path_of("site", 1)
    assert (path / "page").read_text() == "written\n"
    mount, = node1.inspect(container)["Mounts"]
    assert mount.items() >= dict(Type="volume", Name="site", Source=str(path), Destination="/srv/site",
                                 Driver="local", RW=True).items()
    mount, = node1.get("/services/web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]
    assert mount == {"Type": "volume", "Source": "site", "Target": "/srv/site"}
    assert volumes("-f dangling=false") == ["site"]
    node1.docker("volume rm site", fails=rf"remove site: volume is in use - \[{container}\]")
    node1.skep("volume rm -f site", fails=rf"remove site: volume is in use - \[{container}\]")
    scale("web", 0)
    assert volumes("-f dangling=true") == []
    node1.docker("volume prune -af")
    scale("web", 1)
    assert in_task("web", "cat /srv/site/page") == "written"

    scale("web", 2)
    create("reader", "--mount src=site,dst=/data,ro", node1.skep)
    assert in_task("reader", "cat /data/page") == "written"
    in_task("reader", "echo x >/data/page", fails="Read-only file system")
    remove("reader")
    scale("web", 1)
    in_task("web", "echo more >>/srv/site/page")
    node1.docker("volume rm site", fails="volume is in use")
    remove("web")
    node1.docker("volume rm site")
    assert not path.exists()


@pytest.mark.endurance
def test_mounts_and_their_users_outlast_skepd_and_the_driver():
    def mounts():
        return node1.shell("cat /proc/mounts").count(f" {path} ")

    def kill_driver():
        os.kill(int(run("pgrep", "-P", node1.pid(), "-f", " volume-local$")), signal.SIGKILL)
        assert node1.docker("volume create probe") == node1.docker("volume rm probe") == "probe"

    create("memory", "--mount source=site,target=/site "
           "--mount source=fast,target=/fast,volume-driver=local,volume-opt=type=tmpfs,volume-opt=device=tmpfs")
    in_task("memory", "echo kept >/fast/x")
    container, path = node1.container("memory"), path_of("fast", 1)
    assert node1.shell(f"stat -f -c %T {path}") == "tmpfs"
    before = mounts()
    for number, fault in enumerate((lambda: node1.playground("kill"), node1.stop_skepd, kill_driver)):
        fault()
        node1.playground("start")
        assert node1.container("memory") == container
        assert node1.exec(container, f"cat /fast/x; echo {number} >/fast/y") == "kept"
        assert (node1.shell(f"cat {path}/y"), mounts(), volumes()) == (str(number), before, ["fast", "site"])
        for name in ("fast", "site"):
            node1.docker("volume rm", name, fails=rf"remove {name}: volume is in use - \[{container}\]")
    scale("memory", 2)
    assert mounts() == before
    remove("memory")
    assert mounts() == 0
    node1.docker("volume rm fast site")


def test_an_anonymous_volume_goes_with_its_task_if_a_label_says_so():
    create("own", "--mount type=volume,target=/scratch --mount type=tmpfs,target=/ram,tmpfs-size=1m,tmpfs-mode=700 "
           "--mount type=bind,source=/etc/hostname,target=/host/name,readonly --label skep.anonymous-volumes=remove")
    in_task("own", "echo x >/scratch/x")
    anonymous, = volumes()
    assert in_task("own", "stat -c %a /ram; df -k /ram | awk 'NR == 2 {print $2}'") == "700\n1024"
    assert in_task("own", "cat /host/name") == node1.shell("cat /etc/hostname")
    in_task("own", "echo x >/host/name", fails="Read-only file system")
    remove("own")
    eventually(lambda: set(events("--format {{.Action}} -f volume=" + anonymous).split()),
               {"create", "mount", "unmount", "destroy"})


def test_an_empty_volume_gets_what_the_image_has_there_once():
    create("filled", "--mount source=filled,target=/usr/local/bin")
    converged("filled")
    assert os.listdir(path_of("filled", 1)) == ["httpd-foreground"]
    in_task("filled", "rm /usr/local/bin/httpd-foreground; echo mine >/usr/local/bin/mine")
    remove("filled")
    for name, source in (("bare", "bare,volume-nocopy"), ("kept", "filled")):
        create(name, f"--restart-condition none --mount target=/usr/local/bin,source={source}")
        node1.wait_for_task(name, "^(Rejected|Failed) .*httpd-foreground")
        remove(name)
    assert os.listdir(path_of("filled", 1)) == ["mine"]
    eventually(lambda: node1.docker("volume rm -f filled bare"))


def test_what_cannot_be_mounted_says_why():
    for mount, error in (
            ("src=far,volume-driver=ceph", r"^Pending .*no suitable node \(missing plugin ceph on 2 nodes\)"),
            ("src=typo,volume-opt=no-such-option=1", "^Rejected .*create typo: driver local: .*no-such-option"),
            ("type=bind,src=/no/such", 'invalid mount config for type "bind": bind source path does not exist: /no/such')):
        node1.docker(f"service create -d --name bad --restart-condition none --mount dst=/a,{mount} {HTTPD}")
        node1.wait_for_task("bad", error)
        remove("bad")
    assert volumes(client=node2.docker) == []
    for mount, message in (
            ("src=aa,volume-opt=device=:/x/{{.Task.Slots}}", "option device: template: line 1: can't evaluate field Slots"),
            ("type=floppy", 'invalid MountType: "floppy"'),
            ("src=aa --mount src=bb,dst=/a", "duplicate mount point: /a"),
            ("type=cluster", "the source must be a volume's name")):
        node1.docker(f"service create -d --mount dst=/a,{mount} {HTTPD}", fails=message)
    node1.skep(f"service create -d --mount type=bind,src=/a,dst=/a,bind-propagation=rprivate,bind-recursive=no {HTTPD}",
               fails='must be "enabled", "disabled", "writable", or "readonly"')
    node1.docker(f"create --mount type=cluster,src=aa,dst=/a {HTTPD}", fails="only services can mount a cluster volume")
