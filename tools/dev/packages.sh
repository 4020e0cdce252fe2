# What the commands of ./dev need from outside the repository, and how they get it.
#
# Libraries and tools are installed from Debian, with the reason printed. A program whose installation would change
# the machine, such as a firewall or dockerd, is only unpacked into out/.
#
# A changed system header makes everything compile again, and an installation may upgrade headers that it doesn't name.
# So they are brought up to date before the first build, and no later installation may change them.
# SPDX-License-Identifier: Apache-2.0

# Names that differ between releases. CMakeLists.txt finds the compiler by itself.
system=$(source /etc/os-release && echo "$ID ${VERSION_ID:-} ${ID_LIKE:-}")
case $system in
  "debian 12 "*) clang=16 boost=1.81 docker_package=docker.io other_debian=trixie ;;
  "ubuntu 20."* | "ubuntu 22."*) die "this Ubuntu's compiler and libraries are too old: use 24.04 or later, or Debian 12 or 13" ;;
  *ubuntu*)
    clang=19 boost='' docker_package=docker.io other_debian=bookworm
    echo "dev: Ubuntu is expected to work, but is untried. It needs the component universe." >&2
    ;;
  *) clang=19 boost=1.83 docker_package=docker-cli other_debian=bookworm ;;
esac
# On Ubuntu, bpftool comes with the tools of the running kernel.
[[ $system == *ubuntu* ]] && bpftool_package=linux-tools-$(uname -r) || bpftool_package=bpftool

# "why: package package ...", one line per reason; no apostrophe inside.
build_packages="
compile and link: clang-$clang mold ccache cmake ninja-build pkg-config libc6-dev
protobuf between the nodes and in the log: protobuf-compiler libprotobuf-dev
sockets, HTTP, URLs, TLS: libboost$boost-dev libboost-url$boost-dev libssl-dev
the list of mounts: libmount-dev
a heap that stays fast with a million tasks: libjemalloc-dev
the raft log: libsqlite3-dev
checksums and compressed logs: zlib1g-dev
JSON, TOML, logging, Result: nlohmann-json3-dev libtomlplusplus-dev libspdlog-dev libexpected-dev
the command line: libcli11-dev libarchive-dev
Compose files, and other text: libyaml-dev libutfcpp-dev
the time zones of schedules: libcctz-dev tzdata
backups of volumes: libzstd-dev libxxhash-dev
names found by regular expressions, as Docker reads them: libre2-dev
what a file of a plugin exports, without running it: libelf-dev
the driver of containerd: libgrpc++-dev libcurl4-openssl-dev
the driver of the bridge network: libnl-route-3-dev libnftables-dev
the eBPF balancer: libbpf-dev
the IPVS balancer: libnl-genl-3-dev
telling systemd that skepd is ready: libsystemd-dev
the image of the HTTPS proxy: binutils
scripts of the build and of the tests: python3
the precompiled headers, which would all be rebuilt if this came later: catch2
"
page_packages='the web page: npm esbuild'
run_packages='
containers: containerd runc tini
certificates for HTTPS: uacme
scheduled backups: restic
standby copies of volumes: btrfs-progs
the playground: docker-registry busybox-static iproute2 nftables procps curl ca-certificates
volumes that nodes share: rclone fuse3
'
unit_test_packages='
DNS as a client reads it: libldns-dev
the examples of drivers in C: libcjson-dev
the guard of the contract with drivers: binutils
links and images that unit tests make: iproute2 busybox-static
'
node_test_packages="
$run_packages
tests on real nodes: python3-pytest python3-selenium jq tmux $bpftool_package gcc
the CSI plugin of the tests: python3-grpcio python3-protobuf e2fsprogs
backups as stock tar reads and writes them: zstd
the samples of stored data: xz-utils
skep over ssh, and the libraries of the unpacked sshd: openssh-client libwrap0
certificates as a client reads them: openssl
the install script on a machine without curl: wget
the workflows of the guide to CI: python3-yaml git
a CA that speaks ACME: pebble
the passwords of a site: apache2-utils
encrypted networks on a kernel without WireGuard: wireguard-go
macvlan and ipvlan networks: containernetworking-plugins
"
lint_packages="
linters: clang-tidy-$clang shellcheck mypy
"
client_packages='
the Engine API as Python and Ansible speak it: python3-docker
Compose 1.29: docker-compose
'
dns_packages='certificates by DNS-01: lego knot'
ceph_packages='volumes that follow their task: ceph-mon ceph-osd ceph-common rbd-fuse e2fsprogs'
browser_packages='the page in a browser: chromium chromium-driver python3-selenium'
site_packages='the manual as a site: mkdocs mkdocs-material python3-pymdownx python3-pygments'
guest_packages='a guest kernel with IPVS: qemu-system-x86 kmod cpio xz-utils ipvsadm'
packaging_packages='the package, its manual and its dependencies: dpkg-dev python3
the archive: binutils patchelf pigz'
cross_packages="
stripping and running programs of another architecture: llvm-$clang qemu-user
the dependencies of its package: binutils-aarch64-linux-gnu binutils-x86-64-linux-gnu
"
release_packages="
$node_test_packages
$ceph_packages
$guest_packages
$packaging_packages
the other compiler, and the guide to drivers, which is followed with both: g++ g++-12 patch
clean roots of Debian: debootstrap
"

