# Debian's ufw, firewalld and dockerd on a playground's node. `./dev test` unpacks them into out/, and installs nothing.
#
# The packages' files are laid over the node's /usr and /etc, so skepd finds iptables as on a real machine. The mounts
# and the programs end with the node's power. Source this after lib.sh.
# SPDX-License-Identifier: Apache-2.0

# need_packages FOLDER...: skips the test unless these are in out/.
need_packages() {
  local folder
  for folder; do [[ -d $tree/out/$folder/usr ]] || skip "out/$folder is missing; ./dev test --all unpacks it"; done
}

# lay_packages NODE nft|legacy: the second word chooses what `iptables` is.
lay_packages() {
  on "$1" bash -euc '
    mkdir -p /run/packages/{usr/sbin,etc,work} && cd /run/packages
    layers() { find "$1"/firewalls/*/ "$1"/dockerd/ -maxdepth 1 -name "$2" -printf %p: 2>/dev/null || true; }
    for name in ip{,6}tables{,-restore,-save}; do ln -s "xtables-$2-multi" "usr/sbin/$name"; done
    ln -s "$1/firewalls/ufw" ufw
    mkdir usr/lib && cp -r ufw/lib/ufw usr/lib/
    mkdir etc/ufw && cp ufw/usr/share/ufw/{ufw.conf,iptables/*} etc/ufw/
    cp /etc/{hosts,hostname,resolv.conf} etc/
    mount -t overlay -o "lowerdir=$(layers "$1" etc)/etc,upperdir=etc,workdir=work" overlay /etc
    mount -t overlay -o "lowerdir=usr:$(layers "$1" usr)/usr" overlay /usr
    mount -t tmpfs log /var/log' - "$tree/out" "$2"
}

# ufw NODE ARGUMENTS...
ufw() { on "$1" /usr/bin/python3 /usr/sbin/ufw "${@:2}" >/dev/null; }

# Only the ports that Swarm's manual names, and the one after the overlays' (docs/networks.md).
swarm_ports=(2377/tcp 7946/tcp 7946/udp 4789/udp 4790/udp)

start_ufw() {
  local port
  for port in "${swarm_ports[@]}"; do ufw "$1" allow "$port"; done
  ufw "$1" --force enable
}

# in_background NODE NAME COMMAND...: its output is in the node's NAME.log, and its process id in /run/NAME.id.
in_background() {
  on "$1" setsid -f sh -c 'echo $$ >"/run/$0.id"; exec "$@"' "${@:2}" \
    </dev/null >>"$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX$1/$2.log" 2>&1
}

# stop_background NODE NAME
stop_background() {
  on "$1" sh -c 'kill "$(cat "/run/$0.id")"' "$2"
  wait_until 20 on "$1" sh -c '! test -e "/proc/$(cat "/run/$0.id")"' "$2"
}

# The bus has no policy and starts no service.
start_firewalld() {
  on "$1" test -S /run/dbus/system_bus_socket || on "$1" sh -c \
    'mkdir /run/dbus && dbus-daemon --session --fork --address unix:path=/run/dbus/system_bus_socket' >/dev/null 2>&1
  in_background "$1" firewalld /usr/sbin/firewalld --nofork --nopid
  wait_until 30 on "$1" firewall-cmd --state
}

# dockerd NODE ARGUMENTS...: the docker client, against the node's dockerd.
dockerd() { on "$1" /usr/bin/docker -H unix:///run/dockerd.sock "${@:2}"; }

# It shares the node's containerd, as on a real machine.
start_dockerd() {
  local folder=$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX$1
  echo '{}' >"$folder/daemon.json"
  in_background "$1" dockerd /usr/sbin/dockerd -H unix:///run/dockerd.sock --containerd "$folder/containerd.sock" \
    --data-root "$folder/docker" --storage-driver overlay2 --config-file "$folder/daemon.json" \
    --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/skep/$SKEP_PLAYGROUND_PREFIX$1"
  wait_until 30 dockerd "$1" version
}
