#!/usr/bin/env bash
# The demo that `./dev demo` runs after building: a web site that stays up while its cluster changes.
#
# A client next to the nodes requests the site throughout. Requests start at a steady rate and don't wait for each
# other, so an outage counts for its full duration; none is retried. They go to node1 and node3, because node2 loses
# power. Each run replaces the previous run's cluster, but never a manually created playground. Needs root. SKEP names
# the program, SKEP_PLAYGROUND_DIR the playground's folder.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail

bin=$(dirname "$(realpath "${SKEP:-$(dirname "$0")/../out/bin/skep}")")
cd "$(dirname "$0")/.."
path=$bin
type -P docker >/dev/null || path+=:$PWD/out/docker-cli/usr/bin  # where ./dev unpacks the client
export PATH=$path:$PATH SKEP_PLAYGROUND_DIR=${SKEP_PLAYGROUND_DIR:-/var/lib/skep-playground}
export DOCKER_HOST=unix://$SKEP_PLAYGROUND_DIR/node1/skep.sock
records=$SKEP_PLAYGROUND_DIR/node1/demo  # also marks the playground as the demo's
htdocs=/usr/local/apache2/htdocs
address=10.77.0.100
step_limit_s=120
request_limit_s=5
request_interval_s=0.1

# ---- output ----------------------------------------------------------------------------------------------

bold() { if [[ -t 1 ]]; then printf '\033[1m%s\033[0m\n' "$1"; else echo "$1"; fi; }
say() { echo; bold "== $1"; }
die() { echo "demo: $*" >&2; exit 1; }

# Prints a heading. Later requests are counted under it.
step() { say "$1"; echo "$1" >>"$records/steps"; }

# Prints a command as one would type it, and runs it.
show() {
  local word line=$
  for word; do
    [[ $word != *' '* ]] || word="'$word'"
    line+=" $word"
  done
  bold "$line"
  timeout --foreground $step_limit_s "$@" || die "that ended with $?; \`./dev demo --down\` removes what is left"
}

show_replicas() {
  show skep service ps web -f desired-state=running --format 'table {{.Name}}\t{{.Image}}\t{{.Node}}\t{{.CurrentState}}'
}

# await WHAT COMMAND...
await() {
  local deadline=$((SECONDS + step_limit_s))
  until "${@:2}"; do
    ((SECONDS < deadline)) || die "$1: not within $step_limit_s s; the cluster is left for you to look at"
    sleep 0.2
  done
}

# The node of each running replica.
places() { skep service ps web -f desired-state=running --format '{{.Node}} {{.CurrentState}}' | sed -n 's/ Running .*//p'; }
has_healed() { [[ $(places | grep -cvx node2) == 6 ]]; }
all_are_ready() { [[ $(skep node ls --format '{{.Status}}' | sort -u) == Ready ]]; }
container_on() { skep playground exec "$1" -- skep ps -q -f name=web | sed -n 1p; }

# ---- the client ------------------------------------------------------------------------------------------

# request NODE_NUMBER CURL_OPTIONS...
request() {
  nsenter --net=/run/netns/skep-net \
    curl -q -fs --noproxy '*' --max-time $request_limit_s -o /dev/null "${@:2}" "http://10.77.0.1$1:8080/"
}

# Writes a line for each request: step, curl's exit code, seconds, error.
keep_requesting() {
  local node steps stop=
  trap stop=yes TERM
  until [[ $stop ]]; do
    for node in 1 3; do
      mapfile -t steps <"$records/steps"
      request $node -w "${steps[-1]}\t%{exitcode}\t%{time_total}\t%{errormsg}\n" >>"$records/requests" &
      sleep $request_interval_s
    done
  done
  wait
}

start_client() {
  await "the port on node1" request 1
  await "the port on node3" request 3
  keep_requesting &
  client=$!
  trap 'kill $client 2>/dev/null' EXIT
  echo "From now on a client requests the page up to ten times a second, through node1 and node3."
}

stop_client_and_report() {
  kill $client
  wait $client
  trap - EXIT
  say "What the client saw (no retries; a request fails after $request_limit_s s)"
  awk -F '\t' '
    NR == FNR { steps[++count] = $0; next }
    { sent[$1]++; all++; if ($3 > slowest[$1]) slowest[$1] = $3 }
    $2 != 0 { failed[$1]++; failures++; reason[$1] = "   " $4 }
    END {
      printf "%-30s %8s %8s %10s\n", "STEP", "REQUESTS", "FAILED", "SLOWEST"
      for (i = 1; i <= count; i++) {
        s = steps[i]
        if (sent[s]) printf "%-30s %8d %8d %7d ms%s\n", s, sent[s], failed[s], 1000 * slowest[s], reason[s]
      }
      printf "%d of %d requests failed.\n", failures, all
    }' "$records/steps" "$records/requests"
}

# ---- the walkthrough -------------------------------------------------------------------------------------

has_fuse() { (: <>/dev/fuse) 2>/dev/null; }

