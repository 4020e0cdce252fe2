# Checks of the sources: formatting, linters and coverage. The project's own rules are in tools/tidy.py.
# SPDX-License-Identifier: Apache-2.0

format() {
  install_missing 'formatting: clang-format'
  git ls-files -z '*.cpp' '*.hpp' '*.c' '*.h' | xargs -0 -r clang-format -i
}

linters() { python3 -B tools/lint/lint.py "$@"; }

# prepare_lint [PATH...]: fetches the linters, and generates the headers that new C++ files include. If that fails, the
# linters fail too, and say why.
prepare_lint() {
  local targets
  fetch_linters
  read -ra targets < <(linters --targets "$@" 2>/dev/null) || true
  ((${#targets[@]} == 0)) || compile "${targets[@]}" || true
}

# lint [PATH...]
lint() {
  [[ $* != -* ]] || die "lint takes only files and folders"
  mkdir -p out
  configure
  prepare_lint "$@"
  linters "$@"
}

record_lint() { python3 tools/count_tests.py --write "$results/lint.xml" "new files pass the linters" "$@"; }

# The linters as one test.
lint_test() {
  if linters >out/lint.log 2>&1; then
    record_lint passed
  elif (($? == 77)); then
    record_lint skipped "$(cat out/lint.log)"
  else
    record_lint failed "$(head -n 100 out/lint.log | cut -c -300)"
  fi
}

# What the unit tests and the transcripts reach in core/.
coverage() {
  local folder=$PWD/out/coverage program objects=()
  install_missing "$build_packages$unit_test_packages
coverage: libclang-rt-$clang-dev llvm-$clang"
  unpack_sources
  configure_variant coverage -DSKEP_COVERAGE=ON
  cmake --build "$folder" --parallel "$(nproc)" --target skep_unit_tests tests/script/all
  rm -rf "$folder/counts"
  begin_tests
  LLVM_PROFILE_FILE=$folder/counts/%m.profraw quick_tests coverage "$folder"
  "llvm-profdata-$clang" merge -o "$folder/counts/all" "$folder"/counts/*.profraw
  for program in "$folder"/bin/*; do
    ! grep -qF __llvm_covmap "$program" || objects+=(-object "$program")
  done
  local inputs=(-instr-profile "$folder/counts/all" "${objects[@]:1}" core)
  "llvm-cov-$clang" show -format=html -output-dir="$folder/html" "${inputs[@]}"
  "llvm-cov-$clang" export -format=lcov "${inputs[@]}" | python3 tools/coverage.py
  echo "Each line's count is in out/coverage/html/index.html."
  closing_line
}
