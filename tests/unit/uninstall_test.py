"""Runs the archive's uninstaller in private namespaces, with empty system folders and stand-ins for the system's tools.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import subprocess
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "packaging/archive/uninstall"
UNSHARE = ["unshare", "--map-root-user", "--mount", "--net", "--pid", "--fork", "--mount-proc"]
MACHINE = """
script=$(cat)
for folder in /opt /run /var/lib /usr/local /sys; do mount -t tmpfs none $folder; done
[ ! -d /etc/skep ] || mount -t tmpfs none /etc/skep
mkdir -p /opt/skep/bin /usr/local/bin /usr/local/share /usr/local/lib/systemd/system
printf '%s\\n' "$script" >/opt/skep/uninstall
touch /opt/skep/SHA256SUMS
stand_in() { printf '#!/bin/sh\\n%s\\n' "$2" >/opt/skep/bin/$1; chmod +x /opt/skep/bin/$1; }
for tool in systemctl nft groupdel iptables-nft-save ip6tables-nft-save iptables-legacy-save ip6tables-legacy-save; do stand_in $tool :; done
volume=/var/lib/skep/plugins/volume-local/volumes/v/_data
fill_volume() { mkdir -p $volume; echo data >$volume/file; touch /var/lib/skep/agent.db; }
bind_volume() { mkdir -p "$1"; mount --rbind $volume "$1"; }
"""


def on_a_machine(commands):
    """Returns what the commands print."""
    done = subprocess.run([*UNSHARE, "sh", "-ec", MACHINE + commands], input=SCRIPT.read_text(), capture_output=True, text=True)
    return done.stdout + done.stderr


class Uninstall(unittest.TestCase):
    # Regression: a subpath's bind mount below the data folder was emptied.
    def test_a_volume_that_is_still_mounted_keeps_its_files(self):
        for place in "/var/lib/skep/plugins/runtime-containerd/subpaths/c/0", "/var/lib/skep/copies", "/run/skep/a b":
            for first in ":", "mkdir '/var/lib/a disk'; ln -s 'a disk' /var/lib/skep":
                printed = on_a_machine(f"""{first}; fill_volume; bind_volume '{place}'
                    sh /opt/skep/uninstall --force >/dev/null || :; cat $volume/file; ls /var/lib/skep/ /var/lib/skep/plugins""")
                self.assertEqual(printed.split(), ["data", "/var/lib/skep/:", "plugins", "/var/lib/skep/plugins:", "volume-local"], (place, first))

    def test_a_volume_keeps_its_own_mounts(self):
        printed = on_a_machine("""mount --make-shared /var/lib; fill_volume
            mkdir $volume/inner; mount -t tmpfs none $volume/inner; echo inner >$volume/inner/file
            bind_volume /var/lib/skep/plugins/runtime-containerd/subpaths/c/0
            sh /opt/skep/uninstall --force >/dev/null || :; cat $volume/file $volume/inner/file""")
        self.assertEqual(printed, "data\ninner\n")

    def test_nothing_is_deleted_through_a_mount_that_stays(self):
        for tool in "umount", "findmnt":
            printed = on_a_machine(f"""fill_volume; bind_volume /var/lib/skep/containers/c; stand_in {tool} false
                sh /opt/skep/uninstall --force || cat $volume/file""")
            self.assertRegex(printed, r"^data\n.*run this again")

    def test_containers_that_cannot_be_listed_do_not_count_as_none(self):
        printed = on_a_machine("""fill_volume; touch /usr/local/lib/systemd/system/skepd.service
            stand_in skep '[ $1 = info ] && echo inactive'; sh /opt/skep/uninstall || ls /var/lib/skep""")
        self.assertEqual(printed, "agent.db\nplugins\n")


if __name__ == "__main__":
    if subprocess.run([*UNSHARE, "true"], capture_output=True).returncode:
        print("SKIP: needs namespaces")
        raise SystemExit(77)
    unittest.main()
