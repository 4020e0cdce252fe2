#!/usr/bin/env bash
# The API from elsewhere, with the stock client: over ssh, as a user over TLS, and from a task that may only read.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
for tool in docker curl; do type -P $tool >/dev/null || skip "there is no $tool"; done
playground_up --nodes 2 >/dev/null
unset DOCKER_HOST
p=$SKEP_PLAYGROUND_PREFIX
work=$SKEP_PLAYGROUND_DIR/${p}1/access
mkdir "$work"
export DOCKER_CONFIG=$work/docker

skepd_pid() { playground pids "$1" | sed -n 's/^skepd //p'; }
is_stopped() { [[ -z $(skepd_pid "$1") ]]; }
has_ended() { ! kill -0 "$1" 2>/dev/null; }
# as USER ARGUMENTS...: the client, on another machine.
as() { ip netns exec skep-net docker --context "$@"; }
add_user() {
  at 1 user add "$1" --role "$2" -o "$work/$1" >/dev/null
  docker context import "$1" "$work/$1" >/dev/null 2>&1
}
container() { at 1 ps -q --filter "name=$1" | grep .; }

expect_match 'has no TCP listener' at 1 user add ann --role read -o "$work/ann"
for node in 1 2; do
  sed -i '/^\[api\]/a listen = "0.0.0.0:2376"' "$SKEP_PLAYGROUND_DIR/$p$node/skepd.toml"
  kill -TERM "$(skepd_pid $node)"
  wait_until 20 is_stopped $node
  playground start $node >/dev/null
done
wait_until 20 at 1 node promote "${p}2"
wait_until 30 at 2 node ls
first=$(at 1 info --format '{{.Swarm.NodeAddr}}') second=$(at 2 info --format '{{.Swarm.NodeAddr}}')
add_user ann read
add_user bob deploy
expect 600 stat -c %a "$work/ann"
expect $'ann read\nbob deploy' at 2 user ls --format '{{.Name}} {{.Role}}'

echo "== roles"
create=(service create -d --no-resolve-image --constraint "node.hostname==${p}1" --stop-signal KILL)
as bob "${create[@]}" --name web -e PASSWORD=hush busybox:1.28.3 sleep 600 >/dev/null
at 1 "${create[@]}" --name watcher --label skep.api=read \
  --mount type=bind,src=/var/run/docker.sock,dst=/docker.sock busybox:1.28.3 sleep 600 >/dev/null
expect_match 'a bind needs the role admin' as bob service update -d --mount-add type=bind,src=/,dst=/host web
expect_match 'needs the role deploy, but user:ann has the role read' as ann service rm web
expect '[]' as ann service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Env}}' web
wait_until 30 container web
web=$(container web)
# The end of the input is not the end of the connection.
expect 'hush in' as bob exec -i "$web" sh -c 'read -r line; cat; sleep 0.5; echo "$PASSWORD $line"' <<<in
expect_match "[0-9]\] \[info\] \[audit\] user:bob POST 201 /services/create $(at 1 service inspect -f '{{.ID}}' web) image=[^ ]+ service=web" cat "$work/../skepd.log"
expect_match "\[audit\] user:bob runs in $web.*\"sh\"" cat "$work/../skepd.log"
# No value of the query hides another, or poses as a field.
curl_as_bob=(ip netns exec skep-net curl -sSk --cert "$work/b/cert.pem" --key "$work/b/key.pem")
mkdir "$work/b" && tar -C "$work/b" --strip-components 2 -xf "$work/bob" tls/docker
"${curl_as_bob[@]}" -X PUT "https://$first:2376/containers/$web/archive?path=/tmp&force=+tag=$(printf %040000d 0)"
expect_match "user:bob PUT 200 /containers/$web/archive force=%20tag=0+ path=/tmp$" cat "$work/../skepd.log"
expect_match "user:bob copies to $web.* /tmp$" cat "$work/../skepd.log"

echo "== ssh"
cat >"$work/ssh" <<SSH
#!/bin/sh
while [ "\$1" != server ]; do shift; done
shift
PATH=$tree/packaging:${SKEP%/*}:\$PATH SKEP_HOST=$SKEP_PLAYGROUND_DIR/${p}1/skep.sock exec sh -c "\$*"
SSH
chmod +x "$work/ssh"
expect in env PATH="$work:$PATH" docker -H ssh://server exec -i "$web" cat <<<in

echo "== a task's socket"
wait_until 30 container watcher
pid=$(at 1 inspect -f '{{.State.Pid}}' "$(container watcher)")
socket=/proc/$pid/root/docker.sock
expect 666 on 1 stat -c %a "$socket"
expect_match '"Name":"web"' on 1 curl -sS --unix-socket "$socket" http://skep/services
expect_match 'has the role read' on 1 curl -sS --unix-socket "$socket" -X DELETE http://skep/services/web

echo "== certificates"
tar -C "$work" -xf "$work/ann"
ann=$work/tls/docker refused='unknown ca|reset by peer|Broken pipe'
from_outside() { ip netns exec skep-net curl -sS --max-time 5 "$@"; }
expect_match 'a client certificate is needed' from_outside --cacert "$ann/ca.pem" "https://$first:2376/info"
expect_failure from_outside "http://$first:2376/_ping"
expect_match "$refused" from_outside -k --cert "$work/../data/pki/node.pem" "https://$first:2376/_ping"
expect_match "$refused" from_outside -k --cert "$ann/cert.pem" --key "$ann/key.pem" "https://$first:2377/"
at 1 swarm ca --rotate >/dev/null
wait_until 10 as ann node ls

echo "== removal"
at_second=(ip netns exec skep-net env DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH="$ann" docker -H "tcp://$second:2376")
"${at_second[@]}" events --since 1 >"$work/events" 2>&1 &
stream=$!
wait_until 10 grep -q 'service create' "$work/events"
kill -0 $stream
at 1 user rm ann >/dev/null
wait_until 3 has_ended $stream
expect_match 'the user of this certificate was removed' "${at_second[@]}" ps
at 1 user add ann --role admin -o "$work/ann2" >/dev/null
expect_match 'the user of this certificate was removed' as ann ps
expect_match web as bob service ls
