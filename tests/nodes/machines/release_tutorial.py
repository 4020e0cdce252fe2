"""The install script, the playground and the tutorial on a machine that has nothing of skep: no clone, compiler or containerd.

That machine is out/bare, a few packages of Debian that `./dev test --release` unpacks, as the root of a mount namespace.

SPDX-License-Identifier: Apache-2.0
"""
import shutil
import time

import pages
from harness import TREE, run
from machines import archive

ENTER = """mount --bind "$0" "$0"; cd "$0"
    mkdir -p dev etc mnt opt proc root run sys tmp var/lib
    mount --rbind /dev dev; mount --rbind /sys sys; mount -t proc proc proc
    echo root:x:0:0::/root:/bin/sh >etc/passwd; echo root:x:0: >etc/group
    pivot_root . mnt; hash -r; umount -l /mnt
    exec env -i -C /root HOME=/root PATH=/usr/sbin:/usr/bin SKEP_RELEASES=file:///releases "$@"
"""


def test_the_tutorial_is_followed_from_the_archive_alone(tmp_path):
    root, file = tmp_path / "root", archive()
    version = file.name.removeprefix("skep-").partition("-linux-")[0]
    run("cp", "-a", TREE / "out/bare/root", root)
    (release := root / f"releases/download/v{version}").mkdir(parents=True)
    for source, name in (file, file.name), (f"{file}.sha256", "SHA256SUMS"), (TREE / "packaging/install.sh", "install.sh"):
        shutil.copy(source, release / name)
    with pages.Shell("unshare", "--mount", "sh", "-ec", ENTER, root) as shell:
        assert shell.run("type -P containerd runc busybox docker-registry nft cc")[1] == []
        begun = time.monotonic()
        assert shell.run(f"sh /releases/download/*/install.sh {version} && PATH=~/.local/bin:$PATH")[0] == 0
        shell.follow(pages.read("tutorial/README.md"))
        print(f"the installation and the tutorial took {time.monotonic() - begun:.0f} s")
    shutil.rmtree(root)
