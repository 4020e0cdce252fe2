#!/usr/bin/env bash
# Plain containers with the stock docker client, across a power cut; then devices and privileges for services.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "docker is not installed"
playground_up --nodes 1 >/dev/null
eval "$(playground env 1)"
image=busybox:1.28.3
quiet() { docker "$@" >/dev/null; }
# detached NAME OPTIONS...
detached() { quiet run -d --stop-timeout 0 --name "$@" $image sleep 600; }
shows() { expect "$3" docker inspect -f "$2" "$1"; }
comes_to() { wait_until 30 shows "$@"; }
inside() { docker exec "$1" sh -c "$2"; }
limit() { inside "$1" "cd /sys/fs/cgroup; cat pids.max 2>/dev/null || cat pids/pids.max"; }

quiet swarm leave --force
detached kept --restart unless-stopped --pids-limit 20 --health-cmd true --health-interval 100ms -v /data \
  --mount type=tmpfs,dst=/memory --device /dev/zero:/dev/own:r --cap-drop CHOWN --log-opt max-size=1m -l team=a
comes_to kept '{{.State.Health.Status}}' healthy
expect '' inside kept 'echo file >/file; echo volume >/data/file; head -c1 /dev/own >/dev/null; ! chown 1 /file 2>/dev/null'
quiet update --pids-limit 30 kept
expect 30 limit kept
# A pause that froze the start of a health check could never be undone.
detached probed --health-cmd true --health-interval 1ms
for _ in {1..10}; do
  quiet pause probed
  quiet unpause probed
done
quiet rm -f probed
quiet pause kept
expect_match 'is paused' docker exec kept true
expect kept docker ps -f status=paused -f label=team=a --format '{{.Names}}'
quiet restart kept
expect 'file volume 1777' inside kept 'echo $(cat /file /data/file; stat -c %a /memory)'
expect 30 limit kept
quiet kill -s HUP kept # doesn't count as a stop (moby 41302)
expect_match 'already in use' docker create --name kept $image

detached stopped --restart unless-stopped --network none --volumes-from kept:ro
expect 'lo volume' inside stopped 'echo $(ls /sys/class/net; cat /data/file)'
quiet kill stopped
detached wide --privileged --pid host --network host
expect_match skepd inside wide 'mount -t tmpfs none /tmp && ps'
quiet run -d --name failing --restart on-failure:2 $image sh -c 'echo run; exit 3'
comes_to failing '{{.State.Status}} {{.RestartCount}} {{.State.ExitCode}}' 'exited 2 3'
expect $'run\nrun\nrun' docker logs failing
expect "\"sh -c 'echo run; exit 3'\"" docker ps -a --no-trunc -f name=failing --format '{{.Command}}'
shows failing '{{.Config.User}}|{{range .Config.Env}}{{index (split . "=") 0}} {{end}}|' '|PATH VERSION |'
quiet create --name missing $image no-such-program
expect_match 'executable file not found' docker start missing
shows missing '{{.State.Status}} {{.State.ExitCode}}' 'created 127'
expect_match 'not implemented yet: HostConfig.IpcMode' docker create --ipc host $image

playground crash 1
playground start 1 >/dev/null
comes_to kept '{{.State.Status}} {{.RestartCount}}' 'running 1'
expect file inside kept 'cat /file'
shows stopped '{{.State.Status}} {{.State.ExitCode}}' 'exited 137'
comes_to wide '{{.State.Status}} {{.State.ExitCode}}' 'exited 255'
pid=$(docker inspect -f '{{.State.Pid}}' kept)
playground kill 1
sed -i '1i services_may_use = ["devices", "host-pid"]' "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/skepd.toml"
playground start 1 >/dev/null
comes_to kept '{{.State.Pid}}' "$pid"

quiet container prune -f
quiet rename kept last
expect last docker ps -a --format '{{.Names}}'
quiet rm -fv last
expect '' docker volume ls -q
expect_failure on 1 pgrep containerd-shim

quiet swarm init
serve() { quiet service create -d --no-resolve-image --stop-grace-period 0s --name "$@" $image sleep 600; }
serve granted -l skep.device=/dev/zero:/dev/own -l skep.pid=host
serve denied -l skep.privileged=true
wait_until 30 expect_match skepd inside granted.1 'test -c /dev/own && ps'
expect_match 'not allowed by services_may_use on 1 node' docker service ps --no-trunc denied
expect_match 'belongs to a service' docker restart granted.1
echo "run: ok"
