"""The guide to CI, with the steps of its workflows. The runner is node 1, with Debian's dockerd and only a stack's key.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import shutil
from subprocess import STDOUT

import pytest
import yaml

import pages
from firewalls import IPTABLES, firewalls, needs_packages
from harness import BIN, SKEP, TREE, eventually, needs, node1, node2, run
from sites import Sites, Visitor

pytestmark = [pytest.mark.cluster(2), needs_packages(*IPTABLES, "dockerd"), needs("git")]
GUIDE = "guides/ci.md"
GITHUB, GITLAB = re.findall(r"^Save this as .*?```yaml\n(.*?)^```", (pages.DOCS / GUIDE).read_text(), re.M | re.S)
ACTIONLINT = TREE / "out/actionlint/bin/actionlint"
GITLAB_ROOT = TREE / "out/gitlab-root/root"
WORK = node1.folder / "ci"
PROJECT = WORK / "shop"
ARCHIVE = "http://127.0.0.1:8099/skep.tar.gz"
DOCKERFILE = """FROM scratch
COPY busybox /bin/
COPY bin /bin
COPY zeros /
COPY index.html /www/
HEALTHCHECK --interval=1s CMD ["/bin/busybox", "true"]
CMD ["/bin/sh", "-c", "trap 'exit 0' TERM; busybox httpd -f -h /www & wait"]
"""


def commit(text, message):
    (PROJECT / "index.html").write_text(text)
    run("sh", "-ec", 'git add .; git -c user.name=ann -c user.email=ann@example.com commit -qm "$0"', message, cwd=PROJECT)


@pytest.fixture(scope="module")
def sites():
    (PROJECT / "bin").mkdir(parents=True)
    shutil.copy(shutil.which("busybox"), PROJECT)
    for name in "sh", "echo":
        (PROJECT / "bin" / name).symlink_to("busybox")
    (PROJECT / "zeros").write_bytes(bytes(20_000_000))
    (PROJECT / "Dockerfile").write_text(DOCKERFILE)
    quick = {"deploy": {"update_config": {"monitor": "1s"}}}
    (PROJECT / "compose.override.yaml").write_text(yaml.safe_dump({"services": {"web": quick, "db": quick}}))
    (PROJECT / ".gitignore").write_text("key.txt\n*.dockercontext\n")
    run("sh", "-ec", f"git init -q shop; mkdir -p skep/bin; ln -s {SKEP} skep/bin; tar -czf skep.tar.gz skep", cwd=WORK)
    firewalls("lay_packages 1 nft")
    node1.shell("for one in /var/lib /var/cache; do mount -t tmpfs builds $one; done")
    firewalls("""start_dockerd 1 '{"bridge": "none", "iptables": false}'""")
    node1.shell(f"ln -sf /run/dockerd.sock /run/docker.sock; busybox httpd -p 127.0.0.1:8099 -h {WORK} >/dev/null 2>&1")
    node1.skep("https setup --private-domain example.com")
    with pages.Shell(cwd=PROJECT, env={"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node1.host}) as shell:
        shell.follow(pages.read(GUIDE, "Describe the site"))
        shell.follow(pages.read(GUIDE, "Make a key"))
    commit("one", "Open the shop")
    return Sites(node1.skep("https ca"))


def on_runner(script, variables, *enter):
    """Each job begins with an empty home. `enter` is the command that leads into its image."""
    run("sh", "-ec", "rm -rf home; mkdir home", cwd=WORK)
    variables |= {"HOME": WORK / "home", "PATH": "/usr/bin:/usr/sbin", "SKEP_ARCHIVE": ARCHIVE, "SKEP_KEY": (PROJECT / "key.txt").read_text()}
    return node1.run(*enter, "env", "-i", "-C", PROJECT, *(f"{name}={value}" for name, value in variables.items()), "bash", "-eo", "pipefail", "-c",
                     script, stderr=STDOUT, timeout_s=300)


def github(step, number=""):
    job = yaml.safe_load(GITHUB)["jobs"]["deploy"]
    scripts = {one.get("name"): one.get("run") for one in job["steps"]}
    return on_runner(f'{scripts["Connect"]}PATH=$(cat "$GITHUB_PATH"):$PATH\n{scripts[step]}',
                     job["env"] | {"NUMBER": number, "RUNNER_TEMP": WORK / "home", "GITHUB_PATH": WORK / "home/path"})


def gitlab(job, number=""):
    file = yaml.safe_load(GITLAB)
    variables = {name: value.replace("$CI_MERGE_REQUEST_IID", str(number)) for name, value in file["variables"].items()}
    install, *steps = file["default"]["before_script"]
    assert file["default"]["image"] == "debian:13" and install.startswith("apt-get"), "./dev has made such a root"
    mounts = f"for one in /dev /proc /run {WORK}; do mkdir -p $0$one; mount --rbind $one $0$one; done"
    return on_runner("\n".join([*steps, file[job]["script"]]), variables | {"DOCKER_HOST": "unix:///run/dockerd.sock"},
                     "unshare -m sh -ec", f'mount -t tmpfs tmp $0/var; mount -t tmpfs tmp $0/tmp; {mounts}; exec chroot $0 "$@"', GITLAB_ROOT)


def traces_of(stack):
    lists = ("service ls", "network ls", "volume ls --all-nodes", "image ls --cluster")
    return [command for command in lists if stack in node1.skep(command)]


@needs(ACTIONLINT)
def test_actionlint_finds_no_fault_in_the_workflow():
    run(ACTIONLINT, "-", input=GITHUB)


def test_a_stacks_key_deploys_migrates_rolls_back_and_previews_while_no_request_fails(sites):
    github("Deploy")
    assert sites.wait_for("shop.example.com") == "one"
    assert [one["Size"] < 5_000_000 for one in node1.get("/skep/v1/images") if one["Stack"] == "shop"] == [True], "it is compressed"
    with Visitor(sites, "shop.example.com", node=node2, lasting=False) as visitor:
        commit("two", "Change a line")
        github("Deploy")
        assert sites.get("shop.example.com") == "two"
        with pages.Shell("nsenter", f"--net={node2.namespace}", cwd=PROJECT, env={
                "PATH": f"{BIN}:{os.environ['PATH']}", "HOME": WORK / "home", "DOCKER_CONTEXT": "prod"}) as shell:
            shell.follow(pages.read(GUIDE, "Migrate and roll back"))
        assert sites.get("shop.example.com") == "one"

        commit("three", "Try something")
        github("Preview", 7)
        assert sites.wait_for("pr-7.preview.example.com") == "three"
        assert len(traces_of("shop-pr-7")) == 4
        github("Remove the preview", 7)
        eventually(lambda: traces_of("shop-pr-7"), [])
    assert not visitor.failures and set(visitor.answers) == {"one", "two"}
    assert "shop_data" in node1.skep("volume ls --all-nodes")


@pytest.mark.endurance
@needs(GITLAB_ROOT / "usr/bin/docker")
def test_the_jobs_for_gitlab_work(sites):
    # As the real archive, this one brings all libraries but the runtimes of C and C++.
    run("sh", "-ec", """rm skep/bin/skep; strip -o skep/bin/skep $0; mkdir skep/lib
        ldd $0 | grep -vE 'lib(c|m|gcc_s|stdc..)[.]so|ld-linux' | grep -o '/[^ ]*' | xargs cp -t skep/lib
        patchelf --force-rpath --set-rpath '$ORIGIN/../lib' skep/bin/skep; tar -czf skep.tar.gz skep""", SKEP, cwd=WORK)
    commit("four", "Move to GitLab")
    gitlab("deploy")
    gitlab("preview", 8)
    assert sites.wait_for("shop.example.com") == sites.wait_for("pr-8.preview.example.com") == "four"
    gitlab("remove", 8)
    eventually(lambda: traces_of("shop-pr-8"), [])
