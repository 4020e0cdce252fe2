#!/usr/bin/env bash
# build.sh OUT: bundles the page into OUT/dist, as the gzipped files that skepd embeds. Needs npm and esbuild.
#
# It works on a copy of the sources in OUT, so the tree gets no node_modules. Libraries are fetched only when the lock
# file has changed, and none of their scripts runs. The same sources give the same bytes.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
(($# == 1)) || { echo "usage: $0 OUT" >&2; exit 2; }
web=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1" && cd "$1"
[[ ! . -ef $web ]] || { echo "$0: OUT can't be the folder of the sources" >&2; exit 2; }

rm -rf src dist dist.partial
cp -r "$web"/{src,package.json,package-lock.json,tsconfig.json} .
if ! cmp -s package-lock.json node_modules/installed.json; then
  npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel error --cache npm-cache >&2
  cp package-lock.json node_modules/installed.json
fi

# The terminal is a bundle of its own, which app.js loads when it is first needed.
esbuild src/app.tsx src/xterm.ts --bundle --minify --format=esm --target=es2022 --log-level=warning --outdir=dist.partial
cp src/{index.html,icon.svg} dist.partial
tail -n +1 node_modules/{preact,uplot,@xterm/*}/LICENSE >dist.partial/licenses.txt
gzip -9n dist.partial/*
mv dist.partial dist
