"""`skep plugin install` and the commands around it. The first tests share a cluster, and a service that keeps writing rows.

SPDX-License-Identifier: Apache-2.0
"""
from subprocess import STDOUT

import pytest

from drivers import CRASHES_AT_ONCE, CRASHES_SOON, FAKES, HANGS, NULL_BALANCER, REFUSES_HANDLES, balancer, disk, problems, state, versions
from harness import BUSYBOX, HTTPD, Matching, after, eventually, needs, node1, node2, node3

QUICKLY = "--monitor 200ms"
WRITER = "sh -c 'while :; do echo row >>/rows/table; sleep 0.1; done'"


def install(file, *words, **options):
    return node1.skep(f"plugin install {QUICKLY}", file, *words, **options)


def count_rows(manager=node1):
    return int(eventually(lambda: manager.exec("db.1", "wc -l </rows/table")))


def start_writer(backup="off"):
    node1.skep(f"service create -d --name db --stop-signal KILL -l skep.backup={backup} --mount src=rows,dst=/rows,volume-driver=fake-disk {BUSYBOX} {WRITER}")
    count_rows()


def test_a_driver_is_installed_upgraded_rolled_back_and_removed(cluster):
    assert install(disk(), "password=sesame", "greeting=hi").endswith("3 nodes run plugin fake-disk 1.0.0.")
    assert node1.skep("plugin ls") == Matching(r"^fake-disk +1.0.0 +volume +cluster +all 3 +ready$")
    start_writer()
    tasks = node1.task_states()
    install(disk("2.0.0"))
    assert versions(cluster) == ["2.0.0"] * 3
    assert state(node2, "fake-disk")["config"] == {"greeting": "hi", "password": "(hidden)"}
    assert node1.skep("plugin logs fake-disk") == Matching(f"Z {node3.name} warning: stderr: hi$")

    node1.skep("plugin install --monitor 3s", disk(CRASHES_SOON), fails=r"6.0.3 has failed on node\d: its process was lost.*Alarm")
    eventually(lambda: versions(cluster), ["2.0.0"] * 3)
    assert problems() == Matching("^the rollout of plugin fake-disk 6.0.3 has stopped at node")
    assert node1.skep("plugin ls") == Matching(r"^fake-disk +6.0.3 +volume +cluster +node. +failed: its process")
    node1.skep("plugin rollback fake-disk")
    eventually(problems, "")
    assert node1.skep("plugin rollback fake-disk").startswith("Changing 2.0.0 to 1.0.0.")
    assert versions(cluster) == ["1.0.0"] * 3
    node1.skep("plugin rollback fake-disk", fails="no earlier version")
    assert node1.task_states() == tasks

    node1.skep("plugin rm fake-disk", fails="is used by service db")
    home = cluster.node_of(node1.running("db")[0])
    node1.skep("service rm db")
    node1.skep("plugin rm fake-disk", fails=f"has volumes on {home.name}")
    eventually(lambda: home.skep("volume rm rows"))
    eventually(lambda: node1.skep("plugin rm fake-disk"))
    eventually(lambda: versions(cluster), [None] * 3)
    eventually(lambda: [file for node in cluster for file in (node.folder / "data/installed-plugins").iterdir()], [])
    assert node1.skep("image ls --cluster -q") == ""


@pytest.mark.endurance
def test_bad_input_gets_one_sentence_and_every_task_goes_on(cluster, tmp_path):
    install(disk())
    start_writer()
    tasks = node1.task_states()
    (tmp_path / "text.so").write_text("no driver")
    foreign = bytearray(disk().read_bytes())
    foreign[18] ^= 62 ^ 183  # swaps the ELF machines x86-64 and AArch64
    (tmp_path / "foreign.so").write_bytes(foreign)
    for words, message in (([tmp_path / "text.so"], "not_elf"), ([tmp_path / "absent.so"], "can't read"), ([FAKES / "fake-no-note.so"], "no_note"),
                           ([FAKES / "fake-old-abi.so"], "abi_major"), ([tmp_path / "foreign.so"], "no file of fake-disk is"),
                           ([disk(name="net-vxlan")], "skep uses the name net-vxlan itself"), ([FAKES / "fake-two-kinds.so"], "exactly one of"),
                           ([disk(), disk("2.0.0")], "another driver or version"), ([disk(), disk()], "two files are for")):
        assert install(*words, fails=message).count("\n") == 0
    assert problems() == "" and len(node1.skep("image ls --cluster -q").split()) == 1
    for words, message in (([disk(), "colour=red"], "'colour' is unknown .known: child, "),
                           ([disk(), "shelf=../another"], "doesn't find the existing volume rows"), ([disk(CRASHES_AT_ONCE)], "signal 6"),
                           ([disk(HANGS)], "init_timed_out"), ([disk(REFUSES_HANDLES)], "can't take over rows")):
        install(*words, fails=message)
        node1.skep("plugin rollback fake-disk")
        assert versions(cluster) == ["1.0.0"] * 3
    install(disk("2.0.0"), tmp_path / "foreign.so", fails="another driver or version")
    install(disk(), tmp_path / "foreign.so")
    assert node1.task_states() == tasks
    assert problems() == ""


