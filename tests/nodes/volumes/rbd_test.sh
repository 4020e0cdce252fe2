#!/usr/bin/env bash
# volume-rbd with the kernel's client: see rbd_kernel.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
modprobe -a fuse loop
needs_ceph
/usr/bin/python3 -m pytest "$tree/tests/nodes/volumes/rbd_kernel.py"
