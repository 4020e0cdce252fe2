#!/bin/sh
# PostgreSQL's entrypoint: starts as root, hands the data folder over, and creates the database if the folder is empty.
# SPDX-License-Identifier: Apache-2.0
set -eu
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA" /run/postgresql
  chown postgres "$PGDATA" /run/postgresql
  chmod 700 "$PGDATA"
  exec /usr/bin/setpriv --reuid postgres --regid postgres --init-groups "$0" "$@"
fi
[ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "${POSTGRES_PASSWORD:?}" | initdb --pwfile=/dev/stdin --auth-local=trust --auth-host=md5 --encoding=UTF8
  echo 'host all all all md5' >>"$PGDATA/pg_hba.conf"
  echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
  pg_ctl --wait --options='-c listen_addresses=' start
  for script in /docker-entrypoint-initdb.d/*.sql; do
    [ ! -e "$script" ] || psql --set=ON_ERROR_STOP=1 --file="$script"
  done
  pg_ctl --wait stop
  initdb --sync-only  # or a power cut tears the lines that were appended above
fi
exec "$@"
