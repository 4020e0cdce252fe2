# A job migrates the database, and the application is updated only after that job has succeeded. To deploy the stack,
# run in this folder:
#
#   head -c 24 /dev/urandom | base64 | skep secret create shop_db_password -
#   skep stack deploy
#
# For a release, add a file to migrations/, change the image of "app", and deploy again. If the migration fails, the
# command prints its error, and the old version of the application goes on serving.
name: shop

services:
  app:
    image: httpd:2.4  # a placeholder: replace it with your application, which finds the database at the host "db"
    secrets: [shop_db_password]
    ports: ["8081:80"]
    # This condition makes "migrate" a job, and holds back each new version of "app" until that job has completed.
    depends_on:
      migrate: {condition: service_completed_successfully}
    deploy:
      replicas: 2
      update_config: {order: start-first}

  # A deploy runs this job if its image, its settings or its files have changed. If your framework has a command for
  # migrations, use the application's image with that command instead.
  migrate:
    image: postgres:17
    pull_policy: missing
    command: sh /migrate.sh
    environment: {PGHOST: db, PGUSER: postgres}
    secrets: [shop_db_password]
    # skep copies these files into the cluster, so they need not exist on the nodes.
    volumes:
      - ./migrate.sh:/migrate.sh:ro
      - ./migrations:/migrations:ro
    depends_on:
      db: {condition: service_healthy}

  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/shop_db_password
    secrets: [shop_db_password]
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      start_period: 10m
      start_interval: 2s
    stop_grace_period: 1m

volumes:
  db:

secrets:
  shop_db_password: {external: true}
