#!/usr/bin/env bash
# Tests the Engine API with docker-py, the Python client behind Ansible's Docker modules.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
# Debian's Python sees Debian's packages. Another one may come first on PATH.
python=/usr/bin/python3
"$python" -c 'import docker' 2>/dev/null || skip "Debian's python3-docker is not installed"

playground_up >/dev/null
"$python" "$(dirname "$0")/docker_py.py"
