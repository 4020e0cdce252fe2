# nginx in front of a Python application, with PostgreSQL and Redis behind it. stack.py sets the variables.
version: "3.8"

x-rolling: &rolling
  replicas: 3
  update_config: {order: start-first, parallelism: 2, monitor: 1s}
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
    # Without a published port or a health check, a task gets connections before it listens.
    ports: ["8000:8000"]
    networks: [front, back]
    environment: {DB_PASSWORD: "it's a $$ecret"}
    read_only: true
    volumes:
      - ./html:/app/static:ro
      - ./schema.sql:/app/schema.sql:ro
      - /var/cache/notes
      - {type: tmpfs, target: /tmp}
    deploy: *rolling

  db:
    image: postgres:${DB_TAG}
    networks: [back]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes:
      - db:/var/lib/postgresql/data
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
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
      placement: {constraints: [node.labels.rack == 1]}

networks: {front: {}, back: {}}
volumes: {db: {}, cache: {}}
configs: {proxy: {file: ./proxy.conf}}
secrets: {db_password: {file: ./db_password.txt}}
