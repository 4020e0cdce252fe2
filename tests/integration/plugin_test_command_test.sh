#!/usr/bin/env bash
# `skep plugin test` passes its options to the kit's program and returns its exit code, or says that it is missing.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../support/nodes/lib.sh"
driver=${SKEP%/*}/../lib/skep/plugins/volume-local.so
with_code() { "$@" 2>&1 || echo "exit $?"; }

expect_match '^1 passed, 0 failed' "$SKEP" plugin test "$driver" --in-process --filter generic.file.loads
both=(with_code "$SKEP" plugin test /no/such.so "$driver" --list --filter generic.file.loads)
expect_match '^generic.file.loads ' "${both[@]}"
expect_match '^exit 2$' "${both[@]}"
expect_match '^the kit checks only volume, network and balancer drivers, and .* is a runtime driver$' \
  with_code "$SKEP" plugin test "${driver%/*}/runtime-containerd.so"

alone=$(mktemp -d)
trap 'rm -r "$alone"' EXIT
cp "$SKEP" "$alone"
expect 'skep-plugin-test is neither beside skep nor in PATH; the SDK'\''s archive has it
exit 2' with_code env PATH=/nowhere "$alone/skep" plugin test "$driver"
expect_match '^generic.file.loads ' env PATH="${SKEP%/*}" "$alone/skep" plugin test "$driver" --list
echo "plugin test: ok"
