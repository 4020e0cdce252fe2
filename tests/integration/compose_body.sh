# `up`, `exec` and `down` of a small project. Sourced by a test that has set `compose` to the client's program.
# SPDX-License-Identifier: Apache-2.0
type -P docker >/dev/null || skip "docker is not installed"
eval "$(playground env 1)"
project=$SKEP_PLAYGROUND_DIR/shop$$
mkdir "$project"
cat >"$project/docker-compose.yml" <<'END'
version: "2.4"
services:
  web:
    image: busybox:1.28.3
    command: sh -c 'echo web $${WORD:-} >/index.html; exec httpd -f'
    environment: [WORD]
    ports: ["127.0.0.1::80"]
    networks: [default, back]
    depends_on: [db]
    stop_grace_period: 0s
    init: true
  db:
    image: busybox:1.28.3
    command: sh -c 'echo db >/data/index.html; exec httpd -f -h /data'
    volumes: ["data:/data"]
    networks: {back: {aliases: [store]}}
    stop_grace_period: 0s
    init: true
networks:
  back: {internal: true}
volumes:
  data: {}
END
shop() { "$compose" --project-directory "$project" -f "$project/docker-compose.yml" "$@"; }
left() { docker "$@" -q -f "label=com.docker.compose.project=${project##*/}"; }

shop up -d
wait_until 10 expect db shop exec -T web wget -qO- http://store
wait_until 10 expect web on 1 curl -sS --max-time 2 "http://$(shop port web 80)"
db=$(shop ps -q db)
WORD=again shop up -d
expect "$db" shop ps -q db
wait_until 10 expect 'web again' shop exec -T db wget -qO- http://web
shop down -v
expect '' left ps -a
expect '' left network ls
expect '' left volume ls
echo "compose: ok"
