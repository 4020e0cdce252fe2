#!/usr/bin/env bash
# A Compose file for one machine runs unchanged on three nodes. A second deploy restarts nothing, and a broken one is
# rolled back whole.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up >/dev/null
for image in postgres redis nginx 'notes --name notes:1' 'notes --name notes:2 --file /app/build=two'; do
  python3 "$tree/tests/apps/images.py" $image >/dev/null
done
cp -r "$tree/tests/apps/compose" "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/project" && cd "$_"
address() { at 1 node inspect --format '{{.Status.Addr}}' "$SKEP_PLAYGROUND_PREFIX$1"; }
tasks() { at 1 stack ps -q "$@" | sort; }
site=$(address 3):8080

said=$(at 1 stack deploy --timeout 4m 2>&1) || fail "$said"
expect_match 'app, cache, migrate, postgres, proxy: written for one machine' echo "$said"
expect '' eval 'at 1 stack ps --format "{{.Error}}" | tr -d "\n"'  # none started too early
expect_match '^one .* 1$' web "$site/add"
expect 1 web "$site/last"  # from the volume that two services share
home=$(at 1 service ps --format '{{.Node}}' notes_postgres | tr -dc 0-9)
on "$home" bash -c ': </dev/tcp/127.0.0.1/5432'
expect_failure ip netns exec skep-net timeout 2 bash -c ": </dev/tcp/$(address "$home")/5432"

before=$(tasks)
expect_match 'Nothing to change' at 1 stack deploy
at 1 stack export >../exported.yaml
expect_match 'Nothing to change' at 1 stack deploy -c ../exported.yaml
expect "$before" tasks

echo 'ALTER TABLE nothing ADD seen int;' >migrations/2-seen.sql
printf 'services: {cache: {environment: [A=1]}, extra: {image: redis}}' >compose.override.yaml
app=$(tasks -f name=notes_app)
if said=$(APP_TAG=2 at 1 stack deploy --timeout 4m 2>&1); then fail "a broken migration was deployed: $said"; fi
expect_match 'relation "nothing" does not exist' echo "$said"
expect_match 'notes_migrate has failed.*rolled back to revision 1' echo "$said"
expect "$(<../exported.yaml)" at 1 stack export
expect "$app" tasks -f name=notes_app
wait_until 30 expect '' tasks -f name=notes_migrate

rm compose.override.yaml
sed -i s/nothing/notes/ migrations/2-seen.sql
APP_TAG=2 at 1 stack deploy --timeout 4m
expect_match 'ALTER TABLE' at 1 stack logs notes migrate
expect_match '^two .* 2$' web "$site/add"
