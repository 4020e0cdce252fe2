#!/usr/bin/env bash
# Real Traefik reads the cluster through Docker's socket and routes by labels: see traefik.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
export TRAEFIK=$tree/out/traefik/bin/traefik SKEP_PLAYGROUND_NODES=2
[[ -x $TRAEFIK ]] || skip "there is no Traefik: \`./dev test\` fetches it from conda-forge if micromamba is installed"
playground_up --nodes 2 >/dev/null
python3 "$(dirname "$0")/traefik.py"
