#!/usr/bin/env bash
# The rarer settings of a service on a real node: init, an open input, options of mounts, swap and generic resources.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
for need in docker jq; do type -P $need >/dev/null || skip "$need is not installed"; done
[[ -x /usr/bin/tini-static ]] || skip "the package tini is not installed"
playground_up --nodes 1 >/dev/null
eval "$(playground env 1)"
node=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1

flags=(--detach --no-resolve-image --restart-condition none)
create() { docker service create "${flags[@]}" --name "$@" busybox:1.28.3 sleep 600 >/dev/null; }
# post NAME MEMBERS-OF-CONTAINER-SPEC: for settings that the client has no flag for.
post() {
  jq -n "{Name: \"$1\", TaskTemplate: {ContainerSpec: {Image: \"busybox:1.28.3\", $2}}}" |
    expect_match '"ID"' curl -sS --max-time 30 --unix-socket "$node/skep.sock" --json @- http://skep/services/create
}
container() { docker ps -q -f "name=$1" | grep .; }
inside() { wait_until 30 container "$1" && docker exec "$(container "$1")" sh -c "$2"; }
says() { docker service ps --no-trunc "$1" | grep -- "$2"; }

on 1 sh -ec 'for name in shared private shared/below; do mkdir /run/$name; mount -t tmpfs none /run/$name; done
  mount --make-private /run/private; mkdir /run/shared/later /run/shared/inner'
volume=$(docker volume inspect -f '{{.Mountpoint}}' "$(docker volume create parts)")
on 1 sh -ec "cd $volume; mkdir -p a/b empty; echo deep >a/b/file; ln -s a/b near; ln -s / out; ln -s ../.. a/up"

post input 'Args: ["cat"], OpenStdin: true, Privileges: {SELinuxContext: {Type: "spc_t"}}, Mounts: [
  {Type: "bind", Source: "/run/made/here", Target: "/made", BindOptions: {CreateMountpoint: true}}]'
create binds --init --mount type=bind,src=/,dst=/host,ro,bind-propagation=rslave \
  --mount type=bind,src=/run/shared,dst=/shared,bind-propagation=rshared \
  --mount type=tmpfs,dst=/shared/inner --mount type=bind,src=/run/shared,dst=/private \
  --mount type=bind,src=/run/shared,dst=/flat,bind-recursive=disabled \
  --mount type=bind,src=/run/shared,dst=/top,ro,bind-recursive=writable
create unshared --mount type=bind,src=/run/private,dst=/x,bind-propagation=rslave
create parts --mount src=parts,dst=/near,volume-subpath=near --mount src=parts,dst=/file,volume-subpath=a/b/file \
  --mount src=parts,dst=/etc,volume-subpath='{{print `empty`}}'
for subpath in out a/up none; do create "bad-${subpath#*/}" --mount "src=parts,dst=/x,volume-subpath=$subpath"; done
create gpus --replicas 2 --generic-resource gpu=2 --generic-resource licence=1
at 1 service create "${flags[@]}" --name swap --limit-memory 64m --memory-swap 16m --memory-swappiness 7 \
  busybox:1.28.3 sleep 600 >/dev/null
at 1 service create "${flags[@]}" --name memory --mount type=tmpfs,dst=/yes,tmpfs-opt=exec --mount type=tmpfs,dst=/no \
  busybox:1.28.3 sleep 600 >/dev/null
expect_match 'only options are exec and noexec' at 1 service create --mount type=tmpfs,dst=/x,tmpfs-opt=suid busybox

expect_match '"Options":\[\["exec"\]\]' docker service inspect -f '{{json .Spec}}' memory
expect '' inside memory 'cp /bin/busybox /yes/true && cp /bin/busybox /no/true && /yes/true && ! /no/true 2>/dev/null'
expect /sbin/docker-init inside binds 'tr "\0" "\n" </proc/1/cmdline | head -1'
expect sleep docker inspect -f '{{.Path}}' "$(container binds)"
on 1 sh -c 'mount -t tmpfs none /run/shared/later && touch /run/shared/later/new'
expect '/host/run/shared/later/new /shared/later/new' inside binds 'echo /host/run/shared/later/* /*/later/*'
expect_match 'Read-only file system' inside binds 'touch /host/run/shared/below/file'
expect '' inside binds 'touch /top/below/file /shared/inner/file && ! touch /top/file 2>/dev/null && ls /flat/below'
expect file on 1 ls /run/shared/inner
wait_until 30 says unshared 'needs a shared or slave mount on the node'

expect 'deep deep' inside parts 'echo $(cat /near/file /file)'
expect '' on 1 test -s "$volume/empty/passwd"
wait_until 30 says bad-out 'subpath out of volume parts leads out of the volume'
wait_until 30 says bad-up 'subpath a/up of volume parts leads out of the volume'
wait_until 30 says bad-none 'subpath none of volume parts does not exist'
expect_failure on 1 grep /subpaths/ /proc/self/mountinfo

if [[ -e /sys/fs/cgroup/memory/memory.memsw.limit_in_bytes ]]; then
  expect "$((80 << 20)) 7" inside swap 'cd /sys/fs/cgroup/memory; echo $(cat memory.memsw.limit_in_bytes memory.swappiness)'
elif [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then
  wait_until 30 says swap 'the swappiness has no effect'
fi

# A service that is removed and created again at once reads what the old one saved while it stopped.
saver() {
  docker service create "${flags[@]}" --name saver --mount src=state,dst=/state --constraint node.labels.closed!=yes \
    --restart-condition any --restart-delay 1ms busybox:1.28.3 sh -c '
    trap "sleep 2; echo saved >/state/dump; exit" TERM; cat /state/dump >/loaded; touch /state/dump; sleep 600 & wait' >/dev/null
}
saver
wait_until 30 inside saver 'test -e /state/dump'
docker service rm saver >/dev/null
saver
wait_until 30 inside saver 'grep saved /loaded'
# So does the successor of a task that the managers reject, and therefore don't wait for.
inside saver 'rm /loaded /state/dump'
docker node update --label-add closed=yes "${SKEP_PLAYGROUND_PREFIX}1" >/dev/null
docker node update --label-rm closed "${SKEP_PLAYGROUND_PREFIX}1" >/dev/null
wait_until 30 inside saver 'grep saved /loaded'

# The node gets generic resources, and loses its init. The container that reads its input outlives the restart.
expect '' inside input 'test -d /made'
reader=$(container input)
wait_until 30 says gpus 'insufficient resources on 1 node'
playground kill 1
sed -i '1i generic_resources = ["gpu=a", "gpu=b", "gpu=c", "licence=5"]' "$node/skepd.toml"
on 1 mount --bind /dev/null /usr/bin/tini-static
playground start 1 >/dev/null
create lacking --init
expect 'a,b 1' inside gpus 'echo $DOCKER_RESOURCE_GPU $DOCKER_RESOURCE_LICENCE'
wait_until 30 says gpus 'insufficient resources on 1 node'
expect 4 docker node inspect -f '{{len .Description.Resources.GenericResources}}' self
expect ab docker inspect --type task -f '{{range .GenericResources}}{{with .NamedResourceSpec}}{{.Value}}{{end}}{{end}}' \
  "$(docker inspect -f '{{index .Config.Labels "com.docker.swarm.task.id"}}' "$(container gpus)")"
wait_until 30 says lacking 'install the package tini'
docker exec "$reader" sh -c 'echo still reading >/proc/1/fd/0'
echoed() { docker logs "$reader" | grep 'still reading'; }
wait_until 30 echoed
echo "service settings: ok"
