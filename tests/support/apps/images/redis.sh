#!/bin/sh
# Redis's entrypoint: arguments that are options or a configuration file are meant for the server.
# SPDX-License-Identifier: Apache-2.0
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
[ "$1" != redis-server ] || set -- "$@" --protected-mode no
exec "$@"
