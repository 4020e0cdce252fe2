#!/usr/bin/env bash
# A swarm of Debian's dockerd runs the site of tests/support/apps. The commands of docs/guides/from-swarm.md move it to skep and back,
# and the database keeps every row. Small services beside the site stand for the ways to lose data.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
source "$tree/tests/support/nodes/firewalls.sh"
need_packages dockerd firewalls/{iptables,libip4tc2,libip6tc2}
place=$SKEP_PLAYGROUND_DIR/node
scratch=$SKEP_PLAYGROUND_DIR/scratch
settings='{"registry-mirrors": ["http://10.77.0.1:5000"], "insecure-registries": ["10.77.0.1:5000"]}'
token=

# type_on NODE LINE: as the page's reader would, who agrees to everything.
type_on() {
  local line=${2//192.168.0./10.77.0.1}
  line=${line//\/var\/lib\/docker/$place$1/docker}
  case $line in
    'systemctl stop docker.socket docker') stop_background "$1" dockerd ;;
    'systemctl start docker') start_dockerd "$1" "$settings" ;;
    *) on "$1" env -u DOCKER_HOST "PATH=${SKEP%/*}:/usr/sbin:/usr/bin" "SKEP_HOST=unix://$place$1/skep.sock" \
         timeout 300 bash -ec "${line/TOKEN/$token}" <<<y ;;
  esac
}

