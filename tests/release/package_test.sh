#!/usr/bin/env bash
# Follows docs/install.md word for word on a bare Debian: the package is built, installed, upgraded and removed.
#
# The machine is a minimal root, booted with systemd in a container that has no network. Its mirror is a folder, filled
# beforehand with what apt says the package needs. So a dependency that the package doesn't declare is missing.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
((EUID == 0)) || skip "booting a container needs root"
for tool in debootstrap systemd-nspawn; do command -v $tool >/dev/null || skip "$tool is not installed"; done

# The commands under the heading that contains the given word.
commands_of() {
  sed -n "/^## .*$1/,/^## /"'{ /^```sh$/,/^```$/ { /^```/!p } }' "$tree/docs/install.md" | grep . ||
    echo "echo the page has no commands for $1; false"
}

create_machine() {
  local mirror
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' | sed -n 1p)
  unshare --mount debootstrap --variant=minbase --include=systemd-sysv \
    "$(source /etc/os-release && echo "$VERSION_CODENAME")" "$root" "$mirror" >/dev/null
  cp "$tree/out/package/skep_$("$SKEP" --version | awk '{ print $3 }' | tr - '~')"_*.deb "$root/srv"
  chroot "$root" sh -ec 'apt-get -qq update; apt-get -qq install --download-only /srv/skep_*.deb man-db zsh'
  mv "$root"/var/cache/apt/archives/*.deb "$root/mnt"
  (cd "$root/mnt" && dpkg-scanpackages . >Packages)
  echo 'deb [trusted=yes] file:/mnt ./' >"$root/etc/apt/sources.list"
}

inside() {
  nsenter --all --target "$(pgrep -xo systemd)" env -i -C /srv PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
    bash -ec "$1"
}
follow() { inside "$(commands_of "$1")" || fail "the commands of \"$1\": $(inside 'journalctl -n 20 -u skepd')"; }

boot() {
  ip link add eth0 type veth
  ip address add 192.0.2.1/24 dev eth0
  ip link set eth0 up
  # The network namespace is the test's own, and skepd writes its settings.
  SYSTEMD_NSPAWN_API_VFS_WRITABLE=network systemd-nspawn --quiet --boot --directory "$root" --register=no --keep-unit \
    --link-journal=no --console=passive --capability=CAP_NET_ADMIN --system-call-filter=bpf &
  wait_until 60 inside 'systemctl is-active multi-user.target'
}

check_manual() {
  inside 'apt-get -qq install man-db zsh' >/dev/null
  expect_match '--replicas uint' inside 'man skep-service-create'
  expect_match 'data_dir = ' inside 'man skepd'
  local bash='. /usr/share/bash-completion/completions/skep; COMP_CWORD=3; _skep; echo "${COMPREPLY[@]}"'
  local zsh='CURRENT=4; compadd() { print -l -- $@ }; autoload _skep; _skep'
  expect --image inside "COMP_WORDS=(skep service update --ima); $bash"
  expect web inside "COMP_WORDS=(skep service update w); $bash"
  expect_match '^--image$' inside "zsh -c 'words=(skep service update --ima); $zsh'"
  expect_match '^web$' inside "zsh -c 'words=(skep service update w); $zsh'"
}

# The next version is this one with a higher number. upgrade_test.sh tests a cluster of mixed versions.
upgrade() {
  local pid='systemctl show --value -p MainPID skepd' before
  before=$(inside "$pid")
  # Like a container's mount, this stays bound to the socket's inode.
  inside 'touch /run/mounted.sock; mount --bind /run/skep/skep.sock /run/mounted.sock'
  inside 'dpkg-deb -R skep_*.deb next; rm skep_*.deb; sed -i "s/^Version: .*/&+1/" next/DEBIAN/control
    dpkg-deb -Znone -b next .'
  follow Upgrade
  [[ $(inside "$pid") != "$before" ]] || fail "the upgrade didn't restart skepd"
  wait_until 30 inside 'skep -H unix:///run/mounted.sock service inspect web'
  inside 'umount /run/mounted.sock'
}

if (($# == 0)); then
  root=$(mktemp -d /var/tmp/skep-bare-XXXX)
  trap 'rm -rf --one-file-system "$root"' EXIT
  chmod 755 "$root"
  (cd "$tree" && bash -ec "$(commands_of Build)")
  create_machine
  "$tree/tests/isolated.sh" bash "$0" "$root"
  exit
fi

root=$1
boot
follow Install
expect enabled inside 'systemctl is-enabled skepd'
expect_match 'gc_thresh3 = 262144' inside '/lib/systemd/systemd-sysctl --cat-config'
expect_match skep-guard.service inside 'systemctl show -p After network-pre.target'
expect 'skep 660' inside 'stat -c "%G %a" /run/skep/skep.sock'
expect_match '^generic' inside 'skep plugin test --list /usr/lib/skep/plugins/volume-local.so'
expect '' inside 'ldd /usr/bin/skep* /usr/lib/skep/plugins/*.so | sed -n "/not found/p"'
# What a client with DOCKER_HOST=ssh:// runs. A package of Docker's client replaces the link, and only while it is there.
dial='printf "GET /_ping HTTP/1.0\r\n\r\n" | docker system dial-stdio'
expect_match '^OK$' inside "$dial"
inside 'mkdir -p cli/DEBIAN cli/usr/bin; cp /usr/bin/true cli/usr/bin/docker
  printf "%s\n" "Package: cli" "Version: 1" "Architecture: all" "Maintainer: test" "Description: test" >cli/DEBIAN/control
  dpkg-deb -b cli cli.deb; dpkg -i cli.deb; docker; dpkg -r cli' >/dev/null
expect_match '^OK$' inside "$dial"
follow Form
wait_until 30 inside 'skep node ls | grep "Ready.*Leader"'
inside 'skep service create -d --name web --replicas 0 httpd; skep volume create kept'
follow 'Back up'
check_manual
upgrade
follow Remove
refuses '^0$' pgrep -c skep
expect '' inside 'find /etc /usr -name "*skep*"'
inside 'test ! -L /usr/bin/docker'
expect_match kept inside 'find /var/lib/skep'
echo "package: ok"
