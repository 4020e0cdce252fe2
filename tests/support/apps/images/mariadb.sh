#!/bin/sh
# Starts MariaDB. On an empty volume, it first creates the database and the user that the environment names.
# SPDX-License-Identifier: Apache-2.0
set -eu
: "${MARIADB_PASSWORD:=$(cat "$MARIADB_PASSWORD_FILE")}"
options="--no-defaults --datadir=/var/lib/mysql --skip-name-resolve --innodb-log-file-size=8M"
if [ ! -d "/var/lib/mysql/$MARIADB_DATABASE" ]; then
  mariadb-install-db $options --skip-test-db
  mariadbd $options --bootstrap <<END
FLUSH PRIVILEGES;
GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER IDENTIFIED BY '$MARIADB_PASSWORD';
CREATE DATABASE $MARIADB_DATABASE;
END
fi
exec mariadbd $options
