#!/usr/bin/env bash
# ceph_store.sh DIR ADDRESS: starts a Ceph of one monitor and one OSD, and returns when its pool "rbd" is usable.
#
# It listens on ADDRESS and keeps the data in memory. DIR must be an absolute path that doesn't exist. Clients need only
# DIR/ceph.conf. Besides "admin" there is the user "skep", with just the rights that volume-rbd needs.
# The daemons have no stop command: run this in a PID namespace, and end that. Needs ceph-mon and ceph-osd.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
dir=$1 address=$2 id=$(</proc/sys/kernel/random/uuid)
mkdir -m 700 "$dir" "$dir/mon" "$dir/osd"
cd "$dir"
export CEPH_CONF=$dir/ceph.conf

cat >ceph.conf <<END
[global]
fsid = $id
mon host = [v2:$address:3300,v1:$address:6789]
keyring = $dir/keyring
run dir = $dir
crash dir = $dir
admin socket =
osd pool default size = 1
osd crush chooseleaf type = 0
# A lone OSD that is stopped for longer than its read lease can stay "laggy" for good.
osd pool default read lease ratio = 10000
[mon]
log file = $dir/mon.log
mon cluster log file = $dir/mon.log
mon data = $dir/mon
mon data avail crit = 0
paxos propose interval = 0.01
[osd]
log file = $dir/osd.log
public addr = $address
cluster addr = $address
osd data = $dir/osd
osd objectstore = memstore
memstore device bytes = 4G
END

ceph-authtool -C keyring -g -n mon. --cap mon 'allow *'
ceph-authtool keyring -g -n osd.0 --cap mon 'allow profile osd' --cap osd 'allow *'
ceph-authtool keyring -g -n client.admin --cap mon 'allow *' --cap osd 'allow *'
ceph-authtool keyring -g -n client.skep --cap mon 'profile rbd, allow command "osd blocklist"' --cap osd 'profile rbd'

ceph-mon -i m --mkfs
ceph-mon -i m
ceph osd new "$id"
ceph-osd -i 0 --mkfs --osd-uuid "$id" --no-mon-config
ceph-osd -i 0
ceph osd pool create rbd 1
rbd pool init rbd
