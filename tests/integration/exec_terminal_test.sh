#!/usr/bin/env bash
# Tests `exec -it` and `run -it` in a real terminal, with skep and docker: size, resize, Ctrl-C, exit status, detach keys.
#
# tmux is the terminal, for all input and output. No check depends on the prompt.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v tmux >/dev/null || skip "there is no tmux to be the terminal"

scratch=$(mktemp -d)
# One server per program, or a new client might reach the previous server as it exits.
terminal() { env -u TMUX tmux -S "$scratch/of-${program##*/}" "$@"; }
keys() { terminal send-keys -t window "$@"; }
screen_has() { terminal capture-pane -p -t window | finds -E -- "$1"; }
shows() { wait_until 10 screen_has "$1"; }

shared_playground
program=none
trap 'terminal kill-server 2>/dev/null || true; rm -rf "$scratch"; leave_playground' EXIT
at 1 service create -d --name sleeper busybox:1.28.3 sleep 10000 >/dev/null
wait_until 15 at 1 exec "$(at 1 service ps -q --no-trunc sleeper | sed 's/^/sleeper.1./')" true
container=$(at 1 ps -q -f name=sleeper)

for program in "$SKEP" docker; do
  command -v "$program" >/dev/null || skip "docker is not installed; skep passed"
  terminal new-session -d -s window -x 100 -y 30 \
    "env $(playground env 1 | sed 's/^export //') DOCKER_CONFIG=$scratch PS1='here> ' bash --norc"
  shows '^here>'
  keys "$program exec -it $container sh; echo left=\$?" Enter
  shows '^/ #'
  keys 'stty size' Enter
  shows '^30 100'
  terminal resize-window -t window -x 77 -y 22
  keys 'until stty size | grep "22 77"; do :; done' Enter
  shows '^22 77'
  keys 'trap "echo caught" INT; echo wai""ting; sleep 1000' Enter
  shows '^waiting'
  keys C-c
  keys 'echo status=$?' Enter
  shows '^status=130'
  keys 'exit 9' Enter
  shows '^left=9'
  keys "clear; $program run -it --name in-${program##*/} busybox:1.28.3 sh -c 'stty size; exec sh'; echo detached=\$?" Enter
  shows '^22 77'
  keys 'echo ty""ped' Enter
  shows '^typed'
  keys C-p C-q
  shows 'detached=0'
  expect "in-${program##*/}" at 1 kill "in-${program##*/}"
  at 1 rm -f "in-${program##*/}" >/dev/null
  # The terminal is restored: echo, line editing and signal keys work.
  keys 'stty -a | tr " " "\n" | grep -cx -e echo -e icanon -e isig' Enter
  shows '^3$'
  terminal kill-server
done
echo "exec in a terminal: ok"
