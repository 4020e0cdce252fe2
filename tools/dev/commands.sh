# The smaller commands of ./dev: the demo, benchmarks, simulators, fuzzers and the SDK.
# SPDX-License-Identifier: Apache-2.0

# A first build for the demo takes about this many minutes on one core: of a fast machine, and of a slow one.
demo_core_minutes=(10 30)

announce_first_build() {
  local cores
  cores=$(nproc)
  # Beyond about eight cores, the largest files set the time.
  local useful=$((cores < 8 ? cores : 8))
  say "the demo first compiles skep, which takes $((demo_core_minutes[0] / useful)) to $((demo_core_minutes[1] / useful + 1)) minutes on this machine's $cores cores"
}

demo() {
  case ${1:-} in
    "")
      skip_optimiser
      [[ -x out/bin/skepd ]] || announce_first_build
      later_packages=$run_packages SKEP_PAGE=ON build_programs
      fetch_docker_client
      as_root tools/demo.sh
      ;;
    --down)
      [[ -x out/bin/skep ]] || die "nothing is built here, so there is nothing to take down"
      as_root out/bin/skep playground down
      ;;
    *) die "demo knows --down only" ;;
  esac
}

# A benchmark is either a script tests/bench/bench_NAME.py, optionally with its own workload in tests/bench/NAME, or a
# program bench_NAME.
bench() {
  local wrapper=()
  [[ ${1:-} != --crun ]] || { shift; fetch_crun; wrapper=(tests/support/isolated.sh tests/support/with_crun.sh); }
  if [[ -z ${1:-} ]]; then
    { find tests/bench -name 'bench_*.py' -printf '%f\n' | sed 's/^bench_//; s/\.py$//'
      find tests/bench -mindepth 2 -name CMakeLists.txt -printf '%h\n' | sed 's|.*/||'; } | sort -u
    return
  fi
  local name=$1
  shift
  if [[ -f tests/bench/bench_$name.py ]]; then
    install_missing "$node_test_packages"
    ! grep -q volume_failover "tests/bench/bench_$name.py" || install_missing "$ceph_packages"
    build_programs
    fetch_kernel_for "tests/bench/bench_$name.py"
    ! grep -q compare_with_swarm "tests/bench/bench_$name.py" || fetch_dockerd
    ! grep -q out/traefik "tests/bench/bench_$name.py" || fetch_peer traefik traefik=3.7
    ! grep -q sftp_repository "tests/bench/bench_$name.py" || fetch_sshd
    ! grep -q peer_clusters "tests/bench/bench_$name.py" || fetch_orchestrators
    ! grep -qw DOCKER "tests/bench/bench_$name.py" || fetch_docker_client
    ! grep -q 'import Browser' "tests/bench/bench_$name.py" || install_missing "$browser_packages"
    ! grep -qw wrk "tests/bench/bench_$name.py" || install_missing 'load over HTTPS, with a password: wrk apache2-utils'
    ! grep -qE '^import images|push_postgres' "tests/bench/bench_$name.py" || python3 tests/support/apps/base_layer.py
    [[ ! -d tests/bench/$name ]] || build "tests/bench/$name/all"
    as_root "${wrapper[@]}" env PYTHONPATH=tests/support/nodes:tests/support/apps:tests/bench/scale /usr/bin/python3 "tests/bench/bench_$name.py" "$@"
  elif [[ -d tests/bench/$name ]]; then
    build "bench_$name"
    "out/bin/bench_$name" "$@"
  else
    die "there is no bench $name; there are: $(bench | tr '\n' ' ')"
  fi
}

soak_files() { find tests -name "soak_$1.py" -o -name "soak_$1.sh"; }