# follow HEADING [NODE]: runs that section's commands, on NODE if one is given.
follow() {
  local lines line node nodes
  mapfile -t lines < <(python3 "$tree/tests/support/nodes/pages.py" guides/from-swarm.md --list "$1")
  ((${#lines[@]})) || fail "the page has no commands under $1"
  for line in "${lines[@]}"; do
    [[ $line == each* ]] && nodes='1 2 3' || nodes=${2:-${line:4:1}}
    for node in $nodes; do
      echo "[$SECONDS s] node$node# ${line#* }"
      if [[ $line == *--take-over ]]; then  # first it is killed in the middle of a copy
        expect_match '^status 137$' type_on "$node" "PATH=${place}1/killer:\$PATH ${line#* } || echo status \$?"
      fi
      type_on "$node" "${line#* }" || fail "the page's command failed"
    done
  done
}

# In these, ENGINE is `dockerd`, or `at` for skep.
# inside ENGINE NODE SERVICE COMMAND...
inside() { "$1" "$2" exec "$("$1" "$2" ps -qf "name=$3" | sed -n 1p)" "${@:4}"; }
replicas() { "$1" 1 service ls -f "name=$2" --format '{{.Replicas}}'; }
rows() { inside "$1" 2 site_db psql -U postgres -Atc 'SELECT count(*), md5(string_agg(id || build, $$ $$ ORDER BY id)) FROM notes'; }
# small NAME SCRIPT OPTIONS...: a service in the swarm.
small() { dockerd 1 service create -d --name "$1" --stop-signal KILL "${@:3}" busybox sh -c "$2" >/dev/null; }
swarm_state() { dockerd 1 service ls -q | sort && dockerd 1 stack ps -q -f desired-state=running site | sort; }

playground_up --no-cluster >/dev/null
install -D /dev/stdin "${place}1/killer/cp" <<<$'#!/bin/bash\nmkdir -p "${!#}/half"; kill -KILL $PPID'
for image in postgres:1 redis nginx:1 notes:1; do python3 "$tree/tests/support/apps/images.py" "${image%:1}" --name $image >/dev/null; done
for node in 1 2 3; do
  lay_packages $node nft
  start_dockerd $node "$settings"
  on $node ln -s dockerd.sock /run/docker.sock
done
dockerd 1 swarm init --advertise-addr 10.77.0.11 >/dev/null
join_swarm() { dockerd "$1" swarm join --token "$(dockerd 1 swarm join-token -q worker)" 10.77.0.11; }
# A fourth machine, which never returns.
on 3 hostname dead
join_swarm 3
dockerd 1 node update --availability drain dead
dockerd 3 swarm leave
on 3 hostname node3
for node in 2 3; do join_swarm $node; done
for node in 1 2 3; do dockerd 1 node update --label-add rack=$node node$node >/dev/null; done

# Nothing but its data ties `keeper` to node3, and the others have outdated volumes of that name.
for node in 1 2; do
  dockerd $node run --rm -v kept:/data busybox sh -c 'echo outdated >/data/starts'
  dockerd 1 node update --availability pause node$node >/dev/null
done
head -c 400000 /dev/urandom >"$scratch.key"
dockerd 1 secret create key "$scratch.key" >/dev/null
small keeper 'echo start >>/data/starts; sleep 1d' --mount src=kept,dst=/data --secret key
wait_until 120 expect start inside dockerd 3 keeper cat /data/starts
for node in 1 2; do dockerd 1 node update --availability active node$node >/dev/null; done
# All machines reach this folder, as with NFS, and no spec shows that.
mkdir "${place}1/share" "${place}2/backups"
dockerd 1 volume create -o type=none -o o=bind -o "device=${place}1/share" share >/dev/null
small sharer 'echo start >>/data/starts; sleep 1d' --mount src=share,dst=/data --constraint "node.id==$(dockerd 1 info -f '{{.Swarm.NodeID}}')"
small once 'echo run >>/data/runs' --restart-condition none --mount "type=bind,src=${place}1/share,dst=/data"
# `needy` fails in skep until `sharer` runs there, and must not be rolled back to its stopped spec.
small needy 'test $(grep -c upperdir=.*/snapshots/ /proc/mounts) = 0 -o $(wc -l </data/starts) = 2 && sleep 1d' --update-failure-action rollback -p mode=host,target=80 \
  --constraint node.hostname==node1 --mount "type=bind,src=${place}1/share,dst=/data,ro"
dockerd 1 network create -d overlay --opt encrypted --attachable vault >/dev/null
# The client in Debian 12's package knows no jobs in stack files.
files_of_1=/proc/$(playground pids 1 | awk '$1 == "init" {print $NF}')/root
PROXY_TAG=1 APP_TAG=1 DB_TAG=1 BACKUPS=${place}2/backups docker -H "unix://$files_of_1/run/dockerd.sock" \
  stack deploy -c "$tree/tests/support/apps/site/stack.yml" -c "$tree/tests/support/apps/site/dockerd.yml" site
for service in app proxy; do wait_until 600 expect 3/3 replicas dockerd site_$service; done
wait_until 300 expect '0/1 (1/1 completed)' replicas dockerd site_migrate
inside dockerd 2 site_db psql -U postgres -c 'INSERT INTO notes (build) SELECT random() FROM generate_series(1, 10000)'

before=$(swarm_state)
follow '1. Import'
expect "$before" swarm_state
expect '' at 1 ps -aq
expect_match 'still in the swarm' type_on 1 'skep import --take-over'

echo "== a second import: what it refuses, what has changed, and Ctrl-C"
small odd 'sleep 1d' --log-driver gelf --replicas 0
expect_match "CAN'T import service odd: .*gelf" type_on 1 'skep import --dry-run'
dockerd 1 service rm odd
dockerd 1 service update -d --label-add new=1 keeper
expect_match "CAN'T import service keeper: it has changed" type_on 1 'skep import --dry-run'
at 1 service rm keeper
dockerd 1 tag busybox homemade
dockerd 1 service create -d --name homemade --no-resolve-image --constraint node.hostname==node1 --stop-signal KILL homemade sleep 1d
wait_until 60 expect 1/1 replicas dockerd homemade
before=$(swarm_state)
expect_match "can't find its image" type_on 1 'skep import --dry-run'
type_on 1 'skep image push homemade'
echo late | dockerd 1 secret create late -
type_on 1 'set -m; skep import -y & until docker service inspect skep-import-secrets; do :; done; kill -INT $!; ! wait $!' &>/dev/null
expect "$before" swarm_state
expect_match 'create secret late' type_on 1 'skep import'

follow '2. Pause the swarm'
follow '3. Move node1'
token=$(at 1 swarm join-token -q manager)
for service in site_cache homemade; do wait_until 300 expect 1/1 replicas at $service; done
for service in site_db keeper sharer; do expect 0/0 replicas at $service; done
wait_until 60 expect_match Failed at 1 service ps needy
[[ $(at 1 service inspect needy) != *UpdateStatus* ]] || fail "the start of needy was an update"
expect_match 'being imported' type_on 1 "echo 'services: {db: {image: busybox}}' | skep stack deploy -c - site"
inside dockerd 2 site_db psql -U postgres -c "INSERT INTO notes (build) VALUES ('after the import')"
written=$(rows dockerd)
[[ $written == 10001\|* ]] || fail "the swarm has the rows $written"

follow '4. Move node2 and node3'
expect 0/0 replicas at site_db  # it has a bind
type_on 2 'skep import --take-over --stopped-in-swarm site_db'
wait_until 300 expect "$written" rows at
follow '4. Move node2 and node3' 3
expect 0/0 replicas at sharer
type_on 3 'skep import --take-over --lost dead'
follow '5. Finish'
wait_until 120 expect $'start\nstart' inside at 3 keeper cat /data/starts
wait_until 120 expect $'start\nstart' inside at 1 sharer cat /data/starts
inside at 3 keeper cat /run/secrets/key | cmp - "$scratch.key"
expect starts inside at 3 keeper ls /data
refuses 'No such volume' at 1 volume inspect kept
for service in app proxy monitor; do wait_until 300 expect 3/3 replicas at site_$service; done
wait_until 60 expect 1/1 replicas at needy
expect '' at 1 service ls -qf label=swarm-import
expect '' at 1 service ps -q site_migrate once
expect "$written" rows at
for node in 1 2 3; do wait_until 60 expect_match '^one .* 100[0-9]{2}$' web 10.77.0.1$node:8080/add; done
written=$(rows at)

follow 'The way back'
wait_until 300 expect "$written" rows dockerd
expect run cat "${place}1/share/runs"
echo "ok: ${written%|*} rows are back in the swarm, after $SECONDS s"
