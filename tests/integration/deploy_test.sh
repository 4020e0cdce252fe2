#!/usr/bin/env bash
# `skep stack` and Docker's client work on the same stacks. A refused or failed deploy leaves nothing behind.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
playground_up --nodes 2 >/dev/null
promote 2
eval "$(playground env 2)"  # a follower forwards the deploy
mkdir -p "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/shop" && cd "$_"
stack() { "$SKEP" stack "$@"; }
objects() { for kind in service config secret; do "$SKEP" $kind ls -q; done; "$SKEP" network ls -q -f driver=overlay; }
nothing=$(objects)
echo one >greeting
cat >compose.yaml <<'YAML'
version: "3.8"
services:
  web:
    image: busybox:1.28.3
    command: sh -c 'cat /greeting; exec httpd -f'
    stop_signal: KILL
    environment: {B: 2, A: "{{.Task.Slot}}"}
    labels: [tier=front]
    cap_drop: [net_raw]
    ulimits: {nofile: 999}
    extra_hosts: ["other:10.1.1.1"]
    ports: ["8080:80"]
    volumes: [data:/data]
    configs: [greeting]
    secrets: [key]
    deploy:
      resources: {limits: {cpus: "0.5", memory: 64M}}
      update_config: {monitor: 100ms}
      rollback_config: {monitor: 100ms}
volumes: {data: {}}
configs: {greeting: {file: greeting}}
secrets: {key: {file: greeting}}
YAML

docker stack deploy -c compose.yaml shop
expect_match '^shop +1' stack ls
first=$(stack ps -q)
stack deploy --dry-run
stack deploy
expect "$first" stack ps -q

echo two >greeting
expect_match 'Configs: \+ .*shop_greeting-v2' stack deploy --dry-run
expect "$first" stack ps -q
stack deploy
expect_match 'shop_web.* \| two' stack logs
expect_match 'Nothing to change' eval 'stack export | stack deploy -c -'
stack rollback
expect_match '^4 .*rollback to 2 +shop_web' stack history
expect one "$SKEP" service logs --raw "$(stack ps -q -f desired-state=running)"

before=$(objects)
expect_match "service second_web: port '8080' is already in use by service 'shop_web'" stack deploy second
expect_match 'second_a: network elsewhere not found' stack deploy -c - second \
  <<<'{services: {a: {image: a, networks: [default, elsewhere]}}, networks: {elsewhere: {external: true}}}'
expect_match '^  last words' stack deploy -c - second <<<'services: {a: {image: "busybox:1.28.3", restart: "no", command: sh -c "echo last words; exit 3"}}'
expect "$before" objects

# Data that was brought along draws its service to the busier node.
busy=$(stack ps -f desired-state=running --format '{{.Node}}')
tar --zstd -c greeting | "$SKEP" volume restore --node "$busy" own_data -
echo one >greeting
sed -i s/8080/8081/ compose.yaml
stack deploy -d own
expect "$busy" stack ps --format '{{.Node}}' own
expect_match '^own +1' docker stack ls
sed -i 's/B: 2/B: 3/' compose.yaml
docker stack deploy -c compose.yaml own
wait_until 30 expect completed docker service inspect -f '{{.UpdateStatus.State}}' own_web
docker stack rm own
stack rm shop
expect "$nothing" objects
