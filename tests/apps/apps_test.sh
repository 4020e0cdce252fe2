#!/usr/bin/env bash
# A stack of real programs is deployed, updated under load and loses a node: see scenes.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
if [[ -x $tree/out/traefik/bin/traefik ]]; then
  export TRAEFIK=$tree/out/traefik/bin/traefik
else
  echo "skipped: Traefik, so the load goes to nginx. \`./dev test\` fetches it from conda-forge if micromamba is installed"
fi
playground_up >/dev/null
export -f stop_registry fail
python3 "$(dirname "$0")/scenes.py" "$@"
