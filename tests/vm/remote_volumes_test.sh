#!/usr/bin/env bash
# Volumes on NFS and CIFS servers, named by host name; and swap settings with cgroup v2.
#
# The NFS server is the guest's own. The CIFS server is dead, which must delay nothing else.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
server=$tree/out/nfs-server/usr/sbin
[[ -x $server/rpc.nfsd ]] || skip "there is no NFS server; ./dev test --release unpacks one"
container() { at 1 ps -q -f "name=$1" | grep .; }
says() { at 1 service ps --no-trunc "$1" | grep "$2"; }
# create NAME TYPE DEVICE OPTIONS [FLAG...]
create() {
  at 1 service create --detach --name "$1" --stop-signal KILL "${@:5}" --mount \
    "src=$1,dst=/data,volume-opt=type=$2,volume-opt=device=$3,\"volume-opt=o=$4\"" busybox:1.28.3 sleep 900 >/dev/null
}

playground_up --nodes 1 >/dev/null
on 1 sh -ec 'mkdir /run/export && mount -t tmpfs export /run/export && echo hello >/run/export/greeting
  mkdir -p /var/lib/nfs/v4recovery && touch /var/lib/nfs/etab /var/lib/nfs/rmtab
  modprobe nfsd && mount -t nfsd nfsd /proc/fs/nfsd
  $0/exportfs -i -o rw,fsid=0,no_root_squash "*:/run/export"
  $0/rpc.mountd -N 3
  $0/rpc.nfsd -N 3 --grace-time 10 1' "$server" >/dev/null </dev/null
on 1 nft 'add table inet dead; add chain inet dead in { type filter hook input priority 0; }
  add rule inet dead in tcp dport 445 drop'

create dead cifs //node1/share username=me,password=hunter2
create nfs nfs :/ addr=node1,vers=4 --limit-memory 64m --memory-swap 16m --memory-swappiness 10
wait_until 90 container nfs
expect hello at 1 exec "$(container nfs)" cat /data/greeting
expect $((16 << 20)) at 1 exec "$(container nfs)" cat /sys/fs/cgroup/memory.swap.max
wait_until 30 says nfs 'the swappiness has no effect with cgroup v2'
wait_until 60 says dead 'Preparing.*mounting //node1/share as cifs'
refuses '^$' says dead hunter2
refuses '^$' grep hunter2 "$SKEP_PLAYGROUND_DIR"/node1/*.log

# The server dies under a mounted volume. A new task says so, and the volume can still be given up.
on 1 nft add rule inet dead in tcp dport 2049 drop
at 1 service scale --detach nfs=2 >/dev/null
wait_until 60 says nfs 'the server does not answer'
at 1 service rm nfs dead >/dev/null
wait_until 120 at 1 volume rm nfs
on 1 sh -c 'nft delete table inet dead; $0/rpc.nfsd 0' "$server"
echo "remote volumes: ok"
