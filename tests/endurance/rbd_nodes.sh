# A real Ceph and two machines, a and b, whose volume-rbd is called without skepd.
#
# Every call starts the driver anew, so every step is also a restart. It needs the namespaces of tests/isolated.sh.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "${BASH_SOURCE[0]}")/../integration/lib.sh"
((EUID == 0)) && has_ceph || skip "$no_ceph"
[[ $(ip -o link show up | wc -l) == 1 ]] || skip "run it with tests/isolated.sh"
declare -A address=([a]=10.88.0.2 [b]=10.88.0.3) settings=([a]='"client": "fuse"' [b]='"client": "fuse"')
export CEPH_CONF=/run/ceph/ceph.conf
epoch=0

ip link add store up address 02:00:00:00:00:01 type bridge
ip address add 10.88.0.1/24 dev store
for node in a b; do
  ip netns add $node
  ip link add name to-$node up master store type veth peer name eth0 netns $node
  ip -n $node -batch - <<<"address add ${address[$node]}/24 dev eth0"$'\nlink set eth0 up'
done
bash "$tree/cli/playground/ceph_store.sh" /run/ceph 10.88.0.1 &>/run/store.log || fail "$(</run/store.log)"

# call NODE OPERATION VOLUME [MEMBERS]: prints the reply or the error.
call() {
  rm -f "/run/$1/objects"  # or the console would restore what it has created
  nsenter --net="/run/netns/$1" "$SKEP" plugin run --keep "/run/$1" ${deadline:+--deadline $deadline} \
    --config "{\"conf\": \"$CEPH_CONF\", \"user\": \"skep\", \"default_size\": \"32M\", ${settings[$1]}}" \
    "${SKEP%/*}/../lib/skep/plugins/volume-rbd.so" <<<"$2 {\"volume\": \"$3\", \"epoch\": $epoch${4:+, $4}}" | tail -n +4
}
must() { call "$@" >/run/reply || fail "$*: $(</run/reply)"; }
about() { echo "\"node\": \"${address[$1]}\""; }
# control OPERATION VOLUME NODE: a call of the controller, which is b, with the next epoch.
control() { ((++epoch)) && must b "$1" "$2" "$(about "$3")"; }
bring() { control attach "$2" "$1" && must "$1" stage "$2"; }
data() { echo "/run/$1/run/volumes/$2/mount/data"; }
put() { dd of="$(data "$1" "$2")/file" conv=notrunc,fsync status=none <<<"$3"; }
content() { cat "$(data "$1" "$2")/file"; }
size_mib() { df -m --output=size "$(data "$1" "$2")" | tail -1; }
checksum() { rbd export --no-progress "$1" - | cksum; }

# Moves the volume to b while a is cut off in the middle of an fsync, whose process is $writer. The image's checksum
# afterwards is $moved.
fail_over() {
  put a "$1" acknowledged
  ip link set to-a down
  put a "$1" 'stale from a' 2>/dev/null &
  writer=$!
  control fence "$1" a
  control detach "$1" a
  bring b "$1"
  expect acknowledged content b "$1"
  put b "$1" 'newer from b'
  must b unstage "$1"
  moved=$(checksum "$1")
}

# Takes the volume, which a has staged, through a failover and a's return.
a_fenced_node_changes_nothing() {
  fail_over "$1"
  ip link set to-a up
  ! wait $writer || fail "the write of the fenced node succeeded"
  expect_match 'PRECONDITION: .*fenced' call a stage "$1"
  expect_match 'BUSY: .*still mapped' call a unfence "$1" "$(about a)"
  must a unstage "$1" '"discard": true'
  must a unfence "$1" "$(about a)"
  expect_match 'BUSY: .*not attached to this node' call a stage "$1"
  expect "$moved" checksum "$1"
}
