#!/usr/bin/env bash
# A plugin's volume (rclone) and a cluster volume (Ceph) are backed up and restored, in use and idle.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
has_ceph || skip "$no_ceph"
command -v rclone >/dev/null || skip "rclone is not installed"
playground_up --nodes 2 --ceph --shared-volumes >/dev/null
file=$SKEP_PLAYGROUND_DIR/scratch.tar.zst

for kind in rexray rbd; do
  echo "$kind"
  restore=(volume restore --replace)
  [[ $kind == rbd ]] || restore+=(--node "${SKEP_PLAYGROUND_PREFIX}2")
  at 1 service create -d --name $kind --constraint node.role==worker --stop-grace-period 1s \
    --mount source=$kind,target=/data,volume-driver=$kind httpd:2.4.34 >/dev/null
  wait_until 90 at 1 exec $kind.1 sh -c 'mkdir -p /data/folder && echo saved >/data/folder/file'
  at 1 volume backup --pause $kind "$file"
  at 1 exec $kind.1 mv /data/folder /data/renamed
  expect_match 'in use by' at 1 "${restore[@]}" $kind "$file"
  expect_match "isn't a local volume" at 1 volume move $kind "${SKEP_PLAYGROUND_PREFIX}1"
  expect_match truncated at 1 "${restore[@]}" --stop $kind <(head -c -20 "$file")
  at 1 "${restore[@]}" --stop $kind "$file"
  wait_until 90 at 1 exec $kind.1 true
  expect $'folder\nsaved' at 1 exec $kind.1 sh -c 'ls -A /data; cat /data/folder/file'
  at 1 service rm $kind >/dev/null
  wait_until 60 eval '[[ -z $(at 2 ps -aq) ]]'
  at 1 volume backup $kind "$file.idle"
  expect saved tar -xOf "$file.idle" ./folder/file
done
