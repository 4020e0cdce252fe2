#!/usr/bin/env bash
# volume-rbd against a real Ceph, in the situations in which block drivers lose data. Arguments name scenes.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/rbd_nodes.sh"

a_node_without_a_link_can_discard_and_that_client_stays_blocked() {
  fail_over "$1"
  deadline=2s expect_match 'error DEADLINE' call a unstage "$1"
  must a unstage "$1" '"discard": true'
  ! wait $writer || fail "the write of the fenced node succeeded"
  ip link set to-a up
  must a unfence "$1" "$(about a)"
  expect "$moved" checksum "$1"
  expect_match "^${address[a]}:0/[1-9]" ceph osd blocklist ls
}

a_failed_flush_is_reported() {
  echo unflushed >"$(data a "$1")/file"
  control fence "$1" a
  expect_match 'last writes .* may be lost' call a unstage "$1"
  must a unstage "$1"
  must a unfence "$1" "$(about a)"
}

a_mount_in_another_namespace_keeps_it_staged() {
  unshare --mount sh -c "mount --bind $(data a "$1") /mnt && touch /mnt/bound && exec sleep 600" &
  local user=$!
  wait_until 10 test -e "$(data a "$1")/bound"
  expect_match 'error BUSY' call a unstage "$1"
  expect_match "BUSY: .*open at ${address[a]}" call b remove "$1"
  kill $user
}

a_damaged_file_system_is_not_formatted() {
  must a unstage "$1"
  rbd bench --io-type write --io-size 64K --io-total 64K "$1" >/dev/null
  local damaged
  damaged=$(checksum "$1")
  expect_match 'no sound ext4' call a stage "$1"
  expect "$damaged" checksum "$1"
}

an_interrupted_mkfs_is_repeated() {
  mkdir /run/bin
  printf '#!/bin/bash\nyes | dd of="${@: -1}" seek=8 count=64 conv=notrunc\nkill -KILL $PPID\n' >/run/bin/mkfs.ext4
  chmod +x /run/bin/mkfs.ext4
  must b create fresh
  control attach fresh a
  PATH=/run/bin:$PATH expect_match 'process is gone' call a stage fresh
  must a stage fresh
  expect "" ls -A "$(data a fresh)"
  must a unstage fresh
  must b remove fresh
}

an_address_that_a_fence_would_miss_is_refused() {
  must a unstage "$1"
  local -A address=([a]=10.88.0.9) settings=([a]='"client": "fuse", "address": "10.88.0.9"' [b]=${settings[b]})
  control attach "$1" a
  expect_match 'BUSY: .*open at 10.88.0.2, not at 10.88.0.9' call a stage "$1"
}

a_late_call_spares_a_new_volume_of_the_same_name() {
  local old
  old="\"handle\": {\"id\": \"$(rbd info "$1" | sed -n 's/^\tid: //p')\"}"
  must a unstage "$1"
  must b remove "$1" "$old"
  must b create "$1"
  must b remove "$1" "$old"
  expect_match NOTFOUND call a stage "$1" "$old"
  bring a "$1"
  expect_match 'PRECONDITION: epoch 0 is late' eval 'epoch=0 call b fence '"$1"' "$(about a)"'
}

a_volume_from_a_snapshot_outlives_its_origin() {
  put a "$1" before
  must b snapshot "$1" '"snapshot": "monday"'
  put a "$1" after.
  expect_match NOTFOUND call b create copy "\"options\": {\"from\": \"$1@sunday\"}"
  must b create copy "\"options\": {\"from\": \"$1@monday\", \"size\": \"96M\"}"
  must a unstage "$1"
  must b remove "$1"
  bring b copy
  expect before content b copy
  (($(size_mib b copy) > 64)) || fail "the copy has $(size_mib b copy) MiB"
  must b unstage copy
  must b remove copy
}

a_wrong_setting_is_not_a_missing_volume() {
  local wrong
  for wrong in '"pool": "absent"' '"keyring": "/absent"'; do
    local -A settings=([b]=$wrong)
    expect_match UNAVAILABLE call b remove "$1"
  done
}

scenes=${*:-$(compgen -A function | grep -E '^an?_')}
for scene in $scenes; do
  echo "${scene//_/ }"
  must b create disk
  bring a disk
  $scene disk
  must a unstage disk
  must b remove disk
  expect "" eval 'rbd ls; rbd trash ls --all; findmnt -rn -o TARGET | sed -n "\,^/run/[ab]/,p"'
done