# A soak test is a simulator with many seeds, or a file below tests/: soak_NAME.py, which takes the options of
# tests/nodes/conftest.py, or soak_NAME.sh. It prints its random seed, and we print the commit first.
soak() {
  local name=${1:-} file=/dev/null command pytest=(/usr/bin/python3 -B -m pytest -s)
  if [[ -z $name ]]; then
    soak_files '*' | xargs basename -a cluster managers raft two_writers updates | sed 's/^soak_//; s/\..*//' | sort
    return
  fi
  shift
  case $name in
    cluster) command=(out/bin/skep_sim_cluster --seeds "${1:-10000}") ;;
    two_writers) command=(out/bin/skep_sim_cluster volumes --seeds "${1:-10000}") ;;
    release) exec bash tests/integration/soak_release.sh ;;  # it makes its own builds, and needs the network
    raft) command=(out/bin/skep_sim --seeds "${1:-100000}") ;;
    updates) command=(out/bin/skep_sim_updates --seeds "${1:-100000}") ;;
    managers) command=("${pytest[@]}" tests/nodes/cluster/test_chaos.py -k three_managers --rounds=50 "$@") ;;
    *)
      file=$(soak_files "$name")
      if [[ $file == *.py ]]; then command=("${pytest[@]}" "$file" "$@"); else command=(bash "$file" "$@"); fi
      [[ -f $file ]] || die "there is no soak $name; there are: $(soak | tr '\n' ' ')"
      ;;
  esac
  install_missing "$node_test_packages"
  ! grep -qi ceph "$file" || install_missing "$ceph_packages"
  build_in_units
  build "${programs[@]}" skep-plugin-test tests/sim/all
  fetch_docker_client
  fetch_kernel_for "$file"
  [[ $name != machines ]] || prepare_machines debian12 debian13 arm64
  if grep -q start_dockerd "$file"; then
    fetch_dockerd
    fetch_firewalls iptables libip4tc2 libip6tc2
  fi
  ! grep -qE 'tests/support/apps|^import images|^from failover ' "$file" || python3 tests/support/apps/base_layer.py
  say "$name at $(git describe --always --dirty)"
  as_root tests/support/isolated.sh "${command[@]}"
}

sim() {
  local program=skep_sim
  if [[ ${1:-} =~ ^(cluster|data|deploys|fences)$ ]]; then
    program=skep_sim_$1
    shift
  fi
  build $program
  "out/bin/$program" "$@"
}

# A fuzzer is tests/fuzz/NAME_fuzz.cpp; its corpus is kept in out/corpus/NAME.
fuzz() {
  local name=${1:-}
  if [[ -z $name ]]; then
    find tests/fuzz -name '*_fuzz.cpp' -printf '%f\n' | sed 's/_fuzz\.cpp$//' | sort
    return
  fi
  shift
  [[ -f tests/fuzz/${name}_fuzz.cpp ]] || die "there is no fuzzer $name; there are: $(fuzz | tr '\n' ' ')"
  install_missing "fuzzing: libclang-rt-$clang-dev llvm-$clang"
  build "fuzz_$name"
  mkdir -p "out/corpus/$name"
  [[ ! -d tests/fuzz/seeds/$name ]] || cp "tests/fuzz/seeds/$name"/* "out/corpus/$name"
  # With much code under test, libFuzzer's entropic choice of inputs takes two thirds of the time.
  ASAN_SYMBOLIZER_PATH=/usr/bin/llvm-symbolizer-$clang "out/bin/fuzz_$name" -entropic=0 "$@" "out/corpus/$name"
}

# Installs the headers, schemas, CMake package, examples and programs. None of them refers to the build location.
install_sdk() {
  [[ -n ${1:-} ]] || die "where to? ./dev sdk PREFIX"
  SKEP_PAGE=OFF build_programs skep-plugin-test
  cmake --install out/build --prefix "$1" --component sdk
}

screenshot() {
  install_missing "$run_packages$browser_packages
a small picture, in the same fonts everywhere: python3-pil fonts-inter fonts-sil-charis fonts-dejavu-core"
  SKEP_PAGE=ON build_programs
  as_root tests/support/isolated.sh /usr/bin/python3 -B tools/screenshot.py "$@"
}

docs() {
  [[ $* =~ ^(|--build)$ ]] || die "docs takes only --build"
  install_missing "$site_packages"
  build_programs
  python3 -B tools/docs/reference.py out/bin
  local action=${1:-serve}
  /usr/bin/python3 -B -m mkdocs "${action#--}"
}
