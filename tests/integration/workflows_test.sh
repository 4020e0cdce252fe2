#!/usr/bin/env bash
# actionlint finds no fault in GitHub's workflows.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../support/nodes/lib.sh"
actionlint=$tree/out/actionlint/bin/actionlint
[[ -x $actionlint ]] || skip "this needs actionlint, which ./dev test fetches with micromamba"
"$actionlint" -config-file "$tree/.github/actionlint.yaml" "$tree"/.github/workflows/*.yml
