#!/usr/bin/env bash
# The guest's first process: mounts what a container host needs, runs the command of `run`, and powers off.
#
# If a step fails, the kernel panics and `run` prints the console. The kernel loads modules on demand.
# SPDX-License-Identifier: Apache-2.0
set -eu
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
source /.control/settings

# Containers' layers can't be stored on an overlay such as the root, so /var/tmp is a file system of its own.
mount -t proc proc /proc
cat >/etc/fstab <<TABLE
sysfs /sys sysfs defaults
cgroup2 /sys/fs/cgroup cgroup2 defaults
bpf /sys/fs/bpf bpf defaults
dev /dev devtmpfs defaults
devpts /dev/pts devpts gid=5,mode=620,ptmxmode=666,X-mount.mkdir
shm /dev/shm tmpfs X-mount.mkdir
${kernel// /\\040}/lib/modules /lib/modules none bind,X-mount.mkdir
run /run tmpfs mode=755
scratch /var/tmp tmpfs size=80%
TABLE
# The mount on /var/tmp would hide the source tree or the caller's directory if they are below it.
mount --bind -o X-mount.mkdir / /.uncovered
for path in "${needed[@]}"; do
  [[ $path != /var/tmp/?* ]] || echo "/.uncovered${path// /\\040} ${path// /\\040} none bind,X-mount.mkdir"
done | sort -u >>/etc/fstab
for index in "${!shares[@]}"; do
  echo "share$index ${shares[index]// /\\040} 9p trans=virtio,msize=512000,access=any,X-mount.mkdir"
done >>/etc/fstab
mount -a
for link in fd:fd stdin:fd/0 stdout:fd/1 stderr:fd/2; do ln -s "/proc/self/${link#*:}" "/dev/${link%:*}"; done
for controller in $(</sys/fs/cgroup/cgroup.controllers); do
  echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control
done
rm -f /etc/resolv.conf  # the host's name servers are unreachable
: >/etc/resolv.conf
echo guest >/proc/sys/kernel/hostname
ip link set lo up
modprobe -a ip_vs tun  # these two aren't loaded on demand

# A port can be opened only once, so the command gets pipes. Processes that it leaves behind would hold them open.
mkfifo /dev/command{1,2}
copiers=()
for stream in 1 2; do
  cat "/dev/command$stream" >/dev/vport*p$stream &
  copiers+=($!)
done
status=0
setsid bash /.control/command </dev/null >/dev/command1 2>/dev/command2 || status=$?
for process in /proc/[0-9]*; do
  [[ " 1 ${copiers[*]} " == *" ${process##*/} "* ]] || kill -KILL "${process##*/}" 2>/dev/null || true
done
wait "${copiers[@]}"
echo "$status" >/.control/status
exec busybox poweroff -f
