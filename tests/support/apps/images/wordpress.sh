#!/bin/sh
# Starts Apache with PHP. On an empty volume, it first copies WordPress there, as the official image does.
# SPDX-License-Identifier: Apache-2.0
set -eu
if [ ! -e /var/www/html/index.php ]; then
  # Debian links some files from other packages. Those that only a package's script would create are missing.
  find /usr/share/wordpress -type l ! -exec test -e {} \; -exec rm {} +
  cp -RL /usr/share/wordpress/. /var/www/html
  chown -R nobody /var/www/html
fi
printf 'extension=%s\n' mysqlnd mysqli ctype iconv >/etc/php/php.ini
echo zend_extension=opcache >>/etc/php/php.ini
exec apache2 -DFOREGROUND
