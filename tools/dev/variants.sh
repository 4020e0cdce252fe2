# The additional builds, each in its own folder under out/: with sanitizers, with g++, of the client alone, and on the other Debian.
# SPDX-License-Identifier: Apache-2.0

everything=(all tests/bench/all skep_endurance_programs)  # the targets that the other Debian builds

# These two run beside the tests, which mostly wait. The later steps build again, and report the errors.
build_both_sanitized() {
  build_sanitized asan address,undefined
  build_sanitized tsan thread
}

build_with_other_compilers() {
  on_other_debian ./dev build "${everything[@]}"
  build_with_gcc
  build_client
}

# when_idle COMMAND...: runs a background job on the processor time that the tests leave over. The kernel shares
# processors between cgroups before it looks at a process's priority, and tests have their own (tests/support/isolated.sh).
# So the job needs an idle cgroup beside theirs.
when_idle() {
  cgroup=/sys/fs/cgroup
  [[ ! -d $cgroup/cpu ]] || cgroup+=/cpu$(sed -En 's/^[0-9]+:cpu(,cpuacct)?://p' /proc/self/cgroup)  # version 1
  cgroup+=/skep-idle-$BASHPID
  if as_root mkdir "$cgroup"; then trap 'as_root rmdir "$cgroup"' EXIT; fi  # else the priority has to do
  (
    job=$BASHPID
    chrt --idle --pid 0 "$job"
    if [[ -e $cgroup/cpu.idle ]]; then
      as_root sh -c "echo 1 >$cgroup/cpu.idle && echo $job >$cgroup/cgroup.procs"
    fi
    "$@"
  )
}

# configure_variant NAME CMAKE_OPTION...: an unoptimised build in out/NAME, with its own programs and plugins.
configure_variant() {
  cmake --preset default -B "out/$1" --log-level=WARNING -DSKEP_UNITS=ON -DSKEP_OPTIMIZE=OFF "${@:2}" \
    -DCMAKE_RUNTIME_OUTPUT_DIRECTORY="$PWD/out/$1/bin" -DSKEP_PLUGIN_OUTPUT_DIRECTORY="$PWD/out/$1/plugins"
}

# build_sanitized NAME SANITIZERS
build_sanitized() {
  local flags="-fsanitize=$2 -fno-sanitize-recover=all -fno-omit-frame-pointer" targets=(skep_unit_tests)
  [[ $1 != asan ]] || targets+=("${programs[@]}" skep_sim_cluster)
  configure_variant "$1" -DCMAKE_CXX_FLAGS="$flags" -DCMAKE_C_FLAGS="$flags" &&
    cmake --build "out/$1" --parallel "$(nproc)" --target "${targets[@]}"
}

