#!/bin/sh
# client_alone.sh PROGRAM: tries a build of the client without a cluster. The release's workflow runs it on macOS too.
# SPDX-License-Identifier: Apache-2.0
set -eux
skep=$1
says() { "$@" 2>&1 || true; }

"$skep" --version | grep '^skep version'
"$skep" stack config -c "$(dirname "$0")/../../examples/site/compose.yaml" | grep redmine
"$skep" backup init --help | grep Examples
says "$skep" playground up | grep 'only a client'
says "$skep" plugin new volume my-disk | grep 'only a client'
says "$skep" -H tcp://127.0.0.1:1 node ls | grep 'Connection refused'
says "$skep" -H ssh://127.0.0.1:1 node ls | grep "refuses connections to ssh's port"