@pytest.mark.endurance
@after(test_bad_input_gets_one_sentence_and_every_task_goes_on)
def test_a_nodes_own_configuration_is_the_last_word(cluster):
    texts = {node: node.config.read_text() for node in (node2, node3)}
    node2.configure("plugins.fake-disk.config", 'greeting = "mine"')
    node2.skep("plugin reload")
    assert state(node2, "fake-disk")["config"] == {"greeting": "mine"}
    node3.configure("", "cluster_plugins = false")
    told = install(disk(name="fake-tape"), "greeting=ours")
    assert told.endswith(f"2 nodes run plugin fake-tape 1.0.0.\n{node3.name} doesn't: its skepd.toml has cluster_plugins = false.")
    node1.skep(f"plugin set {QUICKLY} --skip {node3.name} fake-disk greeting=ours max_volumes=7")
    assert state(node2, "fake-disk")["config"] == {"greeting": "mine", "max_volumes": 7}
    for node, text in texts.items():
        node.config.write_text(text)
    node3.configure("plugins.by-hand", f'path = "{disk(name="hand-disk")}"')
    node3.skep("plugin reload")
    node3.docker("volume create -d by-hand one")
    eventually(lambda: versions(cluster, "fake-tape") + versions(cluster), ["1.0.0"] * 6)
    node1.skep("plugin rm fake-tape")


@pytest.mark.endurance
@after(test_bad_input_gets_one_sentence_and_every_task_goes_on)
def test_a_node_starts_its_drivers_without_a_manager_and_catches_up_when_it_returns(cluster):
    install(disk("2.0.0"))
    node1.skep(f"plugin set {QUICKLY} fake-disk greeting=again")
    newest = disk("2.0.0").read_bytes()
    (file,) = (one for one in node2.folder.glob("data/installed-plugins/*/*") if one.read_bytes() == newest)
    file.write_bytes(b"damaged")
    eventually(problems, Matching("its file is damaged"))
    node2.skep("plugin reload")
    eventually(problems, "")

    node1.playground("kill")
    node2.restart("crash")
    eventually(lambda: versions([node2]), ["2.0.0"])
    node2.playground("kill")
    file.write_bytes(b"damaged")
    node2.playground("start")
    assert versions([node2]) == ["1.0.0"]
    node1.playground("start")
    eventually(lambda: versions([node2]), ["2.0.0"])

    node2.playground("crash")
    eventually(lambda: node1.state_of(node2), "down")
    assert install(disk("3.0.0")).endswith(f"{node2.name} gets it when it is back.")
    (node2.folder / "data/installed-plugins.json").write_text("{")
    node2.playground("start")
    eventually(lambda: versions([node2]), ["3.0.0"])
    node1.skep("service rm db")  # the crashes count as its failures
    eventually(problems, "")


@pytest.mark.endurance
def test_a_network_driver_and_a_balancer_come_and_go(cluster):
    install(FAKES / "fake-tunnels.so", "scope=global")
    node1.skep("network create -d fake-tunnels --subnet 10.51.0.0/24 peers")
    node1.skep(f"service create -d --name pair --replicas 2 --replicas-max-per-node 1 --endpoint-mode dnsrr --network peers {HTTPD}")
    eventually(lambda: len(node1.running("pair")), 2)
    far = node1.running("pair")[1]["NetworksAttachments"][0]["Addresses"][0].split("/")[0]
    eventually(lambda: node1.exec("pair.1", f"timeout 2 wget -qO- {far}/who") and node1.exec("pair.2", f"timeout 2 wget -qO- {far}/who"))
    node1.skep("plugin rm fake-tunnels", fails="is used by network peers")
    node1.skep("service rm pair")
    eventually(lambda: node1.skep("network rm peers"))
    eventually(lambda: node1.skep("plugin rm fake-tunnels"))

    install(NULL_BALANCER)
    node1.skep("plugin balancer nonesuch", fails="no node has a balancer nonesuch")
    node1.skep("plugin balancer null", fails="different tunnels")
    assert node1.skep(f"plugin balancer {QUICKLY} --force null").endswith("3 nodes run the balancer lb-null.")
    node2.restart()
    assert [eventually(lambda: balancer(node), "lb-null") for node in cluster]
    node1.skep("plugin rm --force lb-null", fails="as its balancer")
    assert node1.skep("plugin rollback balancer").endswith("3 nodes run the balancer lb-ebpf.")
    eventually(lambda: node1.skep("plugin rm lb-null"))
    eventually(lambda: versions(cluster, "lb-null") + versions(cluster, "fake-tunnels"), [None] * 6)
    assert {balancer(node) for node in cluster} == {"lb-ebpf"}
    eventually(problems, "")


