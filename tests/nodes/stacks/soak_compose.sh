#!/usr/bin/env bash
# `./dev soak compose FOLDER...`: other people's Compose files are read as Compose reads them, and a drained cluster
# accepts nine in ten. See tests/support/nodes/compose_files.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
[[ -x $tree/out/compose/bin/docker-compose ]] || missing "Compose, which ./dev test fetches"
playground_up --nodes 1 >/dev/null
at 1 node update --availability drain "${SKEP_PLAYGROUND_PREFIX}1" >/dev/null
python3 "$tree/tests/support/nodes/compose_files.py" --deploy "$@"
