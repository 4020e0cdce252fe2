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
