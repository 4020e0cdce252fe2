#!/usr/bin/env bash
# images_test.sh [SCENE...]: digests, registries, archives, a full disk and what an image asks for, with the stock docker client.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "the docker client is not installed"

playground_up --nodes 1 >/dev/null
eval "$(playground env 1)"
scratch=$(mktemp -d)
certs=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/certs.d
host=10.77.0.1
# With its digest this is longer than the id of a driver's object may be.
app=$host:5001/a-team-with-a-long-name/and-a-project-with-a-long-name/app:latest
export DOCKER_CONFIG=$scratch PATH=$scratch:$PATH

push() { echo "$1" >"$scratch/build"; }
plain_http() { mkdir -p "$certs/$1" && printf 'server = "http://%s"\n[host."http://%s"]\n' "$1" "$1" >"$certs/$1/hosts.toml"; }
container() { docker ps -q -f "name=$1\\." | sed -n 1p | grep .; }
inside() { docker exec "$(container "$1")" sh -c "$2"; }
serves() { [[ $(inside "$1" 'echo $BUILD') == "$2" ]]; }
runs() { [[ $(docker service ps "$1" | grep -c 'Running  *Running') == "$2" ]]; }
image_of() { docker service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' "$1"; }
create() { docker service create -d -q --update-monitor 0s --name "$@" >/dev/null; }
update() { docker service update -d -q "$@" >/dev/null; }
deploy() { docker stack deploy --detach -c - "$@" shop <<<"{version: '3.8', services: {app: {image: '$app'}}}"; }

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext "subjectAltName=IP:$host" \
  -keyout "$scratch/ca.key" -out "$scratch/ca.crt" 2>/dev/null
ip netns exec skep-net python3 -B "$tree/tests/integration/image_registry.py" $host "$scratch" 2>"$scratch/registry.log" &
registry=$!
trap 'keep_logs $?; kill $registry; rm -r "$scratch"; playground down >&2' EXIT
push one
plain_http $host:5001
wait_until 20 web $host:5001/v2/

# Regression: a new build under the same tag was never deployed.
scene_digest() {
  local first
  push one && deploy >/dev/null
  wait_until 30 serves shop_app one
  push two && deploy >/dev/null
  wait_until 30 serves shop_app two
  expect_match "^$app@sha256:" image_of shop_app
  first=$(container shop_app)
  expect_match 'No such image' docker rmi -f "never/pulled@$(image_of shop_app | cut -d@ -f2)"

  create slow --replicas 0 $host:5001/slow
  expect_match @sha256: image_of slow
  docker service rm slow >/dev/null

  touch "$scratch/silent"
  SECONDS=0
  expect_match 'keeps its digest' deploy
  ((SECONDS <= 5)) || fail "a silent registry held the deploy for $SECONDS s"
  deploy --resolve-image changed >/dev/null
  : >"$scratch/requests"
  update --replicas 2 shop_app
  wait_until 30 runs shop_app 2
  expect true docker inspect -f '{{.State.Running}}' "$first"
  expect '' cat "$scratch/requests"
  rm "$scratch/silent"
  docker stack rm shop >/dev/null
}

scene_tag() {
  local first
  expect_match 'invalid reference format' "$SKEP" pull "${app%:*}@"
  push one && create tag --no-resolve-image "$app"
  wait_until 30 serves tag one
  first=$(container tag)
  push three && update --force tag
  wait_until 30 serves tag three
  # The stop signal is that of the container's own build, not that of the tag's newest.
  expect 7 docker inspect -f '{{.State.ExitCode}}' "$first"
  create id "$(docker inspect -f '{{.Image}}' "$first")" 2>/dev/null
  wait_until 30 serves id one
  docker service rm tag id >/dev/null
}

scene_login() {
  expect_match 'certificate' docker login -u user -p right $host:5003
  mkdir "$certs/$host:5003" && cp "$scratch/ca.crt" "$certs/$host:5003/"
  expect_match 'login failed: .* 401' docker login -u user -p wrong $host:5003
  expect_match 'Login Succeeded' docker login -u user -p right $host:5003
  push four && create token --with-registry-auth $host:5003/app
  wait_until 30 serves token four
  push five && update --image $host:5003/app token 2>/dev/null  # with the login that the service has
  expect_match @sha256: image_of token
  wait_until 30 serves token five

  # Regression: the target of a redirect named its own token server, and got the login.
  cp "$scratch/ca.crt" "$certs/$host:5001/" && echo "ca = 'ca.crt'" >>"$certs/$host:5001/hosts.toml"
  : >"$scratch/requests"
  expect_match 'access denied' curl -s --unix-socket "${DOCKER_HOST#unix://}" "http://skep/distribution/$host:5001/redirected/json" \
    -H "X-Registry-Auth: $(printf '{"username":"user","password":"right"}' | base64)"
  expect_failure grep /token "$scratch/requests"

  plain_http $host:5002
  printf '#!/bin/sh\necho %q\n' '{"Username":"user","Secret":"right"}' >"$scratch/docker-credential-test"
  chmod +x "$scratch/docker-credential-test"
  echo "{\"credHelpers\": {\"$host:5002\": \"test\"}}" >"$scratch/config.json"
  push six && "$SKEP" service create -d --with-registry-auth --name basic $host:5002/app >/dev/null
  expect_match @sha256: image_of basic
  wait_until 30 serves basic six
  docker service rm token basic >/dev/null
}

# Regression: an image's VOLUME and HEALTHCHECK were dropped without a word.
scene_volume() {
  local volume
  create volume --read-only "$app" 2>/dev/null
  wait_until 30 runs volume 1
  expect 'seed 1000:1001' inside volume 'touch /data/new && echo $(cat /data/seed) $(stat -c %u:%g /data)'
  expect_match '\(healthy\)' docker ps -f name=volume
  expect 80/tcp docker ps --format '{{.Ports}}' -f name=volume
  volume=$(docker inspect -f '{{(index .Mounts 0).Name}}' "$(container volume)")
  docker service rm volume >/dev/null
  wait_until 30 sh -c "! docker volume inspect $volume"
}

# Regression: the mounts below a read-only bind were writable. The image comes through the playground's mirror.
scene_read_only() {
  create reader --mount type=bind,source=/,target=/host,readonly --mount type=tmpfs,target=/host/tmp httpd:2.4.34 2>/dev/null
  wait_until 30 runs reader 1
  expect_match 'Read-only file system' inside reader 'touch /host/run/written'
  expect '' inside reader 'touch /host/tmp/written'
  expect_match '^httpd:2.4.34@sha256:' image_of reader
}

build_of() { docker run --rm --network none "$1" sh -c 'read -r build </build; echo $build'; }
has() { docker images --digests --no-trunc | finds "$1"; }
stored() {
  for what in 'content ls' 'content active' 'snapshots ls' 'leases ls' 'images ls'; do
    ctr -a "$(sed -n 's/^address = "\(.*\)"/\1/p' "$certs/../skepd.toml")" -n k8s.io $what | cut -d' ' -f1 | cut -f1
  done
}

scene_archives() {
  local before name sentence
  python3 "$tree/tests/integration/image_archives.py" "$scratch"
  expect 'Loaded image: old:1' docker load -i "$scratch/old.tar"
  before=$(stored)
  while read -r name sentence; do
    expect_match "$sentence" docker load -i "$scratch/$name.tar"
  done <<'END'
empty no tar archive
text no tar archive
truncated is truncated
truncated-gzip is truncated
rootfs holds no image
dots leads out of it
link leads out of it
device has a device
foreign is for linux/mips
foreign-index no version for .* only for: linux/s390x, linux/mips
swapped layer .* is damaged
swapped-gzip layer .* is damaged
misnamed blob .* is damaged
posing invalid name
deep nested too deeply
mistyped must be string
END
  expect "$before" stored
  expect 'Loaded image: oci:1' docker load <"$scratch/oci.tar"
  expect_match '^Loaded image ID: sha256:' docker load -i "$scratch/unnamed.tar"
  docker tag old:1 old:2
  expect old:2 docker images --format '{{.Repository}}:{{.Tag}}' 'o*:2'
  docker save -o "$scratch/saved.tar" old oci:1
  expect_match 'No such image' docker save -o "$scratch/none.tar" old:1 never:1
  expect_match '^deleted: sha256:' docker image prune -f
  expect_match 'untagged: old:2' docker system prune -af --filter label=made=here
  expect_failure has '^oci '
  expect $'Loaded image: oci:1\nLoaded image: old:1\nLoaded image: old:2' docker load -i "$scratch/saved.tar"
  expect old build_of old:2
  expect oci build_of oci:1
  expect_match '^Images +[1-9]' docker system df
}

# Needs the scenes "login" and "archives".
scene_push() {
  docker tag old:1 $host:5000/plain:1
  expect_match "doesn't speak TLS.*hosts.toml" docker push $host:5000/plain:1
  docker rmi $host:5000/plain:1 >/dev/null
  docker tag old:1 $host:5003/pushed:1
  expect_match 'access denied' docker push $host:5003/pushed:1
  docker login -u user -p right $host:5003 >/dev/null 2>&1
  expect_match ': Pushed' docker push $host:5003/pushed:1
  expect_match 'Layer already exists' docker push $host:5003/pushed:1
  # A real registry: the playground's stands for Docker Hub.
  docker tag oci:1 team/oci:1
  expect_match '^1: digest: sha256:' docker push -a team/oci
  docker rmi oci:1 team/oci:1 >/dev/null
  expect oci build_of team/oci:1 2>/dev/null
}

# Needs the scene "push", which leaves team/oci pulled and old:1 loaded.
scene_full_disk() {
  local previous
  push seven && docker pull -q "$app" >/dev/null && create kept --replicas 0 "$app"
  previous=$(image_of kept | cut -d@ -f2)
  update --image httpd:2.4.35 kept
  printf '[images]\nfull_below = "1000000g"\n' >>"$certs/../skepd.toml"
  playground kill 1 && playground start 1 >/dev/null
  wait_until 30 eval '"$SKEP" node ls | grep "the disk that holds the images is full"'
  wait_until 30 eval 'has "^old " && ! has "^team/oci "'
  has "$previous" || fail "the image of a previous spec was removed"
}

(($# > 0)) || set -- archives digest tag login volume read_only push full_disk
for scene; do "scene_$scene"; done
echo "images: ok"
