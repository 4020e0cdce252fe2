# Debian's ufw, firewalld and dockerd on a playground's node. `./dev test` unpacks them into out/, and installs nothing.
#
# The packages' files are laid over the node's /usr and /etc, so skepd finds iptables as on a real machine. The mounts
# and the programs end with the node's power. Source this after lib.sh.
# SPDX-License-Identifier: Apache-2.0

# need_packages FOLDER...: skips the test unless these are in out/.
need_packages() {
  local folder
  for folder; do [[ -d $tree/out/$folder/usr ]] || missing "out/$folder, which ./dev test or ./dev test --all unpacks"; done
}

# lay_packages NODE nft|legacy: the second argument chooses what `iptables` is.
lay_packages() {
  on "$1" bash -euc '
    mkdir -p /run/packages/{usr/sbin,etc,work} && cd /run/packages
    # These are copies, because a layer of /usr must not be inside /usr, as a clone in /usr/src is.
    for part in "$1"/{firewalls/*,dockerd}/{etc,usr}; do [[ ! -d $part ]] || cp -a "$part" .; done
    for name in ip{,6}tables{,-restore,-save}; do ln -s "xtables-$2-multi" "usr/sbin/$name"; done
    if [[ -d $1/firewalls/ufw ]]; then
      mkdir -p usr/lib && cp -r "$1/firewalls/ufw/lib/ufw" usr/lib/
      mkdir -p etc/ufw && cp "$1"/firewalls/ufw/usr/share/ufw/{ufw.conf,iptables/*} etc/ufw/
    fi
    cp /etc/{hosts,hostname,resolv.conf} etc/
    mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work overlay /etc
    mkdir -p sbin && mount --bind /usr/local/sbin sbin  # with_bundled.sh has mounted programs there
    mount -t overlay -o lowerdir=usr:/usr overlay /usr
    mount --bind sbin /usr/local/sbin
    source "$3"
    hide_other_software  # again, because the overlays show what isolated.sh has hidden
    mount -t tmpfs log /var/log' - "$tree/out" "$2" "$tree/tests/support/hide.sh"
}

# ufw NODE ARGUMENTS...
ufw() { on "$1" /usr/bin/python3 /usr/sbin/ufw "${@:2}" >/dev/null; }

# Starts ufw with the ports that Swarm's manual names, and no others.
start_ufw() {
  ufw "$1" allow 2377,7946/tcp
  ufw "$1" allow 2377,4789,7946/udp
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
  wait_until 60 on "$1" sh -c '! test -e "/proc/$(cat "/run/$0.id")"' "$2"
}

# Starts firewalld with the same ports. The node gets a bus of its own, which allows everything.
start_firewalld() {
  if on "$1" mkdir /run/dbus 2>/dev/null; then
    on "$1" dbus-daemon --session --fork --address unix:path=/run/dbus/system_bus_socket >/dev/null 2>&1
    on "$1" firewall-offline-cmd -q --add-port={2377,7946}/tcp --add-port={2377,4789,7946}/udp
  fi
  in_background "$1" firewalld /usr/sbin/firewalld --nofork --nopid
  wait_until 60 on "$1" firewall-cmd --state
}

# dockerd NODE ARGUMENTS...: the docker client, against the node's dockerd.
dockerd() { on "$1" /usr/bin/docker -H unix:///run/dockerd.sock "${@:2}"; }

# start_dockerd NODE [DAEMON.JSON]: dockerd shares the node's containerd, as on a real machine.
start_dockerd() {
  local folder=$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX$1
  echo "${2:-"{}"}" >"$folder/daemon.json"
  in_background "$1" dockerd /usr/sbin/dockerd -H unix:///run/dockerd.sock --containerd "$folder/containerd.sock" \
    --data-root "$folder/docker" --storage-driver overlay2 --config-file "$folder/daemon.json" \
    --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/skep/$SKEP_PLAYGROUND_PREFIX$1"
  wait_until 60 dockerd "$1" version
}

# Serves /etc on port 9999 of the nodes' gateway, until the playground ends.
start_outside() {
  ip netns exec skep-net setsid -f busybox httpd -f -p 9999 -h /etc </dev/null >/dev/null 2>&1
  wait_until 30 web 10.77.0.1:9999/passwd
}

# give_ipv6 NODE: the node gets the address fd77::1NODE, and its gateway fd77::1.
give_ipv6() {
  on "$1" ip address replace "fd77::1$1/64" dev eth0 nodad
  ip -n skep-net address replace fd77::1/64 dev skep-br0 nodad
}
