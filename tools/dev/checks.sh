# Checks of the sources: formatting, linters and coverage. The project's own rules are in tools/tidy.py.
# SPDX-License-Identifier: Apache-2.0

format() {
  install_missing 'formatting: clang-format'
  git ls-files -z '*.cpp' '*.hpp' '*.c' '*.h' | xargs -0 -r clang-format -i
}

# changed_files COMMIT PATTERN...: the files that differ from COMMIT or are new.
changed_files() {
  git diff --name-only --diff-filter=d "$1" -- "${@:2}"
  git ls-files --others --exclude-standard -- "${@:2}"
}

# lint [COMMIT]: clang-tidy takes many seconds for each file, so only changed files are checked.
lint() {
  local base=${1:-HEAD} sources status=0
  git rev-parse -q --verify "$base^{commit}" >/dev/null || die "there is no commit $base"
  install_missing "linters: shellcheck clang-tidy-$clang"
  changed_files "$base" dev .ci/run '*.sh' | xargs -r shellcheck --severity=warning || status=1
  sources=$(changed_files "$base" '*.cpp')
  if [[ $sources ]]; then
    build  # clang-tidy reads the generated and the precompiled headers
    xargs -n 1 -P "$(nproc)" "clang-tidy-$clang" --quiet -p out/build <<<"$sources" || status=1
  fi
  return $status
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
