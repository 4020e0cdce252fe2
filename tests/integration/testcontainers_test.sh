#!/usr/bin/env bash
# Tests the Engine API with testcontainers for Node.js, which runs inside the node as it would on a developer's machine.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
export NODE_PATH=$tree/out/testcontainers/node_modules
node -e 'process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)' 2>/dev/null || skip "Node.js 20 is not installed"
[[ -d $NODE_PATH/testcontainers ]] || skip "testcontainers is missing: \`./dev test\` fetches it with npm"
[[ -e $tree/out/apps/base.json ]] || skip "the images' shared layer is missing: run tests/apps/base_layer.py"
type -P docker >/dev/null || skip "docker is not installed"
playground_up --nodes 1 >/dev/null
eval "$(playground env 1)"
image() { python3 "$tree/tests/apps/images.py" "$@" >/dev/null; }
image redis --config '{"Healthcheck": null}'
image notes --name reaper --file "/reaper.py=$(<"$tree/tests/integration/reaper.py")" \
  --config '{"Cmd": ["python3", "/reaper.py"], "User": null, "Healthcheck": null}'
image redis --name built --config '{"Labels": {"com.docker.compose.project": "built"}}'

# Without the override, the client would choose its host by whether this machine has /.dockerenv.
scratch=$(mktemp -d "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/client.XXXX")
on 1 env NODE_PATH="$NODE_PATH" DOCKER_HOST="$DOCKER_HOST" HOME="$scratch" TMPDIR="$scratch" \
  RYUK_CONTAINER_IMAGE=reaper:latest TESTCONTAINERS_HOST_OVERRIDE=localhost \
  timeout 100 "$(type -P node)" "$tree/tests/integration/testcontainers.js"

# The client has gone. The reaper removes what has its labels, and then goes too.
wait_until 20 expect reused docker ps -a --format '{{.Names}}'
expect '' docker network ls -q -f type=custom -f scope=local
expect spared docker volume ls -q
expect '' docker images -q built
echo "testcontainers: ok"
