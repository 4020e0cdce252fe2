#!/usr/bin/env bash
# The page's sources have no type error. esbuild bundles them without looking at types.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../support/nodes/lib.sh"
tsc=$tree/out/typescript/node_modules/.bin/tsc
[[ -x $tsc && -d $tree/out/web/node_modules ]] || missing "tsc and the page's libraries"
diff -rq "$tree/web/src" "$tree/out/web/src" || fail "the page has changed since it was built"
"$tsc" --project "$tree/out/web"
