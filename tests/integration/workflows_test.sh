#!/usr/bin/env bash
# actionlint finds no fault in GitHub's workflows.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../support/nodes/lib.sh"
actionlint=$tree/out/actionlint/bin/actionlint
needs "$actionlint"
"$actionlint" -config-file "$tree/.github/actionlint.yaml" "$tree"/.github/workflows/*.yml

# Homebrew's libraries need the system that they were built for.
grep -qF "runs-on: macos-$(sed -En 's/^macos_min=([0-9]+).*/\1/p' "$tree/packaging/install.sh")" "$tree/.github/workflows/release.yml"
