# `up`, `exec` and `down` of a small project. Sourced by a test that has set `compose` to the client's program.
# SPDX-License-Identifier: Apache-2.0
type -P docker >/dev/null || skip "docker is not installed"
eval "$(playground env 1)"
shop() { "$compose" -p "shop$$" -f "$tree/tests/integration/compose.yml" "$@"; }
left() { docker "$@" -q -f "label=com.docker.compose.project=shop$$"; }

shop up -d
wait_until 10 expect db shop exec -T web wget -qO- http://store
wait_until 10 expect web on 1 curl -sS --max-time 2 "http://$(shop port web 80)"
expect db shop exec -T sidecar wget -qO- http://linked
db=$(shop ps -q db)
WORD=again shop up -d
expect "$db" shop ps -q db
wait_until 10 expect 'web again' shop exec -T db wget -qO- http://web
shop down -v
expect '' left ps -a
expect '' left network ls
expect '' left volume ls
echo "compose: ok"
