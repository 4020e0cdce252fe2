# A web site with a database: the project tracker Redmine, and PostgreSQL. To deploy it, run in this folder:
#
#   head -c 24 /dev/urandom | base64 | skep secret create site_db_password -
#   head -c 48 /dev/urandom | base64 | skep secret create site_session_key -
#   skep stack deploy
#
# Then open port 8080 of any node, log in as "admin" with the password "admin", and change that password.
#
# WARNING: until then, everyone whom a node's firewall admits can log in.
# Before you deploy, uncomment the label skep.publish.allow below, and put your own addresses in it.
name: site

services:
  web:
    image: redmine:6
    environment:
      REDMINE_DB_POSTGRES: db  # the services of a stack find each other by name, on whichever nodes they run
      REDMINE_DB_PASSWORD_FILE: /run/secrets/site_db_password
      REDMINE_SECRET_KEY_BASE_FILE: /run/secrets/site_session_key
    secrets: [site_db_password, site_session_key]
    ports: ["8080:3000"]
    # deploy:
    #   labels: {skep.publish.allow: 192.168.1.0/24}  # only these clients may connect
    volumes:
      - uploads:/usr/src/redmine/files
    # The task gets no requests until this check passes. Redmine creates its tables at the first start, which takes a while.
    healthcheck:
      test: wget -q -O /dev/null http://127.0.0.1:3000/login
      start_period: 5m
      start_interval: 2s
    depends_on:
      db: {condition: service_healthy}

  # The database publishes no port, so only the services of this stack can connect to it.
  db:
    image: postgres:17
    pull_policy: missing
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/site_db_password
    secrets: [site_db_password]
    volumes:
      - db:/var/lib/postgresql/data
    # The check uses TCP, because the temporary server that sets up a new database already answers on the Unix socket.
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      start_period: 10m
      start_interval: 2s
    stop_grace_period: 1m  # time for a clean shutdown; the default is 10 seconds

# Each volume is a folder on the node where its service first starts. skep keeps the service on that node from then on.
volumes:
  uploads:
  db:

secrets:
  site_db_password: {external: true}
  site_session_key: {external: true}
