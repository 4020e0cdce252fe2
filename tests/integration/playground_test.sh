#!/usr/bin/env bash
# The playground itself, with containerd only: it comes up, survives power cuts and leaves nothing.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"

# Lists everything a playground could leak, by name, since other work may share the machine. Ignores zombies that wait
# for the host's init.
traces() {
  ls /run/netns 2>/dev/null | grep -E '^skep-(net|node[0-9]+)$' || true
  cut -d' ' -f5 /proc/self/mountinfo | grep -E "^$SKEP_PLAYGROUND_DIR|^/run/netns/skep-" | sort || true
  find /sys/fs/cgroup -type d -path '*/skep/node*' | sort
  ps -eo stat=,args= | grep -E "$SKEP_PLAYGROUND_DIR|htdoc[s]" | grep -vE '^Z|grep|bash' || true
  ls -d "$SKEP_PLAYGROUND_DIR" /run/skep-playground* 2>/dev/null || true
}
run_web() {
  on "$1" ctr run -d --net-host --cgroup "/skep/node$1/web" docker.io/library/httpd:2.4.34 web
}
pid_of() { playground pids "$1" | sed -n "s/^$2 //p"; }
gone() { ! grep -qs '^State:.[^ZX]' "/proc/$1/status"; }

playground down >/dev/null
before=$(traces)
playground_up --no-skepd

# A real pull through the mirror of docker.io, and a real container.
on 2 ctr images pull --hosts-dir "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}2/certs.d" docker.io/library/httpd:2.4.34 >/dev/null
run_web 2
wait_until 5 web 10.77.0.12/
expect '<html><body><h1>It works!</h1></body></html>' web 10.77.0.12/
expect '2.4.34 node2' web 10.77.0.12/who
expect node2 on 2 hostname

# A forwarded port leads to the first node that listens, which is not node1. The last check shows that `down` ends it.
relay=$(playground forward 80 0 | cut -d' ' -f1)
relayed() { curl -sS --noproxy '*' --max-time 10 "http://$relay$1"; }
expect '2.4.34 node2' relayed /who
expect_match "^$relay leads to port 80 " playground forward 80 "${relay#*:}"
expect_match "$relay is in use" playground forward 81 "${relay#*:}"
expect_failure playground forward 80 65536
# Regression: 128 idle connections blocked the relay. The idlest ones make room, not the oldest.
python3 - "${relay#*:}" <<'PYTHON' || fail "idle connections block the relay"
import socket, sys
def connect():
    return socket.create_connection(("127.0.0.1", int(sys.argv[1])), timeout=30)
def serves(connection, rest=b"GET /who HTTP/1.0\r\n\r\n"):
    connection.sendall(rest)
    return connection.makefile("rb").read().endswith(b"node2\n")
def some_idle():
    made = [connect() for _ in range(4)]  # fewer than the server's listen queue holds
    assert serves(connect())
    return made
oldest, *idle = [one for _ in range(25) for one in some_idle()]
oldest.sendall(b"GET /who HTTP/1.0\r\n")
idle += [one for _ in range(10) for one in some_idle()]
assert serves(oldest, b"\r\n") and idle[0].recv(1) == b""
PYTHON
on 2 ctr task exec --exec-id copy web cp /bin/busybox /usr/local/apache2/htdocs/large </dev/null
relayed /large | cmp - /bin/busybox
playground cut 1
expect '2.4.34 node2' relayed /who
playground heal 1

# Regression: another user's process with the right arguments was taken for the relay, or for a node.
impostor() {
  local folder
  folder=$(mktemp -d)
  chmod 1777 "$folder"
  echo 'import signal; open("runs", "w"); signal.pause()' >"$folder/$1"
  env -C "$folder" setpriv --reuid 65534 /usr/bin/python3 "$1" --dir "$SKEP_PLAYGROUND_DIR" "${@:2}" &
  impostor=$!
  wait_until 20 test -e "$folder/runs"
  rm -r "$folder"
}
impostor playground-forward 81 "${relay#*:}"
expect_match "$relay is in use" playground forward 81 "${relay#*:}"
kill $impostor
playground crash 3
impostor playground-node --node node3
expect_match 'node3 is down' on 3 true
kill $impostor
playground start --no-skepd 3 >/dev/null

