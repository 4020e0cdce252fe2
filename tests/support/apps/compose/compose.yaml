# An application as it is written for one machine.
name: notes

x-service: &service
  restart: unless-stopped
  networks: [back]

services:
  postgres:
    <<: *service
    image: postgres
    container_name: db
    shm_size: 128m
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    ports: ["127.0.0.1:5432:5432"]
    volumes: [./data:/var/lib/postgresql/data]

  cache:
    <<: *service
    image: redis

  migrate:
    image: postgres
    command: sh -c 'cat /migrations/*.sql | psql -h db -U postgres -1 -v ON_ERROR_STOP=1'
    environment:
      - PGPASSWORD=${DB_PASSWORD:?see .env}
    healthcheck: {disable: true}
    networks: [back]
    volumes: [./migrations:/migrations:ro]
    depends_on:
      postgres: {condition: service_healthy}

  app:
    <<: *service
    image: notes:${APP_TAG:-1}
    env_file: .env
    networks: [front, back]
    volumes: [last:/var/cache/notes]
    depends_on:
      cache: {condition: service_started}
      migrate: {condition: service_completed_successfully}

  proxy:
    <<: *service
    image: nginx
    networks: [front]
    ports: ["${PORT}:80"]
    volumes:
      - ./proxy:/etc/nginx/conf.d
      - last:/srv:ro
    depends_on: [app]

networks:
  front: {driver: bridge}
  back:

volumes:
  last:

secrets:
  db_password: {environment: DB_PASSWORD}
