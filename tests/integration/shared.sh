#!/usr/bin/env bash
# shared.sh SCRIPT...: runs the tests that call `shared_playground`, one after another in one playground.
#
# A failed or skipped test doesn't stop the others.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
shared_playground
failed=()
for script; do
  SKEP_PLAYGROUND_IS_UP=yes bash "$script" || (($? == 77)) || failed+=("${script##*/}")
done
((${#failed[@]} == 0)) || fail "${failed[*]}"
