#!/usr/bin/env bash
# skep reads a project that uses the corners of the specification as Compose does.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
[[ -x $tree/out/compose/bin/docker-compose ]] || skip "\`./dev test\` fetches Compose from conda-forge if micromamba is installed"
expect_match "'agree': 2" python3 "$tree/tests/integration/compose_files.py" "$tree"/tests/{integration/compose_project,apps/compose}