@pytest.mark.endurance
def test_a_mended_command_builds_on_the_failed_one(new_cluster):
    new_cluster(1)
    install(disk(CRASHES_AT_ONCE), "greeting=hi", fails="signal 6")
    install(disk())
    install(disk("2.0.0"), "max_volumes=many", fails="/max_volumes: its value must fit")
    assert node1.skep(f"plugin set {QUICKLY} fake-disk max_volumes=4").startswith("Changing the settings max_volumes.")
    assert (versions([node1]), state(node1, "fake-disk")["config"]) == (["2.0.0"], {"greeting": "hi", "max_volumes": 4})
    assert state(node1, "fake-disk")["restarts"] == 0


@pytest.mark.endurance
def test_a_volume_is_guarded_also_while_the_old_version_is_dead_or_gone(new_cluster):
    new_cluster(1)
    install(disk())
    node1.docker("volume create -d fake-disk kept")
    install(disk(CRASHES_SOON))
    eventually(problems, Matching("plugin fake-disk 6.0.3 fails on node1: .*rollback fake-disk` returns to 1.0.0"))
    install(disk("2.0.0"), "shelf=../another", fails="doesn't find the existing volume kept")
    install(disk(REFUSES_HANDLES), "shelf=null", fails="can't take over kept")
    node1.skep("plugin rm --force fake-disk")
    eventually(lambda: versions([node1]), [None])
    install(disk(REFUSES_HANDLES), fails="can't take over kept")
    install(disk(), "shelf=../another", fails="doesn't find the existing volume kept")

    # A volume that the running version has lost too stops nothing, unlike its successor of the same name.
    install(disk(), "shelf=null")
    (node1.folder / "data/plugins/fake-disk/kept").rmdir()
    install(disk("2.0.0"))
    node1.docker("volume rm kept")
    node1.docker("volume create -d fake-disk kept")
    assert "volume rm" not in install(disk(), "shelf=../another", fails="doesn't find the existing volume kept")


@pytest.mark.endurance
def test_a_node_that_joins_during_a_stopped_rollout_gets_the_old_version(new_cluster):
    cluster = new_cluster(3)
    install(disk())
    node3.skep("swarm leave")
    eventually(lambda: versions([node3]), [None])
    install(disk(CRASHES_AT_ONCE), fails="has stopped")
    node3.join(node1)
    eventually(lambda: versions(cluster), ["1.0.0"] * 3)
    install(disk("2.0.0"))
    assert versions(cluster) == ["2.0.0"] * 3


@pytest.mark.endurance
def test_a_rollout_outlives_its_leader(new_cluster):
    cluster = new_cluster(3)
    node1.promote(node2, node3)
    node1.skep("plugin install -d --monitor 3s", disk())
    eventually(lambda: "1.0.0" in versions(cluster))
    leader = node1.leader()
    leader.playground("crash")
    other, third = (node for node in cluster if node != leader)

    def rollout():
        return other.get("/skep/v1/installed-plugins/fake-disk")
    eventually(lambda: rollout()["IsOver"] or rollout()["Failure"])
    if rollout()["Failure"]:
        assert (rollout()["Turn"], rollout()["Failure"]) == (leader.name, "the node went down during its turn")
        other.skep("plugin resume fake-disk")
    assert versions([other, third]) == ["1.0.0"] * 2
    leader.playground("start")
    eventually(lambda: versions(cluster), ["1.0.0"] * 3)


@pytest.mark.endurance
@needs("restic")
def test_only_a_whole_restore_installs_the_drivers_and_does_so_before_their_volumes(new_cluster, tmp_path):
    new_cluster(2)
    install(disk(), "password=sesame", "greeting=hi")
    install(FAKES / "fake-tunnels.so", "scope=global")
    node1.skep("network create -d fake-tunnels --subnet 10.51.0.0/24 peers")
    node1.skep(f"service create -d --name peer --replicas 0 --endpoint-mode dnsrr --network peers {HTTPD}")
    start_writer(backup="pause")
    repository = f"{tmp_path}/repository --password-file -"
    node1.skep(f"backup init {repository}", input="a password\n")
    rows = count_rows()
    node1.skep("backup run")

    cluster = new_cluster(2)
    node1.skep(f"backup restore --volume rows {repository}", input="a password\n", fails="lacks plugin fake-disk 1.0.0; only --all")
    planned = node1.skep(f"backup restore --all --dry-run {repository}", input="a password\n", stderr=STDOUT)
    assert planned == Matching("Would install plugin fake-disk 1.0.0, which runs as root(.|\n)*Would restore volume rows")
    assert versions(cluster) == [None] * 2
    node1.skep(f"backup restore --all {repository}", input="a password\n")
    assert versions(cluster) == ["1.0.0"] * 2
    assert state(node2, "fake-disk")["config"]["greeting"] == "hi"
    assert count_rows() >= rows
