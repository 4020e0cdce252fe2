<?php
// WordPress's settings, from the same environment variables as in the official image.
// SPDX-License-Identifier: Apache-2.0
foreach (['DB_HOST', 'DB_NAME', 'DB_USER'] as $name) define($name, getenv("WORDPRESS_$name"));
define('DB_PASSWORD', getenv('WORDPRESS_DB_PASSWORD') ?: trim(file_get_contents(getenv('WORDPRESS_DB_PASSWORD_FILE'))));
// Tests have no internet, and the site can't resolve its own name.
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
// Without this header from the proxy, WordPress would link to http://.
if (($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '') === 'https') $_SERVER['HTTPS'] = 'on';
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
