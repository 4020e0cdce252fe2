# Receives an archive on the standard input, verifies it against $sha256, and runs its installer.
#
# Only root can write the folder, so nobody can swap the files after the check. It is in /opt because /tmp is often small
# or mounted noexec. Once the archive is complete, the installation goes on even if the link dies.
# SPDX-License-Identifier: Apache-2.0
mkdir -p /opt
# An earlier run may still be installing, or may have lost its power.
lock=/run/skep-upload.lock
(umask 077 && : >>$lock)
flock $lock sh -c 'rm -rf /opt/.skep-upload.*'
folder=$(mktemp -d /opt/.skep-upload.XXXXXX)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
give_up() {
  echo "$*"
  exit 1
}
cat >archive || give_up "the archive can't be stored: free 1 GB in /opt"
echo "$sha256  archive" | sha256sum --check --status || give_up "the archive was damaged on its way: run the command again"
tar --no-same-owner -xzf archive || give_up "the archive can't be unpacked: free 1 GB in /opt"
rm archive
flock --close $lock skep/install >log 2>&1 || give_up "$(tail -n 1 log)"
