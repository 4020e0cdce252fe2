#!/bin/sh
# nginx's entrypoint: runs the scripts that a user has mounted, then the command.
# SPDX-License-Identifier: Apache-2.0
set -e
for script in /docker-entrypoint.d/*.sh; do [ ! -e "$script" ] || sh "$script"; done
exec "$@"
