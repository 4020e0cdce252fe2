#!/usr/bin/env bash
# make.sh NAME: makes the sample NAME with this tree's programs, and records their formats. Run it as root, after `./dev build`.
#
# If SKEP names the `skep` of another build, that makes the sample, and no format is recorded. Further arguments are
# those of cluster.py. See CONTRIBUTING.md#change-a-stored-format.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
[[ $# -ge 1 && $1 =~ ^[0-9a-z][0-9a-z.]*$ ]] || { echo "Usage: $0 NAME, as in $0 1.1.0" >&2; exit 1; }

[[ -n ${SKEP:-} ]] || python3 -B tests/samples/formats.py --check-numbers "$1"
# shellcheck disable=SC2016 # isolated.sh sets the variable
tests/support/isolated.sh bash -c 'mount --bind "${SKEP_PLAYGROUND_DIR%/*}" /srv && exec "$@"' - \
  env SKEP_PLAYGROUND_DIR=/srv/playground PYTHONPATH=tests/support/nodes:tests/support/apps /usr/bin/python3 -B tests/samples/cluster.py "$@"
[[ -n ${SKEP:-} ]] || python3 -B tests/samples/formats.py --record "$1"