# The web server ends on SIGTERM, which process 1 ignores by default.
web_pid=$(pid_of 2 container:web)
kill -TERM "$web_pid"
wait_until 10 gone "$web_pid"
on 2 ctr task rm web 2>/dev/null >/dev/null
on 2 ctr task start -d web

# Cut and healed; paused and resumed.
playground cut 2
expect_failure web 10.77.0.12/who
playground heal 2
wait_until 5 web 10.77.0.12/who
# This process is nearly always in vfork, as containerd sometimes is.
on 2 python3 -c '
import os, sys
open(sys.argv[1], "w").close()
while os.path.exists(sys.argv[1]):
    os.posix_spawn("/bin/true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, "/." * 500, 0, 0)] * 50000)
' "$SKEP_PLAYGROUND_DIR/node2/spawning" &
spawner=$!
wait_until 10 test -e "$SKEP_PLAYGROUND_DIR/node2/spawning"
for _ in 1 2 3 4 5; do
  playground pause 2
  playground resume 2
done
rm "$SKEP_PLAYGROUND_DIR/node2/spawning"
wait $spawner
playground pause 2
expect_failure web 10.77.0.12/who
playground resume 2
wait_until 5 web 10.77.0.12/who

# A power cut kills every process. The disk remains, and container cgroups are removed at the next start. A container
# may be frozen at that moment: runc does that briefly, and under cgroups v1 a kill alone doesn't end it.
pids=$(playground pids 2 | cut -d' ' -f2)
freeze_web() {
  local cgroup
  cgroup=$(awk -F: '$2 == "freezer" {print $3}' "/proc/$(pid_of "$1" container:web)/cgroup")
  [[ $cgroup != /skep/* ]] || echo FROZEN >"/sys/fs/cgroup/freezer$cgroup/freezer.state"
}
freeze_web 2
playground crash 2
for pid in $pids; do gone "$pid" || fail "process $pid survived the crash"; done
expect_match '^node2 +10.77.0.12 +- ' playground status
playground start --no-skepd 2
expect_match 'httpd:2.4.34' on 2 ctr images ls -q
on 2 ctr container rm web
run_web 2
wait_until 5 web 10.77.0.12/who

# A second `up` leaves running processes alone and restarts missing ones.
containerd=$(pid_of 1 containerd)
freeze_web 2
kill -9 "$(pid_of 3 containerd)" "$(pid_of 2 init)"
playground up --no-skepd >/dev/null
expect "$containerd" pid_of 1 containerd
for node in 2 3; do [[ -n $(pid_of $node containerd) ]] || fail "node$node has no containerd"; done

expect_match 'was made without --shared-volumes|--shared-volumes needs' playground up --no-skepd --shared-volumes

on 2 ctr container rm web
run_web 2
freeze_web 2  # for `down`

# Kill `up` at several points. Another `up` must finish the job, and `down` must clean up.
for moment in 0.02 0.05 0.1 0.2 0.3 0.4; do
  playground down >/dev/null
  { timeout -s KILL "$moment" "$SKEP" playground up --no-skepd --dir "$SKEP_PLAYGROUND_DIR" >/dev/null || true; } 2>/dev/null
  [[ $moment == 0.1 ]] || playground up --no-skepd >/dev/null
done
playground up --no-skepd >/dev/null
expect_match 'two can.t run at once' "$SKEP" playground up --no-skepd --dir "$SKEP_PLAYGROUND_DIR-2"
playground down >/dev/null
expect "$before" traces
expect_failure relayed /who
echo "playground: ok"
