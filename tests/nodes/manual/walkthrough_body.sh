# A user's walkthrough of skep: form a cluster, run a service, reach it, discover it, update it, persist its data,
# leave.
#
# Sourced by one script per CLI: `program` is docker or skep, located in `command_folder`. The steps don't depend on
# which, so both must behave the same. `type N WORDS...` types a line at node N. Cutting node 2's power simulates
# `shutdown -r now`. `monitor` may hold an option that shortens the five seconds for which each change is watched.
# SPDX-License-Identifier: Apache-2.0

prefix=$SKEP_PLAYGROUND_PREFIX
scratch=$(mktemp -d)
export PATH=$command_folder:$PATH DOCKER_CONFIG=$scratch
heal_limit_ms=5000
[[ -z ${ASAN_OPTIONS:-} ]] || heal_limit_ms=30000  # a build with sanitizers says nothing about speed

type() {
  local node=$1
  shift
  DOCKER_HOST=unix://$SKEP_PLAYGROUND_DIR/$prefix$node/skep.sock "$program" "$@"
}
paste() { DOCKER_HOST=unix://$SKEP_PLAYGROUND_DIR/$prefix$1/skep.sock bash -c "$2"; }
join_line() { sed -n "s/^ *\($program swarm join --token SWMTKN-1-[^ ]* 10.77.0.11:2377\)$/\1/p"; }

# says PATTERN COMMAND...: like expect_match, and the command must succeed.
says() {
  local pattern=$1 got
  shift
  got=$("$@" 2>&1) || fail "\`$*\` ended with $?: $got"
  grep -Eq -- "$pattern" <<<"$got" || fail "\`$*\` said \"$got\", wanted a match of $pattern"
}
exit_code() {
  local code=0
  "$@" >/dev/null 2>&1 || code=$?
  echo $code
}
node_shows() { type 1 node ls | finds -E "$1"; }
# The nodes of the replicas whose desired and actual state is running, one per line, sorted.
places() {
  type 1 service ps -f desired-state=running --format '{{.Node}} {{.CurrentState}}' web_server |
    sed -n 's/ Running .*//p' | sort
}
spread() { places | uniq -c | awk '{print $1}' | sort | xargs; }
runs() { [[ $(places | wc -l) == "$1" ]]; }
runs_off() { runs "$1" && ! places | finds -x "$prefix$2"; }
spreads() { [[ $(spread) == "$1" ]]; }
none_running() { [[ -z $(type "$1" ps -q) ]]; }
no_containers() { [[ -z $(type "$1" ps -aq) ]]; }
in_runtime() { on "$1" ctr -a "$SKEP_PLAYGROUND_DIR/$prefix$1/containerd.sock" -n k8s.io containers ls -q; }
nothing_in_runtime() { [[ -z $(in_runtime "$1") ]]; }

form_the_cluster() {
  local line old columns='' load=$
  [[ $program != skep ]] || columns=' +CPU +MEMORY' load=' +[0-9]+% of '  # Docker's client knows no load
  line=$(type 1 swarm init --advertise-addr 10.77.0.11 | tee "$scratch/init" | join_line)
  says '^Swarm initialized: current node \([0-9a-z]{25}\) is now a manager\.$' cat "$scratch/init"
  says "^ID +HOSTNAME +STATUS +AVAILABILITY +MANAGER STATUS +ENGINE VERSION$columns$" type 1 node ls
  says "^[0-9a-z]{25} \* +${prefix}1 +Ready +Active +Leader +[0-9.]+(-rc[0-9]+)?$load" type 1 node ls
  says '^This node joined a swarm as a worker\.$' paste 2 "$line"
  wait_until 5 node_shows "^[0-9a-z]{25}   +${prefix}2 +Ready +Active +[0-9.]+(-rc[0-9]+)?$load"
  refuses 'not a swarm manager' type 2 node ls

  expect "$line" join_line < <(type 1 swarm join-token worker)
  [[ $(type 1 swarm join-token manager | join_line) != "$line" ]] || fail "one token for both roles"
  old=$line
  line=$(type 1 swarm join-token --rotate worker | tee "$scratch/rotate" | join_line)
  says '^Successfully rotated worker join token\.$' cat "$scratch/rotate"
  [[ -n $line && $line != "$old" ]] || fail "the token is the old one"
  refuses 'invalid join token' paste 3 "$old"
  says '^ *Swarm: inactive$' type 3 info
  says 'joined a swarm as a worker' paste 3 "$line"
  wait_until 5 node_shows "${prefix}3 +Ready +Active"
  for node in 1 2 3; do
    wait_until 5 says '^[0-9a-z]{12} +ingress +overlay +swarm$' type $node network ls
    says '^[0-9a-f]{12} +bridge +bridge +local$' type $node network ls
  done
}

# An unschedulable service stays at 0/1.
watch_a_deployment() {
  type 1 service create -d --name picky --constraint node.labels.disk==fast httpd >/dev/null
  says '^picky replicated 0/1 httpd:latest$' type 1 service ls --format '{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}}'
  wait_until 5 says 'no suitable node \(scheduling constraints not satisfied on 3 nodes\)' type 1 service ps --no-trunc picky
  type 1 node update --label-add disk=fast "${prefix}3" >/dev/null
  wait_until 10 says '^[0-9a-z]{12} +picky +replicated +1/1 +httpd:latest *$' type 1 service ls
  says "^[0-9a-z]{12} +picky.1 +httpd:latest +${prefix}3 +Running +Running " type 1 service ps picky
  expect picky type 1 service rm picky
}

run_a_service() {
  says 'converged$' type 1 service create ${monitor:+"$monitor"} --name web_server httpd
  says '^ID +NAME +MODE +REPLICAS +IMAGE +PORTS *$' type 1 service ls
  says '^[0-9a-z]{12} +web_server +replicated +1/1 +httpd:latest *$' type 1 service ls
  says '^ID +NAME +IMAGE +NODE +DESIRED STATE +CURRENT STATE +ERROR +PORTS *$' type 1 service ps web_server
  says "^[0-9a-z]{12} +web_server.1 +httpd:latest +${prefix}[123] +Running +Running .* ago" type 1 service ps web_server
  says '^web_server scaled to 5$' type 1 service scale web_server=5
  expect '1 2 2' spread

  expect "${prefix}1" type 1 node update --availability drain "${prefix}1"
  wait_until 10 runs_off 5 1
  wait_until 10 says '^[0-9a-z]{12} +.*_ web_server\.[1-5] +httpd:latest +'"${prefix}1 +Shutdown +Shutdown " \
    type 1 service ps web_server
  says converged type 1 service scale web_server=7
  runs_off 7 1 || fail "a drained node got something new: $(places | xargs)"
  wait_until 5 none_running 1
  says converged type 1 service scale web_server=5
  expect "${prefix}1" type 1 node update --availability active "${prefix}1"
  wait_until 5 node_shows "${prefix}1 +Ready +Active"
  says '^web_server scaled to 3$' type 1 service scale web_server=3
  says '^(1 2|1 1 1)$' spread
}

look_at_it() {
  local node id address
  node=$(places | sed -n 1p)
  node=${node#"$prefix"}
  id=$(type "$node" ps -q -f name=web_server | sed -n 1p)
  says '^CONTAINER ID +IMAGE +COMMAND +CREATED +STATUS +PORTS +NAMES$' type "$node" ps
  says "^$id +httpd:latest +.* Up .* web_server\.[1-5]\.[0-9a-z]{25}$" type "$node" ps
  address=$(type "$node" inspect -f '{{.NetworkSettings.IPAddress}}' "$id")
  says '"IPAddress": "'"$address"'"' type "$node" inspect "$id"
  expect '<html><body><h1>It works!</h1></body></html>' on "$node" curl -sS --max-time 3 "http://$address/"
  expect root type "$node" exec "$id" id -un
  expect 7 exit_code type "$node" exec "$id" sh -c 'exit 7'
  expect typed type "$node" exec -i "$id" cat < <(echo typed)
  says '^httpd +<none> +[0-9a-f]{12} ' type "$node" images  # pulled by its digest
  type "$node" pull busybox:1.28.3 >"$scratch/pull"
  says '^1\.28\.3: Pulling from library/busybox$' cat "$scratch/pull"
  says '^Digest: sha256:[0-9a-f]{64}$' cat "$scratch/pull"
  says '^docker\.io/library/busybox:1\.28\.3$' cat "$scratch/pull"
  says '^Status: Downloaded newer image for busybox:1.28.3$' cat "$scratch/pull"
  says '^Status: Image is up to date for busybox:1.28.3$' type "$node" pull busybox:1.28.3
  says '^busybox +1\.28\.3 ' type "$node" images
  says ' service create .*name=web_server' type 1 events -f scope=swarm --since 10m --until "$(date +%s.%N)"
  says ' container start .*name=web_server\.' type "$node" events -f type=container --since 10m --until "$(date +%s.%N)"
  type 1 service create -d --name talker -e NOT_SET_HERE busybox:1.28.3 sh -c 'echo to out; echo to err >&2; sleep 1000' >/dev/null
  wait_until 10 says '1/1' type 1 service ls -f name=talker --format '{{.Replicas}}'
  node=$(type 1 service ps --format '{{.Node}}' talker)
  node=${node#"$prefix"}
  id=$(type "$node" ps -q -f name=talker.1)
  wait_until 5 expect 'to out' eval "type $node logs $id 2>/dev/null"
  wait_until 5 expect 'to err' eval "type $node logs $id 2>&1 >/dev/null"
  expect talker type 1 service rm talker
}

survive_a_power_cut() {
  local cut now
  places | finds -x "${prefix}2" || fail "node 2 runs nothing: $(places | xargs)"
  cut=$(date +%s%N)
  playground crash 2
  wait_until 30 runs_off 3 2
  now=$(date +%s%N)
  healed_ms=$(((now - cut) / 1000000))
  ((healed_ms <= heal_limit_ms)) || fail "healed after $healed_ms ms, allowed are $heal_limit_ms"
  says "${prefix}2 +Down +Active" type 1 node ls
  playground start 2 >/dev/null
  wait_until 10 node_shows "${prefix}2 +Ready +Active"
  wait_until 10 none_running 2
  runs_off 3 2 || fail "replicas moved when the node came back: $(places | xargs)"
}

# The number of a node on which the service has a replica.
node_of() { type 1 service ps -f desired-state=running --format '{{.Node}}' "$1" | sed -n "1s/^$prefix//p"; }

reach_it() {
  local node address before
  expect web_server type 1 service rm web_server
  says 'converged$' type 1 service create ${monitor:+"$monitor"} --name web_server --replicas=2 httpd
  node=$(node_of web_server)
  address=$(type "$node" inspect -f '{{.NetworkSettings.IPAddress}}' "$(type "$node" ps -q -f name=web_server | sed -n 1p)")
  says 'It works!' on "$node" curl -sS --max-time 3 "http://$address/"

  before=$(type 1 service ps -q web_server)
  says 'converged$' type 1 service update --publish-add 8080:80 web_server
  expect "$before" type 1 service ps -q web_server
  # Two replicas and three nodes: one node answers without a replica. No task was replaced, so "converged" waited for no node.
  for node in 1 2 3; do
    wait_until 30 says 'It works!' web "10.77.0.1$node:8080"
    says 'It works!' on $node curl -sS --max-time 3 http://127.0.0.1:8080
    says ' ingress +overlay +swarm$' type $node network ls
  done
  says ' web_server .* \*:8080->80/tcp *$' type 1 service ls
  says ' web_server\.1 .* ago *$' type 1 service ps web_server  # as in Docker, PORTS is for host mode
  says '^ PublishedPort = 8080$' type 1 service inspect --pretty web_server
}

in_test() {
  local node
  node=$(node_of test)
  type "$node" exec "$(type "$node" ps -aq -f name=test.1)" "$@"
}
# Resolves a name from the service `test` and sorts the addresses. Skips the resolver's address, which precedes the
# first name.
addresses_of() { in_test nslookup "$1" | sed -n '/^Name:/,$s/^Address[ 0-9]*:\s*\([0-9.]*\).*/\1/p' | sort; }
replica_addresses() {
  local task
  for task in $(type 1 service ps -q -f desired-state=running my_web); do
    type 1 inspect "$task" | jq -r '.[0].NetworksAttachments[0].Addresses[0]'
  done | cut -d/ -f1 | sort
}
names_lead_to_my_web() {
  expect "$virtual_ip" addresses_of my_web
  expect "$(replica_addresses)" addresses_of tasks.my_web
  says 'It works!' in_test timeout 3 wget -qO- http://my_web/
}

find_it() {
  says '^Status: .* for busybox:1.28.3$' type 1 pull busybox:1.28.3
  says '^[0-9a-z]{25}$' type 1 network create --driver overlay myapp_net
  for node in 1 2 3; do wait_until 5 says ' myapp_net +overlay +swarm$' type $node network ls; done
  says 'converged$' type 1 service create ${monitor:+"$monitor"} --name my_web --replicas=3 --network myapp_net httpd:2.4.34
  says 'converged$' type 1 service create ${monitor:+"$monitor"} --name test --network myapp_net busybox:1.28.3 sleep 10000000
  virtual_ip=$(type 1 service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' my_web | cut -d/ -f1)
  says "^64 bytes from $virtual_ip: seq=2 " in_test ping -c 3 my_web
  expect 3 wc -l < <(addresses_of tasks.my_web)
  names_lead_to_my_web
  says '^Networks: myapp_net $' type 1 service inspect --pretty my_web
  says '"Name": "test\.1\.' type "$(node_of test)" network inspect myapp_net
  says ' network create .*name=myapp_net' type 1 events -f scope=swarm --since 10m --until "$(date +%s.%N)"
}

# Counts my_web's replicas whose desired and actual state is running, by image: "3 httpd:2.4.35".
images_of_my_web() {
  type 1 service ps -f desired-state=running --format '{{.Image}} {{.CurrentState}}' my_web |
    sed -n 's/ Running .*//p' | sort | uniq -c | awk '{print $1, $2}' | xargs
}

change_it() {
  says 'converged$' type 1 service update --image httpd:2.4.35 my_web
  expect '3 httpd:2.4.35' images_of_my_web
  says ' \\_ my_web\.1 +httpd:2\.4\.34 +.* Shutdown +Shutdown ' type 1 service ps my_web
  says 'State:\s+completed' type 1 service inspect --pretty my_web

  local before
  before=$(type 1 service ps -q -f desired-state=running my_web | sort)
  says 'converged$' type 1 service update --replicas 6 --update-parallelism 2 --update-delay 1m30s my_web
  expect '6 httpd:2.4.35' images_of_my_web
  expect '' comm -23 <(echo "$before") <(type 1 service ps -q -f desired-state=running my_web | sort)
  says '^ Parallelism:\s+2$' type 1 service inspect --pretty my_web
  says '^ Delay:\s+1m30s$' type 1 service inspect --pretty my_web

  says 'converged$' type 1 service update --rollback my_web
  expect '3 httpd:2.4.35' images_of_my_web
  says 'converged$' type 1 service update --rollback my_web
  expect '6 httpd:2.4.35' images_of_my_web

  refuses 'update paused due to failure or early termination of task' \
    type 1 service update --update-failure-action pause --image httpd:no-such-tag my_web
  expect '6 httpd:2.4.35' images_of_my_web
  says 'State:\s+paused' type 1 service inspect --pretty my_web
  says 'converged$' type 1 service update --image httpd:2.4.34 --update-delay 0s --update-parallelism 0 my_web
  expect '6 httpd:2.4.34' images_of_my_web
  wait_until 5 names_lead_to_my_web
  expect my_web type 1 service rm my_web
  refuses 'in use by service' type 1 network rm myapp_net
  expect test type 1 service rm test
  expect myapp_net type 1 network rm myapp_net
}

# in_my_web NODE COMMAND...: runs in that node's replica.
in_my_web() { type "$1" exec "$(type "$1" ps -q -f name=my_web)" "${@:2}"; }

# The playground's driver "rexray" is rclone.
keep_its_data() {
  local htdocs=/usr/local/apache2/htdocs first second node
  says 'converged$' type 1 service update --publish-rm 80 web_server
  says 'rexray.* (true|ready)' type 1 plugin ls
  says 'converged$' type 1 service create ${monitor:+"$monitor"} --name my_web --publish 8080:80 \
    --mount type=volume,volume-driver=rexray,source=web_data,target=/usr/local/apache2/htdocs httpd:2.4.34
  first=$(node_of my_web)
  says '^rexray +web_data$' type "$first" volume ls
  says 'Source:\s+web_data$' type 1 service inspect --pretty my_web
  for node in 1 2 3; do wait_until 5 says 'It works!' web "10.77.0.1$node:8080"; done

  # `script` provides the terminal.
  paste "$first" "script -qec '$program exec -it $(type "$first" ps -q -f name=my_web) sh' /dev/null" \
    <<<"test -t 0 && echo first >$htdocs/page.html; exit" >"$scratch/shell" || fail "the shell: $(<"$scratch/shell")"
  expect first web 10.77.0.11:8080/page.html

  says 'converged$' type 1 service update --replicas 2 my_web
  second=$(type 1 service ps -f name=my_web.2 --format '{{.Node}}' my_web | sed "s/^$prefix//")
  [[ $second == [123] && $second != "$first" ]] || fail "the replicas are on the nodes $first and $second"
  expect first in_my_web "$second" wget -qO- http://127.0.0.1/page.html
  in_my_web "$second" sh -c "echo second >$htdocs/page.html"
  wait_until 5 expect second in_my_web "$first" wget -qO- http://127.0.0.1/page.html

  refuses 'volume is in use' type "$first" volume rm web_data
  expect my_web type 1 service rm my_web
  for node in "$first" "$second"; do
    wait_until 15 type "$node" volume rm web_data
    expect '' on "$node" sed -n /fuse.rclone/p /proc/mounts
  done
}

leave_and_clear() {
  places | finds -x "${prefix}3" || says converged type 1 service scale web_server=6
  local wanted
  wanted=$(places | wc -l)
  says '^Node left the swarm\.$' type 3 swarm leave
  wait_until 5 node_shows "${prefix}3 +Down +Active"
  wait_until 10 runs_off "$wanted" 3
  says '^ *Swarm: inactive$' type 3 info
  no_containers 3 || fail "the node that left kept containers"
  refuses -- '--force' type 1 swarm leave
  says '^ *Swarm: active$' type 1 info

  expect web_server type 1 service rm web_server
  refuses 'no such service: web_server' type 1 service ps web_server
  for node in 1 2 3; do
    wait_until 15 no_containers $node
    wait_until 5 nothing_in_runtime $node
  done
  says '^Node left the swarm\.$' type 1 swarm leave --force
  says '^ *Swarm: inactive$' type 1 info
  refuses 'not a swarm manager' type 1 node ls
}

[[ -z ${own_steps-} ]] || return 0  # the script that sources this one picks from the steps

shared_volumes=--shared-volumes
(: <>/dev/fuse) 2>/dev/null || shared_volumes=
playground_up --no-cluster $shared_volumes >/dev/null
form_the_cluster
watch_a_deployment
run_a_service
look_at_it
survive_a_power_cut
reach_it
find_it
change_it
[[ -z $shared_volumes ]] || keep_its_data
leave_and_clear
rm -r "$scratch"
[[ $shared_volumes ]] || skip "shared volumes need /dev/fuse; the rest of the walkthrough passed"
echo "walkthrough with $program: ok; healed $healed_ms ms after the power cut"
