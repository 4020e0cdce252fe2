#!/bin/sh
# client_alone.sh PROGRAM: tries a build of the client without a cluster. The release's workflow runs it on macOS too.
# SPDX-License-Identifier: Apache-2.0
set -eux
skep=$1
# Prints what the command says, but only if it fails.
refusal() { ! said=$("$@" 2>&1) && echo "$said"; }

"$skep" --version | grep '^skep version'
"$skep" stack config -c "$(dirname "$0")/../../examples/site/compose.yaml" | grep redmine
"$skep" backup init --help | grep Examples
refusal "$skep" playground up | grep 'only a client'
refusal "$skep" plugin new volume my-disk | grep 'only a client'
refusal "$skep" -H tcp://127.0.0.1:1 node ls | grep 'Connection refused'
refusal "$skep" -H ssh://127.0.0.1:1 node ls | grep "refuses connections to ssh's port"
