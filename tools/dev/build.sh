# How ./dev configures and compiles the main build, in out/build.
# SPDX-License-Identifier: Apache-2.0

# Use a unity build (cmake/units.cmake) for a first build that may never be followed by an edit.
build_in_units() { [[ -e out/build/build.ninja ]] || units=-DSKEP_UNITS=ON; }
units=${SKEP_UNITS:+-DSKEP_UNITS=$SKEP_UNITS}
tests=-DSKEP_TESTS=ON

# The optimiser takes over half of a build's time, so the demo and the daily tests skip it. A build folder that another
# command has optimised stays so, because a change recompiles everything.
skip_optimiser() { grep -qsx SKEP_OPTIMIZE:BOOL=ON out/build/CMakeCache.txt || : "${SKEP_OPTIMIZE:=OFF}"; }

configure() {
  install_missing "$build_packages$unit_test_packages"
  unpack_sources
  # Reconfigure every time, because added and removed suites are discovered by their folders.
  say "configuring out/build"
  cmake --preset default $units $tests -DSKEP_OPTIMIZE="${SKEP_OPTIMIZE:-ON}" \
    >out/configure.log 2>&1 || { cat out/configure.log >&2; die "configuring failed"; }
}

# build [TARGET...]: everything when none is named.
build() {
  local step=compile
  mkdir -p out
  if [[ ${SKEP_PAGE:-ON} != OFF && " ${*:-skepd} " == *" skepd "* ]]; then
    # Some packages are installed while the compiler runs, which is too late for new headers.
    if ! has_built && [[ -z $(missing_of "$build_packages") && $(missing_of "$page_packages${later_packages:-}") ]]; then
      as_root apt-get update -qq
      upgrade_headers
    fi
    step=compile_with_page
  else
    install_missing "${later_packages:-}"
  fi
  configure
  say "building ${*:-everything}"
  local image_maker=''
  if [[ " ${*:-skepd} " == *" skepd "* && ! out/lib/skep/plugins/proxy-image.tar.gz -nt packaging/proxy_image.py ]]; then
    make_proxy_image "$(dpkg --print-architecture)" out/lib/skep/plugins >out/proxy-image.log 2>&1 &  # mostly downloads
    image_maker=$!
  fi
  $step "$@"
  [[ -z $image_maker ]] || wait $image_maker ||
    echo "dev: can't make the image of the proxy, so the label skep.https won't work; see out/proxy-image.log" >&2
}

# Each line of a build begins with its progress and its seconds so far, as in [ 42% 310.512 s].
export NINJA_STATUS=${NINJA_STATUS:-'[%p %e s] '}
compile() { cmake --build out/build --parallel "$(nproc)" ${1:+--target "$@"}; }

# Debian's npm brings over 300 packages, so it is installed while the compiler runs. The page then costs one more link.
# A command adds what it needs after the build by setting later_packages.
compile_with_page() {
  local installer status=0 packages=$page_packages${later_packages:-} missing
  missing=$(missing_of "$packages")
  if [[ $missing ]]; then
    printf 'meanwhile installing (out/packages.log):\n%s\n' "$missing" >&2
    as_root true  # sudo asks for its password now
  fi
  install_missing "$packages" >out/packages.log 2>&1 &
  installer=$!
  compile "$@" || status=$?
  wait $installer || { cat out/packages.log >&2; die "can't install the packages"; }
  ((status == 0)) || exit $status
  compile page || die "can't build the web page"
  compile skepd
}

drivers=(plugins/*/)
programs=(skep skepd skep-plugin-host "${drivers[@]/%/all}")  # the targets that a playground runs

# build_programs [TARGET...]: needs none of the tests' packages. A build folder that has the tests keeps them.
build_programs() {
  local unit_test_packages='' tests=''
  [[ -e out/build/build.ninja ]] || tests=-DSKEP_TESTS=OFF
  build_in_units
  build "${programs[@]}" "$@"
}
