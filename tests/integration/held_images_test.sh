#!/usr/bin/env bash
# Without a registry, an image is pushed once and runs on all nodes: also on a new one, after the manager that took it has
# died, and although each remaining copy has a damaged blob.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "needs docker"
name() { echo "$SKEP_PLAYGROUND_PREFIX$1"; }
held() { echo "$SKEP_PLAYGROUND_DIR/$(name "$1")/data/held-images"; }
copies() { [[ $(at 1 image ls --cluster --format '{{.Name}} {{.Copies}}') == "$1" ]]; }
runs_on() { [[ $(at "$1" ps --format '{{.Names}}') == app.* ]]; }
is_intact() { [[ $(sha256sum <"$1") == "${1##*/}  -" ]]; }
is_empty() { [[ -z $(ls "$1") ]]; }

playground_up --nodes 4 >/dev/null
eval "$(playground env 1)"
at 4 swarm leave >/dev/null
promote 2
archive=$SKEP_PLAYGROUND_DIR/$(name 1)/app.tar
for image in busybox:1.28.3 httpd:2.4.34; do docker pull -q $image >/dev/null; done
docker save -o "$archive" busybox:1.28.3
docker rmi busybox:1.28.3 >/dev/null
stop_registry

wait_until 30 at 2 image ls --cluster
expect_match "not a swarm manager" at 3 image push -i "$archive" team/app:1
expect_match "Is a directory" at 2 image push -i / team/app:1
expect_failure at 2 image push -i <(head -c 20000 "$archive") team/app:1
pinned=$(at 2 image push -i - team/app:1 <"$archive")
digest=${pinned#*@sha256:}
# The archive's own name replaces no image of this manager.
expect_failure at 2 image inspect busybox:1.28.3
expect 700 stat -c %a "$(held 1)"
docker service create -d --name app --mode global --stop-grace-period 0s team/app:1 sleep 10000 >/dev/null
expect "$pinned" docker service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' app
for node in 1 2 3; do wait_until 30 runs_on $node; done

promote 3
wait_until 30 copies "team/app:1 3/3"
playground crash 2 >/dev/null
wait_until 30 copies "team/app:1 2/3"
layer=$(held 1)/$digest/$(ls -S "$(held 1)/$digest" | head -1)
config=$(held 3)/$digest/$(docker image inspect -f '{{.Id}}' "$pinned" | cut -d: -f2)
for blob in "$layer" "$config"; do printf damage | dd of="$blob" bs=1 seek=20 conv=notrunc,nocreat status=none; done
at 4 swarm join --token "$(docker swarm join-token -q worker)" "$(docker node inspect -f '{{.ManagerStatus.Addr}}' self)" >/dev/null
wait_until 30 runs_on 4
wait_until 30 is_intact "$layer"

# From another engine. A manager may read every image, and a worker only those of its tasks.
expect_match "No such image" at 3 image push --from "$DOCKER_HOST" nothing:1
at 3 image push --from "$DOCKER_HOST" httpd:2.4.34 >/dev/null
at 1 image push --from manager httpd:2.4.34 >/dev/null
at 1 rmi httpd:2.4.34 >/dev/null
at 1 pull httpd:2.4.34 >/dev/null
expect_failure at 4 pull httpd:2.4.34

expect_match "image team/app:1 is used by service app" at 1 image rm --cluster --force team/app:1
docker service rm app >/dev/null
at 3 image rm --cluster team/app:1 httpd:2.4.34 >/dev/null
for node in 1 3; do wait_until 20 is_empty "$(held $node)"; done
