#!/usr/bin/env bash
# The networks of plain containers with the stock docker client: bridges and ports on a node that is in no cluster,
# across a crash and a power cut; then an attachable overlay from a worker.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "docker is not installed"
playground_up >/dev/null
image=busybox:1.28.3
quiet() { docker "$@" >/dev/null; }
# serve NAME OPTIONS...: a container that answers on port 80 with its name.
serve() { quiet run -d --stop-timeout 0 --name "$@" $image sh -c "echo $1 >/index.html; exec httpd -f"; }
get() { docker exec "$1" wget -qO- "http://$2"; }
answers() { wait_until 20 expect "$@"; }
unreachable() { expect_failure docker exec "$1" ping -c1 -W1 "$2"; }
address() { docker exec "$1" ip -4 -o addr show "$2" | sed 's|.*inet ||; s|/.*||'; }
local_port() { on 3 curl -sS --max-time 2 "http://127.0.0.1:$1"; }

eval "$(playground env 3)"
outside=$(docker info -f '{{.Swarm.NodeAddr}}')
quiet swarm leave
quiet network create --label team=a --subnet 10.88.0.0/24 front
quiet network create --internal back
expect_match 'already exists' docker network create front
expect_match 'overlaps' docker network create --subnet 10.88.0.0/16 wide
expect_match 'skep.router has no effect' docker create --name idle -l skep.router=true $image
quiet rm idle
expect front docker network ls -f label=team=a -f type=custom -f driver=bridge --format '{{.Name}}'

serve web --restart always --network front --network-alias www --ip 10.88.0.9 -p 8080:80 -p 127.0.0.1:8081:80
serve db --network back
serve lone --expose 80 -P
answers web web "$outside:8080"
expect web local_port 8081
expect_failure web "$outside:8081"
expect $'0.0.0.0:8080\n127.0.0.1:8081' docker port web 80
answers lone local_port "$(docker port lone 80 | cut -d: -f2)"
expect_match 'already allocated to container web' docker run --rm -p 8080:80 $image true
expect_match 'not an address of this node' docker run --rm -p 203.0.113.1:1:80 $image true

quiet exec web ping -c1 -W1 "$outside"
unreachable lone 10.88.0.9 &
first=$!
unreachable lone "$(address web gw0)" &
second=$!
unreachable db "$outside"
wait "$first" && wait "$second" || fail "the default bridge reaches another network"
quiet network connect --alias store back web
expect db get web db
expect web get db store
quiet network connect front lone
expect web get lone www
quiet rename lone guest
answers lone get web guest
quiet network disconnect back web
expect_failure get db store
expect_match 'active endpoints' docker network rm front

serve linked --network front --link web:site -p 8080-8082:80
expect 0.0.0.0:8082 docker port linked 80
expect_match 'all ports from 8080 to 8082/tcp' docker run --rm -p 8080-8082:80 $image true
expect_failure get guest site
quiet run -d --stop-timeout 0 --name beside --network container:linked $image sleep 600
expect linked get beside localhost
expect web get beside site
expect_match "another container's network" docker network connect back beside
quiet run -d --stop-timeout 0 --name apart --network "$(docker network ls -qf name=none)" $image sleep 600
expect 'null apart' docker network inspect -f '{{.Driver}} {{range .Containers}}{{.Name}}{{end}}' none
expect_match 'pre-defined' docker network rm none

playground kill 3
expect web web "$outside:8080"
playground start 3 >/dev/null
answers web get guest www
answers web get beside site
wait_until 10 at 3 net check
playground crash 3
playground start 3 >/dev/null
answers web web "$outside:8080"
expect_match "linked: it isn't running" docker start beside
quiet start linked beside
expect linked local_port 8082
answers web get beside site
quiet rm -f linked beside apart
quiet network disconnect front guest
quiet network connect back guest
quiet start guest db
answers db get guest db
quiet rm -f web guest db
expect $'back\nfront' bash -c 'docker network prune -f | sed 1d | sort | grep .'
expect_failure on 3 sh -c 'ip -o link | grep " ski"'

eval "$(playground env 1)"
quiet network create -d overlay closed
quiet network create -d overlay --attachable --subnet 10.78.0.0/24 mesh
quiet service create --name site --network mesh --constraint node.role==manager -d $image \
  sh -c 'echo site >/index.html; exec httpd -f'
serve near --network mesh
eval "$(playground env 2)"
wait_until 10 docker network inspect mesh
expect_match 'not manually attachable' docker run --rm --network closed $image true
serve far --network mesh --network-alias away --ip 10.78.0.99
serve drifter --network mesh
before=$(address drifter eth0)
answers site get far site
answers near get far near
eval "$(playground env 1)"
answers far get near away
expect_match 'not free' docker run --rm --network mesh --ip 10.78.0.99 $image true
# A node that was down finds its addresses taken. The container that didn't choose its own gets another.
playground pause 2
wait_until 30 docker run --rm --network mesh --ip 10.78.0.99 $image true
quiet network disconnect mesh near
quiet network connect --ip "$before" mesh near
playground resume 2
answers drifter get near drifter
answers far get near away
playground crash 2
quiet service rm site
expect_match 'in use by a container' docker network rm mesh
quiet stop near
wait_until 20 docker network rm mesh
echo "connect: ok"
