#!/usr/bin/env bash
# Today's Compose, which is written in Go. SKEP_COMPOSE names its program.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
compose=${SKEP_COMPOSE:-$tree/out/compose/bin/docker-compose}
[[ -x $compose ]] || skip "Compose 2 is missing: micromamba create -p out/compose -c conda-forge docker-compose"
shared_playground
source "$(dirname "$0")/compose_body.sh"
