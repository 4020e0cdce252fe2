# Prints what `skep machine` must know about this machine, as lines of KEY=VALUE (see facts.hpp). It changes nothing.
# SPDX-License-Identifier: Apache-2.0
echo "hostname=$(uname -n)"
echo "machine=$(uname -m)"
echo "boot=$(cat /proc/sys/kernel/random/boot_id)"
echo "connection=$connection"
ip -o -4 address show up scope global | awk '{ sub("/.*", "", $4); print "interface=" $2, $4 }'
# skep-fence keeps its port for some seconds after its node has left a cluster, and serves the next one too.
ss -Hlntup | awk '!/"skep-fence"/ { sub(".*:", "", $5); print "port=" toupper($1), $5 }'
[ ! -e /var/lib/docker/swarm/state.json ] || echo swarm=yes
if [ -d /sys/module/wireguard ] || modprobe -nq wireguard; then echo wireguard=yes; fi
for bundle in ssl/certs/ca-certificates.crt pki/ca-trust/extracted/pem/tls-ca-bundle.pem ssl/ca-bundle.pem ssl/cert.pem; do
  [ ! -s /etc/$bundle ] || echo ca_certificates=yes
done

if [ -e /usr/bin/skepd ]; then
  echo installed=package
elif [ -e /opt/skep/uninstall ]; then
  echo installed=archive
  [ ! -e /opt/skep/release ] || ! systemctl --quiet is-active skepd || grep ^build= /opt/skep/release
fi
skep info --format 'state={{.Swarm.LocalNodeState}}
hostname={{.Name}}
node={{.Swarm.NodeID}}
manager={{.Swarm.ControlAvailable}}' 2>/dev/null ||
  if [ -e /var/lib/skep/membership.json ]; then echo state=stopped; fi
pem=/var/lib/skep/pki/node.pem
[ ! -e $pem ] || echo "certificate=$(sed -n '/BEGIN CERTIFICATE/,$ { /-END/q; /^-/!p; }' $pem | tr -d '\n')"
echo "time=$(date +%s)"