form_the_cluster() {
  local options=(--nodes 3)
  say "Three nodes on this machine"
  if [[ -d $records ]]; then
    show skep playground down
  elif [[ -e $SKEP_PLAYGROUND_DIR/playground.json ]]; then
    die "there is a playground in $SKEP_PLAYGROUND_DIR already; \`./dev demo --down\` removes it, with its data"
  fi
  ! has_fuse || options+=(--shared-volumes)
  show skep playground up "${options[@]}" | sed -u '/^$/,$d'  # without its suggestions
  mkdir "$records"
  show skep node ls
  say "Watch the rest in a browser"
  show skep playground ui
}

# Its tasks start while the demo goes on.
deploy_a_stack() {
  say "Deploy a stack file: a health check, a secret and a global service"
  type -P docker >/dev/null || { echo "Skipped: this needs the docker client."; return; }
  show skep secret create api_key - <<<"$SRANDOM"
  show docker stack deploy -c tools/demo-stack.yml shop
}

publish_and_change() {
  step "Publish a web server"
  show skep service create -q --name web --replicas 3 --publish 8080:80 --update-parallelism 2 \
    --update-monitor 2s httpd:2.4.34
  start_client
  step "Scale to six replicas"
  show skep service update -q --replicas 6 web
  show_replicas
  step "Update to 2.4.35"
  show skep service update -q --image httpd:2.4.35 web
  show_replicas
}

has_btrfs() { grep -qw btrfs /proc/filesystems && type -P mkfs.btrfs >/dev/null && (: <>/dev/loop-control) 2>/dev/null; }
is_armed() { [[ $(skep standby ls --format '{{.Auto}}' 2>/dev/null) == armed ]]; }
orders() { nsenter --net=/run/netns/skep-net curl -q -fs --noproxy '*' --max-time 1 "http://$address:8081/orders"; }

# Both end up on node2, which then loses power.
prepare_for_the_night() {
  step "Add a database and an address"
  show skep address add shop --ip $address --lan
  show skep address move shop node2
  has_btrfs || { echo "Skipped the database: its copy needs btrfs and a loop device."; return; }
  echo "A web server with a volume plays the database."
  skep node update --availability pause node3 >/dev/null
  show skep service create -q --name db --publish 8081:80 --mount source=orders,target=$htdocs --constraint node.role==worker \
    --label skep.standby=1m --label skep.standby.promote-after=10s --update-monitor 100ms httpd:2.4.35
  show skep exec db.1 sh -c "echo Three apples. >$htdocs/orders"
  skep node update --availability active node3 >/dev/null
  await "the standby copy" is_armed
  show skep standby ls
  has_database=yes
}

lose_a_node_and_roll_back() {
  local cut_ms
  step "Cut the power of node2"
  cut_ms=$(date +%s%3N)
  show skep playground crash 2
  await "six replicas on the other nodes" has_healed
  echo "Six replicas run again after $(($(date +%s%3N) - cut_ms)) ms."
  if [[ ${has_database:-} ]]; then
    await "the database at $address" orders
    echo "The database answers at $address again after $(($(date +%s%3N) - cut_ms)) ms. Nobody has typed anything."
  fi
  show skep node ls
  show_replicas
  step "Bring node2 back"
  show skep playground start 2
  await "node2" all_are_ready
  step "Roll back to 2.4.34"
  show skep service update -q --rollback web
  show_replicas
}

share_a_volume() {
  local nodes
  step "Share a volume"
  has_fuse || { echo "Skipped: rclone needs /dev/fuse, which can't be opened on this machine."; return; }
  echo "In the playground, the driver named rexray is rclone over one folder for all nodes."
  show skep service update -q --mount-add type=volume,volume-driver=rexray,source=web_data,target=$htdocs web
  mapfile -t nodes < <(places | sort -u)
  show skep playground exec "${nodes[0]}" -- skep exec "$(container_on "${nodes[0]}")" \
    sh -c "echo Written on ${nodes[0]}, served by every node. >$htdocs/hello.html"
  show skep playground exec "${nodes[-1]}" -- skep exec "$(container_on "${nodes[-1]}")" \
    wget -qO- http://127.0.0.1/hello.html
  page=hello.html
}

hand_over() {
  local relay link
  say "Your turn"
  show skep service ls
  relay=$(skep playground forward 8080 2>/dev/null || skep playground forward 8080 0)
  link=$(skep playground ui)
  cat <<TEXT
The cluster stays up. Go on as root (sudo -s), with skep or the stock docker command:

  export PATH=$path:\$PATH DOCKER_HOST=$DOCKER_HOST
  skep service scale web=12
  skep node update --availability drain node3
  skep playground crash 2        # and \`start 2\`; also cut, heal, pause, resume
  skep playground ui             # a new link to the page: each works once, within ten minutes

Remove everything:  ./dev demo --down
The web site:       http://${relay%% *}/${page:-}
The cluster's page: $link
TEXT
}

((EUID == 0)) || die "this needs root"
form_the_cluster
deploy_a_stack
publish_and_change
prepare_for_the_night
lose_a_node_and_roll_back
share_a_volume
stop_client_and_report
hand_over
