#!/usr/bin/env bash
# `skep stack deploy` builds with a real dockerd, and another node runs the image. The same source restarts nothing.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
source "$tree/tests/integration/firewalls.sh"
need_packages dockerd firewalls/{iptables,libip4tc2,libip6tc2}
playground_up --nodes 2 >/dev/null
lay_packages 1 nft
start_dockerd 1 '{"registry-mirrors": ["http://10.77.0.1:5000"], "insecure-registries": ["10.77.0.1:5000"]}'
at 1 node update --availability drain "${SKEP_PLAYGROUND_PREFIX}1"
mkdir -p "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/built" && cd "$_"
printf 'FROM busybox\nARG WORD\nENV WORD=$WORD\nCOPY text /\nCMD echo $WORD $(cat /text /empty); sleep 900\n' >Dockerfile
echo 'services: {a: {build: {args: [WORD=text]}, stop_signal: KILL, volumes: [./empty:/empty:ro]}}' >compose.yaml
touch empty
deploy() { on 1 "$SKEP" stack deploy -c "$PWD/compose.yaml" --builder unix:///run/dockerd.sock "$@"; }

echo one >text
deploy
expect_match '\| text one$' at 1 stack logs
expect_match 'Nothing to change' deploy --build
echo two >text
expect_match 'exists; --build builds it again' deploy
deploy --build
expect_match '\| text two$' at 1 stack logs
for text in three four; do echo $text >text && deploy --build; done
expect 4 eval 'at 1 image ls --cluster -q | wc -l'  # each revision keeps its image
at 1 stack rollback --to 1
