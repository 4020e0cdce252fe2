#!/usr/bin/env bash
# isolated.sh COMMAND...: runs a test as if it had the machine to itself.
#
# A playground uses machine-wide names: in /run, for its folder and among the cgroups. The command gets a private copy
# of each, and its own PID and network namespaces. So tests run side by side and beside a demo, and one that is killed
# leaves no process and no mount. Nor does it see the machine's other programs and settings (hide.sh).
# Without root the command runs as it is. The exit status is the command's.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
((EUID == 0)) || exec "$@"

mapfile -t hierarchies < <(findmnt -rn -R /sys/fs/cgroup -o TARGET,FSTYPE,FS-OPTIONS | grep -E ' cgroup2? ')

# A mount that is made inside a cgroup namespace has the namespace's cgroup as its root.
mount_own_cgroups() {
  local line target type options
  for line in "${hierarchies[@]}"; do
    read -r target type options <<<"$line"
    umount "$target"
    [[ $type == cgroup ]] || options=rw
    mount -t "$type" -o "$(sed 's/,release_agent=[^,]*//' <<<"$options")" "$type" "$target"
  done
}

# In version 2 a cgroup with processes can't give controllers to its children.
leave_root_cgroup() {
  [[ -e /sys/fs/cgroup/cgroup.controllers ]] || return 0
  mkdir /sys/fs/cgroup/test
  echo $$ >/sys/fs/cgroup/test/cgroup.procs
}

# The test's cgroups go below ours, so our limits apply. Version 2 allows that only for the root.
parent_cgroups() {
  local line target type options controllers path
  for line in "${hierarchies[@]}"; do
    read -r target type options <<<"$line"
    while IFS=: read -r _ controllers path; do
      [[ $type != cgroup || ,$options, != *",$controllers,"* || ! -d $target$path ]] || target+=$path
    done </proc/self/cgroup
    echo "$target"
  done
}

# In version 1 a frozen process outlives SIGKILL until it is thawed, and its PID namespace waits for it. runc freezes
# each container briefly. So this kills the processes of the test's freezer cgroup, and then thaws them. Fails if there
# are none. The kernel doesn't let it kill the first process of its own PID namespace.
kill_and_thaw() {
  local pids
  [[ -e $1/freezer.state ]] || return 1
  mapfile -t pids < <(find "$1" -name cgroup.procs -exec cat {} + 2>/dev/null)
  ((${#pids[@]})) || return 1
  kill -KILL "${pids[@]}" 2>/dev/null || true  # some have just ended
  find "$1" -name freezer.state -exec tee {} + <<<THAWED &>/dev/null || true
}

case $1 in
  --join)
    for parent in $(parent_cgroups); do
      mkdir "$parent/${2##*/}"
      [[ ! -e $parent/cpuset.effective_mems ]] || cp "$parent"/cpuset.{cpus,mems} "$parent/${2##*/}"
      echo $$ >"$parent/${2##*/}/cgroup.procs"
    done
    exec unshare --cgroup bash "$0" --run "${@:2}"
    ;;
  --run)
    mount_own_cgroups
    leave_root_cgroup
    mount -t tmpfs -o mode=755 run /run
    ip link set lo up
    unset "${!DOCKER_@}" "${!COMPOSE_@}" "${!CONTAINERD_@}" "${!RCLONE_@}" "${!RESTIC_@}" SKEP_HOST SSH_AUTH_SOCK \
      XDG_{CONFIG_HOME,RUNTIME_DIR} {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
    source "$(dirname "$0")/hide.sh"
    hide_other_software
    hide_other_docker_clients
    export SKEP_PLAYGROUND_DIR=$2/playground
    trap 'kill_and_thaw /sys/fs/cgroup/freezer || true' EXIT
    "${@:3}"  # not exec: the first process must reap the orphans
    exit
    ;;
esac

clean_up() {
  local parent
  # Processes are left only if this script got a signal.
  for parent in $(parent_cgroups); do
    for _ in {1..100}; do
      kill_and_thaw "$parent/${place##*/}" || break
      sleep 0.1
    done
  done
  for parent in $(parent_cgroups); do
    [[ ! -d $parent/${place##*/} ]] || find "$parent/${place##*/}" -depth -type d -delete || true
  done
  rm -rf --one-file-system "$place"
}
place=$(mktemp -d /var/tmp/skep-XXXX)
chmod 755 "$place"
trap clean_up EXIT
setpriv --pdeathsig KILL unshare --mount --net --pid --kill-child --mount-proc bash "$0" --join "$place" "$@"
