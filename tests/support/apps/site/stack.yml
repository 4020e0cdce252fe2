# nginx in front of a Python application, with PostgreSQL and Redis behind it, a job that makes the tables, and a
# monitor on each node. stack.py sets the variables.
version: "3.8"

x-rolling: &rolling
  replicas: 3
  update_config: {order: start-first, parallelism: 2, monitor: 1s, failure_action: rollback}
  rollback_config: {monitor: 1s}
  restart_policy: {delay: 1s}

services:
  proxy:
    image: nginx:${PROXY_TAG}
    ports: ["8080:80"]
    configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
    networks: [front]
    volumes:
      - ./wait-for-app.sh:/docker-entrypoint.d/wait-for-app.sh:ro
      - ./html:/usr/share/nginx/html:ro
      - ./html/index.html:/usr/share/nginx/errors/50x.html:ro
      - /var/lib/nginx
      - {type: tmpfs, target: /tmp}
    deploy: *rolling

  app:
    image: notes:${APP_TAG}
    networks: [front, back]
    # It listens before it can answer, so only the image's health check keeps requests away.
    environment: {DB_PASSWORD: "it's a $$ecret", WARM_UP_S: 1}
    # With this interval, only the start interval lets a task run in time (moby 47152).
    healthcheck: {interval: 1h}
    read_only: true
    volumes:
      - ./html:/app/static:ro
      - ./schema.sql:/app/schema.sql:ro
      - /var/cache/notes
      - {type: tmpfs, target: /tmp}
    deploy:
      <<: *rolling
      # Otherwise the cache counts as data, which stops each task before its update, and holds it on its node.
      labels: {skep.anonymous-volumes: remove}

  db:
    image: postgres:${DB_TAG}
    networks: [back]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes:
      - db:/var/lib/postgresql/data
      - ${BACKUPS}:/backups
      - {type: tmpfs, target: /dev/shm, tmpfs: {size: 134217728}}
    deploy:
      placement: {constraints: [node.labels.rack == 2]}
      update_config: {monitor: 1s}
      restart_policy: {delay: 1s}

  cache:
    image: redis
    command: /etc/redis/site.conf
    networks: [back]
    volumes:
      - cache:/data
      - ./redis.conf:/etc/redis/site.conf:ro
      - ${BACKUPS}:/backups:ro
    deploy:
      labels: {skep.volumes: pin}  # it reads its own node's /backups, not the database's
      placement: {constraints: [node.labels.rack == 1]}

  migrate:
    image: postgres:1
    entrypoint: [sh, -c]
    command:
      - until pg_isready -h db; do sleep 0.3; done;
        PGPASSWORD=$$(cat /run/secrets/db_password) psql -h db -U postgres -v ON_ERROR_STOP=1 -f /schema.sql
    networks: [back]
    secrets: [db_password]
    configs: [{source: schema, target: /schema.sql}]
    healthcheck: {disable: true}
    deploy:
      mode: replicated-job
      placement: {constraints: [node.labels.rack == 2]}

  monitor:
    image: httpd:2.4.34
    hostname: "monitor-{{.Node.Hostname}}"
    networks: [node]
    deploy: {mode: global}

networks: {front: {}, back: {}, node: {external: true, name: host}}
volumes: {db: {}, cache: {}}
configs: {proxy: {file: ./proxy.conf}, schema: {file: ./schema.sql}}
secrets: {db_password: {file: ./db_password.txt}}