root_wrapper=()  # see use_bundled_programs
as_root() {
  if ((EUID == 0)); then "${root_wrapper[@]}" "$@"; else sudo "${root_wrapper[@]}" "$@"; fi
}

# A package also counts as present if its program came from elsewhere, such as Docker's containerd.io, which installing
# Debian's containerd would remove.
is_present() {
  case $1 in
    containerd | runc | npm) type -P "$1" >/dev/null && return ;;
  esac
  [[ $(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null) == installed ]]
}

# missing_of LINES: prints the lines of a list above, with only the packages that aren't installed.
missing_of() {
  local line package missing
  while IFS= read -r line; do
    missing=
    for package in ${line#*: }; do is_present "$package" || missing+=" $package"; done
    [[ -z $missing ]] || echo "  ${line%%: *}:$missing"
  done <<<"$1"
}

install_missing() {
  local reasons missing
  type -P apt-get >/dev/null || die "this needs Debian 12 or 13: there is no apt-get here"
  reasons=$(missing_of "$1")
  [[ $reasons ]] || return 0
  read -ra missing < <(sed 's/.*: //' <<<"$reasons" | xargs)
  say "installing ${#missing[@]} Debian packages"
  echo "$reasons" >&2
  if ((EUID != 0)); then
    type -P sudo >/dev/null || die "installing needs root or sudo; as root: apt-get install ${missing[*]}"
  fi
  as_root apt-get update -qq
  if has_built; then refuse_new_headers "${missing[@]}"; else upgrade_headers; fi
  install_without_starting "${missing[@]}"
}

# By default apt also upgrades whatever shares a source with a new package: for bpftool, the kernel's headers.
apt_install=(apt-get install --no-install-recommends -o APT::Get::Upgrade-By-Source-Package=false)

# Whether a build has used this machine's headers. One that was copied from elsewhere, without its packages, hasn't.
has_built() { compgen -G 'out/*/build.ninja' >/dev/null && [[ -z $(missing_of "$build_packages") ]]; }

# Prints the packages of headers that a build may use.
header_packages() {
  { grep -oE '[^ ]+-dev\b' <<<"$build_packages$unit_test_packages"; echo catch2 "clang-$clang"; } |
    xargs apt-cache depends --recurse --important | grep -E '^([a-z].*-dev|catch2)$'
}

# upgraded_headers ARGUMENT...: prints those of them that `apt-get install ARGUMENT...` would upgrade.
upgraded_headers() {
  "${apt_install[@]}" --simulate "$@" | awk '$1 == "Inst" && $3 ~ /^\[/ { print $2 }' |
    { grep -xFf <(header_packages) || true; } | xargs
}

upgrade_headers() {
  local headers
  mapfile -t headers < <(header_packages)
  read -ra headers < <(upgraded_headers --only-upgrade "${headers[@]}")
  ((${#headers[@]})) || return 0
  echo "  upgrading headers, which can't change after the first build: ${headers[*]}" >&2
  install_without_starting --only-upgrade "${headers[@]}"
}

# refuse_new_headers PACKAGE...: ends ./dev if they need newer headers, as after an update of Debian.
refuse_new_headers() {
  local headers
  headers=$(upgraded_headers "$@") || die "apt can't install $*"
  [[ -z $headers ]] || die "these packages need newer headers than the build has used, so everything would be compiled again.
To accept that, run \`sudo apt-get install --only-upgrade $headers\`, and repeat the command."
}

# Debian starts the services of containerd, docker-registry, Knot and Ceph on installation. The playground runs its own, so a
# temporary policy-rc.d prevents that. An existing policy-rc.d is left in place. The servers that this installation
# has enabled for the next boot are disabled again.
install_without_starting() {
  local policy=/usr/sbin/policy-rc.d mark='# of ./dev, while it installs' ours='' enabled_before
  enabled_before=$(enabled_servers)
  if [[ ! -e $policy ]] || grep -qxF "$mark" "$policy"; then
    ours=yes
    trap 'as_root rm -f /usr/sbin/policy-rc.d' EXIT  # also on interrupt, or no service would start again
    printf '#!/bin/sh\n%s\nexit 101\n' "$mark" | as_root tee "$policy" >/dev/null
    as_root chmod 755 "$policy"
  fi
  local status=0
  as_root env DEBIAN_FRONTEND=noninteractive \
    "${apt_install[@]}" -y -qq "$@" </dev/null >&2 || status=$?
  if [[ $ours ]]; then
    as_root rm -f "$policy"
    trap - EXIT
  fi
  enabled_servers | { grep -vxFf <(echo "$enabled_before") || true; } | as_root xargs -r rm -v >&2
  ((status == 0)) || die "apt-get ended with $status"
}

# The links by which systemd would start, at each boot, the servers that only our tests run.
enabled_servers() {
  compgen -G '/etc/systemd/system/*.wants/*' | grep -E '/(ceph|rbdmap|docker-registry|knot|lvm2|blk-avail|dm-event|nvm|smart)[^/]*$' || true
}

# The tests that need it report it as missing: see tools/count_tests.py.
not_fetched() { echo "dev: can't fetch $1; the tests that need it are skipped, which fails CI" >&2; }

# unpack PACKAGE FOLDER: puts the package's files into out/FOLDER, without its dependencies. Installs nothing.
unpack() {
  local partial=out/$2.partial
  [[ ! -d out/$2/usr ]] || return 0
  say "unpacking $1 into out/$2"
  rm -rf "$partial" "out/$2" && mkdir -p "$partial"
  (
    cd "$partial"
    download=(apt-get -qq -o APT::Sandbox::User="$(id -un)" download "$1")
    "${download[@]}" 2>/dev/null || { as_root apt-get update -qq && "${download[@]}"; } &&
      dpkg -x ./*.deb . && rm ./*.deb
  ) && mv "$partial" "out/$2"
}

# The build needs headers from the first and .proto files from the second. Installing them would bring Qt, Poco and
# about a hundred Go libraries.
unpack_sources() {
  local pair
  for pair in libvalijson-dev:valijson golang-github-containerd-containerd-dev:containerd-protos; do
    is_present "${pair%:*}" || unpack "${pair%:*}" "${pair#*:}" || die "can't fetch ${pair%:*}"
  done
}

# Unpacks Debian 13's client, unless the machine's will do. Tests have no network to fetch it themselves.
fetch_docker_client() {
  local place=out/docker-cli
  source tests/support/hide.sh
  is_current_docker docker || is_current_docker $place/usr/bin/docker ||
    { tools/sysroot.sh trixie "$(dpkg --print-architecture)" $place docker-cli >&2 &&
      install -Dt $place/usr/bin $place/root/usr/bin/docker; } ||
    not_fetched "the docker client"
}

# Installing it would open port 22 of this machine.
fetch_sshd() {
  unpack openssh-server sshd || not_fetched sshd
  ! grep -qs libwtmpdb out/sshd/usr/lib/openssh/sshd-session || install_missing 'the unpacked sshd: libwtmpdb0'
}

# The same holds for port 25.
fetch_mail_server() {
  unpack exim4-daemon-light exim || not_fetched Exim
  local dane=libgnutls-dane0t64
  [[ $system != "debian 12 "* ]] || dane=libgnutls-dane0
  install_missing "the unpacked mail server: libidn12 libnsl2 $dane"
}

# fetch_firewalls PACKAGE...: for tests/support/nodes/firewalls.sh. Installing them would change this machine's firewall.
fetch_firewalls() {
  local package
  for package; do
    unpack "$package" "firewalls/$package" || not_fetched "$package"
  done
}

# fetch_peer FOLDER PACKAGE[=VERSION] [PROGRAM]: a program that Debian lacks, from conda-forge.
fetch_peer() {
  [[ ! -x out/$1/bin/${3:-${2%=*}} ]] || ! compgen -G "out/$1/conda-meta/${2/=/-}*.json" >/dev/null || return 0
  type -P micromamba >/dev/null || { not_fetched "$2 without micromamba"; return; }
  micromamba create -qy --no-deps --override-channels -c conda-forge -p "$PWD/out/$1" "$2" >&2 || not_fetched "$2"
}

# A later major version than Debian's, to upgrade to. It needs its dependencies.
fetch_postgresql() {
  [[ ! -x out/postgresql/bin/postgres ]] || return 0
  type -P micromamba >/dev/null || { not_fetched "PostgreSQL 18 without micromamba"; return; }
  micromamba create -qy --override-channels -c conda-forge -p "$PWD/out/postgresql" postgresql=18 >&2 || not_fetched "PostgreSQL 18"
}

# A compiler that has the headers of macOS. It needs its dependencies too.
fetch_zig() {
  [[ ! -x out/zig/bin/zig ]] && type -P micromamba >/dev/null || return 0
  micromamba create -qy --override-channels -c conda-forge -p "$PWD/out/zig" zig=0.15 >&2 || not_fetched zig
}

# For tests/support/with_crun.sh. Debian 12's crun is too old, so this unpacks Debian 13's with its libraries. If crun were
# installed instead, no test would use runc.
fetch_crun() {
  local place=$PWD/out/crun loader
  local root=$place/root
  [[ ! -x $place/path/crun ]] || return 0
  install_missing "Debian 13's crun: patchelf"
  tools/sysroot.sh trixie "$(dpkg --print-architecture)" "$place" crun >&2 && loader=$(echo "$root"/usr/lib/*/ld-linux-*) &&
    patchelf --set-interpreter "$loader" --force-rpath --set-rpath "${loader%/*}" "$root/usr/bin/crun" &&
    install -Dt "$place/path" "$root/usr/bin/crun" || not_fetched crun
}

# For tests/support/with_containerd2.sh. Only Debian unstable has containerd 2.
fetch_containerd2() {
  local place=out/containerd2
  [[ -x $place/path/containerd ]] ||
    { tools/sysroot.sh sid "$(dpkg --print-architecture)" $place containerd >&2 && $place/root/usr/bin/containerd --version >&2 &&
      install -Dt $place/path $place/root/usr/bin/containerd{,-shim-runc-v2}; } ||
    not_fetched "containerd 2"
}

# An image with a later HAProxy than the shipped one.
fetch_newer_proxy() {
  local place=out/newer-proxy
  [[ -e $place/image.tar.gz ]] ||
    { tools/sysroot.sh sid "$(dpkg --print-architecture)" $place haproxy >&2 && packaging/proxy_image.py $place $place/image.tar.gz; } ||
    not_fetched "Debian unstable's HAProxy"
}

# A root like the image that the guide to CI names for GitLab, with the packages that its job installs.
fetch_gitlab_root() {
  sed -n 's/.*apt-get install -qy //p' docs/guides/ci.md |
    xargs tools/sysroot.sh trixie "$(dpkg --print-architecture)" out/gitlab-root apt bash coreutils gzip tar >&2 || not_fetched "Debian 13"
}

# fetch_node_peer FOLDER DATE PACKAGE@VERSION...: the same for packages of npm. Their dependencies are those of DATE. None
# of their scripts runs.
fetch_node_peer() {
  local place=out/$1
  ! grep -qsxF "$*" "$place/fetched" || return 0
  rm -rf "$place"
  if npm install --silent --prefix "$place" --before "$2" --ignore-scripts --omit optional --no-audit --no-package-lock "${@:3}" >&2; then
    echo "$*" >"$place/fetched"
  else
    rm -rf "$place"
    not_fetched "$1"
  fi
}

# What checks the page's types and GitHub's workflows.
typescript=typescript@5.9.3  # Debian 12 has 4.8
fetch_checkers() {
  fetch_node_peer typescript 2026-12-01 $typescript
  fetch_peer actionlint actionlint=1.7
}

fetch_linters() {
  install_missing "$page_packages$lint_packages"
  fetch_peer ruff ruff=0.16.9
  # ESLint 10 doesn't run on Debian 12's Node.js.
  fetch_node_peer eslint 2026-12-01 eslint@9.39.5 @eslint/js@9.39.5 typescript-eslint@8.74.0 globals@16.5.0 $typescript
}

# prepare_machines SYSTEM...: both archives, the .deb and the disks for tests/support/nodes/machines.py.
prepare_machines() {
  local machine
  install_missing 'machines that boot: mmdebstrap qemu-system-x86 qemu-system-arm qemu-utils kmod cpio xz-utils'
  package
  package --arch arm64
  python3 tests/support/apps/base_layer.py
  for machine; do as_root tests/support/nodes/machine_image.sh "$machine"; done
}

# fetch_kernel_for SCRIPT: does nothing unless the script starts a guest. It may have no network to fetch it itself.
fetch_kernel_for() {
  grep -q tests/support/vm/run "$1" || return 0
  install_missing "$guest_packages"
  as_root tests/support/vm/kernel.sh >/dev/null || (($? == 77))  # the script skips
}

# Installing docker.io would start a dockerd on this machine.
fetch_dockerd() {
  install_missing 'the unpacked dockerd: libdevmapper1.02.1'
  # The nodes run the client that belongs to this dockerd. Debian 13 has it in a package of its own.
  [[ $docker_package == docker.io ]] || fetch_firewalls $docker_package
  fetch_docker_client
  unpack docker.io dockerd && unpack iptables iptables || not_fetched dockerd
}

fetch_orchestrators() {
  fetch_dockerd
  fetch_peer nomad nomad=1.11
  fetch_peer etcd etcd=3
  fetch_peer kubernetes-server kubernetes-server=1.34 kube-apiserver
  fetch_peer kubernetes-node kubernetes-node=1.34 kubelet
}

# Installing Podman would enable its services.
fetch_builders() {
  local package libraries='libsubid5 libgpgme11t64'
  [[ $system != *ubuntu\ 24* ]] || libraries='libsubid4 libgpgme11t64'
  [[ $system != "debian 12 "* ]] || libraries='libsubid4 libgpgme11'
  install_missing "the unpacked Buildah and Podman: $libraries"
  for package in buildah podman conmon; do
    unpack $package builders/$package || not_fetched "$package"
  done
}

# Installing Prometheus would start it too. Newer releases have promtool in a package of its own.
fetch_prometheus() {
  unpack prometheus prometheus && { [[ -x out/prometheus/usr/bin/promtool ]] || unpack promtool promtool; } ||
    not_fetched Prometheus
}
