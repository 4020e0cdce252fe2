# The three tiers of tests: ./dev test, --all and --release.
#
# Labels select what runs: that of a test's kind, and that of its tier (tests/README.md). Each command ends with a line
# that counts the tests of all runners, and fails if any test failed.
# SPDX-License-Identifier: Apache-2.0

# The timeout for hung tests. Suites that need longer set their own.
test_timeout_s=300

# Each runner leaves JUnit files here; `closing_line` counts them all.
results=out/results
begin_tests() { rm -rf "$results" && mkdir -p "$results"; }

# run_ctest NAME BUILD_FOLDER CTEST_ARGUMENTS...: continues after a failure, which the closing line reports. Prefix it
# with as_root=as_root to run as root; tests that need real nodes are skipped for other users.
run_ctest() {
  local name=$1 folder=$2
  shift 2
  say "$name tests"
  ${as_root:-} ctest --test-dir "$folder" --output-junit "$PWD/$results/$name.xml" --output-on-failure \
    --no-tests=ignore --timeout "$test_timeout_s" --test-output-size-passed 1048576 \
    --test-output-size-failed 1048576 "$@" </dev/null || true
  ((EUID == 0)) || [[ -z ${as_root:-} ]] || as_root chown -R "$(id -u)" "$results" "$folder/Testing"
  [[ -s $results/$name.xml ]] || die "the $name tests did not run"
  print_seeds "$results/$name.xml"
}

# ctest hides the output of passing tests, but their random seeds are part of the result. A test prints its seed at the
# start of a line, as "seed N" or "N seeds from BASE on".
print_seeds() {
  sed 's/<[^>]*>/\n/g' "$1" |
    awk '/^([0-9]+ seeds from [0-9]+ on|seed [0-9]+)/ { print "drawn by chance: " $0 }'
}

closing_line() { python3 tools/count_tests.py "$results"/*.xml; }

# quick_tests [NAME [BUILD_FOLDER [LABELS [JOBS]]]]: by default three jobs more than processors, because the three
# longest suites only wait for timers.
quick_tests() { run_ctest "${1:-unit}" "${2:-out/build}" -L "${3:-unit|script}" -j "${4:-$(($(nproc) + 3))}"; }

run_tests() {
  [[ ${1:-} =~ ^(|--all|--release|--no-root)$ ]] && (($# <= 1)) || die "test takes one of --all, --release and --no-root"
  build_in_units
  case ${1:-} in
    "") skip_optimiser; usual_tests "" ;;
    --all) usual_tests --all ;;
    --release) release_tests ;;
    --no-root) skip_optimiser; tests_without_root ;;
  esac
  say "building and testing took $((SECONDS / 60)) min $((SECONDS % 60)) s"
  closing_line
}

# usual_tests ALL
usual_tests() {
  # The first tier's clusters mostly wait, so three share two processors. Those of --all are under load.
  local all=$1 later_tiers='endurance|release' clusters=3
  [[ -z $all ]] || later_tiers=release clusters=2
  later_packages=$node_test_packages$lint_packages$browser_packages${all:+$client_packages$dns_packages$'\n'$ceph_packages} build
  begin_tests
  fetch_docker_client
  fetch_sshd
  fetch_mail_server
  fetch_dockerd
  fetch_peer traefik traefik=3.7
  fetch_peer compose docker-compose
  fetch_checkers
  prepare_lint
  fetch_firewalls iptables libip4tc2 libip6tc2
  python3 tests/support/apps/base_layer.py
  if [[ $all ]]; then
    compile skep_endurance_programs
    fetch_node_peer testcontainers 2026-12-01 testcontainers@11.14.0  # 12.2 needs Node.js 22
    install_missing 'firewalld on a node: dbus-daemon python3-dbus python3-gi'
    fetch_firewalls ufw firewalld python3-firewall python3-nftables
    fetch_crun
    fetch_containerd2
    fetch_newer_proxy
    fetch_gitlab_root
    fetch_builders
    fetch_prometheus
    fetch_peer oauth2-proxy oauth2-proxy=7
    fetch_peer seaweedfs seaweedfs=4 weed
    fetch_peer sops go-sops=3 sops
    fetch_peer age age=1
    fetch_postgresql
    python3 -B tests/support/apps/more_images.py
    install_missing "$site_packages"
    install_missing "sanitizers: libclang-rt-$clang-dev llvm-$clang"
    when_idle build_both_sanitized >out/sanitized.log 2>&1 &
  fi
  quick_tests unit out/build 'unit|script|sim|tidy'
  record_lint failed "the linters did not end"
  when_idle lint_test &
  as_root=as_root run_ctest integration out/build -L 'integration|nodes' -LE "$later_tiers" -j $clusters
  wait
  cat out/lint.log
  [[ $all ]] || return 0
  as_root="as_root tests/support/with_containerd2.sh" run_ctest containerd2 out/build -L nodes -LE 'endurance|release' -j 3
  sanitized asan address,undefined
  sanitized tsan thread
}

# The tests of `./dev test` as an ordinary user, for pull requests. Those that need root count as skipped.
tests_without_root() {
  ((EUID != 0)) || die "run this as an ordinary user; it uses sudo only to install packages"
  later_packages=$node_test_packages$lint_packages build
  begin_tests
  fetch_docker_client
  fetch_checkers
  prepare_lint
  quick_tests unit out/build 'unit|script|sim|tidy'
  run_ctest integration out/build -L 'integration|nodes' -LE 'endurance|release' -j "$(nproc)"
  lint_test
  cat out/lint.log
}

node_tests() {
  install_missing "$node_test_packages$client_packages"
  build_in_units
  build "${programs[@]}" list_routes tests/support/fakes/{clock,disk,plugins,storage,tls}/all
  fetch_docker_client
  fetch_sshd
  fetch_mail_server
  python3 tests/support/apps/base_layer.py
  as_root env SKEP="$PWD/out/bin/skep" tests/support/isolated.sh /usr/bin/python3 -B -m pytest tests/nodes "$@"
}

release_tests() {
  install_missing "$release_packages"
  # Installing it would start a server on this machine.
  fetch_firewalls iptables libip4tc2 libip6tc2
  unpack nfs-kernel-server nfs-server || not_fetched "the NFS server"
  build "${programs[@]}" skep-plugin-test skep_release_programs
  fetch_docker_client
  prepare_machines debian12 debian13 packaged
  tools/sysroot.sh own amd64 out/bare bash coreutils curl dash findutils grep gzip iproute2 libc-bin libstdc++6 mount sed tar
  fetch_zig
  python3 tests/support/apps/base_layer.py
  build_first_release || die "can't build skep 1.0.0, which needs the whole history: git fetch --unshallow"
  begin_tests
  when_idle build_with_other_compilers >out/variants.log 2>&1 &
  as_root=as_root run_ctest release out/build -L release -j 2
  wait
  test_with_gcc
  test_client
  test_on_arm64
  test_on_other_debian
}