# sanitized NAME SANITIZERS: runs the unit tests again, built with the sanitizers in out/NAME. Under asan, the
# cluster's simulator and the walkthrough on real nodes run too.
#
# The sanitizer runtime leaves signals alone, so a driver that crashes on purpose still dies by the signal that its test
# expects. Findings go to files, not just to the program's output and exit code, because a driver's helper process may
# exit or be killed unobserved. Each finding counts as a failure. By default ThreadSanitizer sleeps a second at every
# exit, and the tests start hundreds of helpers.
sanitized() {
  local name=$1
  local reports=$PWD/out/$name/reports report outcome=passed start=$SECONDS built
  say "building with -fsanitize=$2 in out/$name"
  if ! build_sanitized "$@"; then
    python3 tools/count_tests.py --write "$results/$name.xml" "the build with -fsanitize=$2" failed
    return
  fi
  built=$SECONDS
  rm -rf "$reports"
  mkdir -m 1777 "$reports"  # some programs of a node give up root
  local options="log_path=$reports/report:handle_segv=0:handle_abort=0:handle_sigbus=0:handle_sigfpe=0"
  options+=":handle_sigill=0:external_symbolizer_path=/usr/bin/llvm-symbolizer-$clang"
  local -x ASAN_OPTIONS=$options:detect_stack_use_after_return=1 UBSAN_OPTIONS=print_stacktrace=1
  local -x TSAN_OPTIONS=$options:second_deadlock_stack=1:die_after_fork=0:atexit_sleep_ms=0
  test_timeout_s=900 quick_tests "$name" "out/$name" unit "$(nproc)"  # the planner's tests need 300 s under asan on a slow machine
  if [[ $name == asan ]]; then
    as_root="as_root env ASAN_OPTIONS=$ASAN_OPTIONS UBSAN_OPTIONS=$UBSAN_OPTIONS" \
      run_ctest asan-clusters out/asan -R '^(sim_cluster_repeats|walkthrough_docker|walkthrough_ceph)$'
  fi
  for report in "$reports"/*; do
    [[ -s $report ]] || continue
    outcome=failed
    head -n 200 "$report" >&2
  done
  python3 tools/count_tests.py --write "$results/$name-reports.xml" "no finding of -fsanitize=$2" "$outcome"
  say "-fsanitize=$2: built in $((built - start)) s, tested in $((SECONDS - built)) s"
}

build_with_gcc() {
  cmake -S . -B out/gcc -G Ninja --log-level=WARNING -DCMAKE_BUILD_TYPE=RelWithDebInfo -DCMAKE_CXX_COMPILER=g++-12 \
    -DCMAKE_C_COMPILER=gcc-12 -DCMAKE_CXX_COMPILER_LAUNCHER=ccache -DSKEP_OPTIMIZE=OFF \
    -DCMAKE_RUNTIME_OUTPUT_DIRECTORY="$PWD/out/gcc/bin" -DSKEP_PLUGIN_OUTPUT_DIRECTORY="$PWD/out/gcc/plugins" &&
    cmake --build out/gcc --parallel "$(nproc)" --target core/all sdk/all lib/all
}

# Builds core and sdk with the other compiler. A failed build counts as one failed test.
test_with_gcc() {
  say "building core and sdk with g++ 12 in out/gcc"
  local outcome=passed
  build_with_gcc || outcome=failed
  python3 tools/count_tests.py --write "$results/gcc.xml" "core and sdk build with g++ 12" "$outcome"
}

# Builds the programs of skep 1.0.0 from the history, for the test that upgrades a running cluster.
build_first_release() {
  local place=out/skep-1.0 commit=49c757624b1a9931acb544ba8452a2d4faadc8f1
  [[ ! -e $place/built ]] || return 0
  say "building skep 1.0.0 in $place"
  mkdir -p $place
  git archive $commit | tar -xC $place &&
    (cd $place && drivers=(plugins/*/) &&
      SKEP_UNITS=ON SKEP_OPTIMIZE=OFF SKEP_PAGE=OFF ./dev build skep skepd skep-plugin-host "${drivers[@]/%/all}") &&
    touch $place/built
}

build_client() {
  cmake --preset client --log-level=WARNING -DSKEP_UNITS=ON -DSKEP_OPTIMIZE=OFF && cmake --build --preset client
}

# Builds the client alone and tries it. Then compiles it for macOS, whose libraries we lack, so it can't be linked.
test_client() {
  say "building the client alone in out/client, and compiling it for macOS"
  local outcome=passed
  build_client && tests/integration/client_alone.sh out/client/bin/skep || outcome=failed
  python3 tools/count_tests.py --write "$results/client.xml" "the client builds alone" "$outcome"
  local macos=(skipped 'MISSING: zig, which ./dev fetches with micromamba')
  [[ ! -x out/zig/bin/zig ]] || { tools/compile_for_macos.py out/zig/bin/zig out/client && macos=(passed) || macos=(failed); }
  python3 tools/count_tests.py --write "$results/macos.xml" "the client compiles for macOS" "${macos[@]}"
}

on_other_debian() { as_root tools/debian_root.sh "$other_debian" env SKEP_UNITS=ON SKEP_OPTIMIZE=OFF SKEP_PAGE=OFF "$@"; }

# The other supported release builds everything and runs the unit tests, without the optimiser.
test_on_other_debian() {
  local place=out/debian-$other_debian outcome=passed
  say "building and testing on Debian's $other_debian in $place"
  on_other_debian ./dev build "${everything[@]}" && on_other_debian ./dev || outcome=failed
  python3 tools/count_tests.py --write "$results/$other_debian.xml" "unit tests on $other_debian" "$outcome"
}
