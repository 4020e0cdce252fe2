#!/usr/bin/env bash
# Secrets and configs on two nodes, with the stock docker client: what a container sees, and where the data is not.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "the docker client is not installed"

umask 077  # skepd inherits it, and Docker once cut the files' modes with its own (moby 36042)
playground_up --nodes 2 >/dev/null
eval "$(playground env 1)"
password=$(openssl rand -hex 16)
worker=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}2

on_worker() { docker -H "unix://$worker/skep.sock" "$@"; }
inside() { on_worker exec "$(on_worker ps -q -f name=app | sed -n 1p)" sh -c "$1"; }
reads() { [[ $(inside "cat $1") == "$2" ]]; }
tmpfs_count() { playground exec "$1" -- awk '/\/run\/secrets\/[0-9a-f]+ tmpfs/ { n++ } END { print n + 0 }' /proc/self/mounts; }
files_with() { grep -rlF -D skip --exclude-dir=containerd -e "$1" "$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX"[12] || (($? == 1)); }
has_tmpfs() { [[ $(tmpfs_count "$1") == "$2" ]]; }
rejected() { docker service ps --no-trunc "$1" | grep -F "$2"; }

printf %s "$password" | docker secret create password - >/dev/null
printf '{{.Service.Name}} {{env "ROLE"}} {{secret "db"}}' | "$SKEP" config create --template-driver golang app.conf - >/dev/null
head -c 1000000 /dev/zero | docker config create large - >/dev/null
docker service create -q --name app --update-monitor 0s --constraint node.role==worker --read-only --stop-signal KILL \
  --mount type=tmpfs,target=/run -e ROLE=reader --health-cmd 'cat /run/secrets/db' --health-interval 300ms \
  --secret source=password,target=db,uid=70,gid=71,mode=0460 \
  --config source=app.conf,target=/etc/app/app.conf --config large busybox:1.28.3 sleep 600 >/dev/null

expect "$password" inside 'cat /run/secrets/db'
expect '70:71 460' inside 'stat -c "%u:%g %a" /run/secrets/db'
expect "app reader $password" inside 'cat /etc/app/app.conf'
expect '444 1000000' inside 'stat -c "%a %s" /large'
expect_match 'Read-only' inside 'echo x >/large'
expect 0 tmpfs_count 1
expect 1 tmpfs_count 2

# The data is in no answer, no event and no file of any node.
answers=$(docker secret inspect password; docker config inspect --pretty app.conf; docker service inspect app
  on_worker inspect "$(on_worker ps -q)"; docker events --since 10m --until "$(($(date +%s) + 1))")
expect_match '"Output": "\*\*\*"' echo "$answers"
expect_match 'secret create .*name=password' echo "$answers"
expect_failure grep -F -e "$password" -e "$(printf %s "$password" | base64)" <<<"$answers"
expect_match 'agent\.db' files_with ROLE=reader  # the search does see what a node stores
expect '' files_with "$password"

playground kill 2 >/dev/null && playground start 2 >/dev/null
wait_until 20 reads /run/secrets/db "$password"

expect_match "secret 'password' is in use by the following service: app" docker secret rm password
expect_match 'below a bind with shared propagation' docker service update -d \
  --mount-add type=bind,src=/run,dst=/etc,bind-propagation=rshared app
expect_match 'secret not found: nothing' docker service update -d --secret-add nothing app
expect_match 'Data: must be 1 to 512000 bytes' sh -c 'head -c 600000 /dev/zero | "$SKEP" secret create huge -'
echo -n new | "$SKEP" secret create password2 - >/dev/null
"$SKEP" service update -q --secret-rm password --secret-add source=password2,target=db app >/dev/null
expect 'app reader new' inside 'cat /etc/app/app.conf'
wait_until 10 has_tmpfs 2 1
expect password "$SKEP" secret rm password
expect_match 'secret not found: password' docker service rollback -d app
expect password2 "$SKEP" secret ls --format '{{.Name}}'

echo '{{.Task.Colour}}' | docker config create --template-driver golang wrong - >/dev/null
docker service create -d --name wrong --restart-condition none --config wrong busybox:1.28.3 true >/dev/null
wait_until 20 rejected wrong 'config wrong: template'

docker service rm app wrong >/dev/null
docker config rm app.conf large wrong >/dev/null
wait_until 20 has_tmpfs 2 0
echo "secrets: ok"
