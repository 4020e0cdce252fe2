# Hides what a machine may happen to have, and what would change a test's course.
#
# To hide is to mount, so do it only in a private mount namespace. The machine's files stay as they are.
# SPDX-License-Identifier: Apache-2.0

# hide PATH...: a hidden folder is empty, and a hidden file is empty and can't be executed. A path may be missing.
hide() {
  local path
  for path; do
    if [[ -d $path ]]; then
      mount -t tmpfs -o mode=755 hidden "$path"
    elif [[ -e $path ]]; then
      mount --bind /dev/null "$path"
    fi
  done
}

hide_other_software() {
  # skep uses these programs if it finds them. A test that wants one brings its own.
  hide {/usr/local,/usr}/{bin,sbin}/{buildah,crun,podman} /opt/cni
  # The machine's own Docker, containerd and skep.
  hide /etc/{containerd,containers,docker,skep} /usr/lib/docker/plugins /var/lib/{docker,skep}
  # The settings of the programs that tests call.
  hide /etc/ssh/ssh_config.d {~,~root}/{.config/containers,.config/rclone,.curlrc,.docker,.ssh}
}

# is_current_docker PROGRAM: whether it is Docker's client, in version 26 or later. Debian 12's lacks flags that the tests
# use, and Podman and skep's package each have a stand-in of that name.
is_current_docker() { [[ $("$1" --version 2>/dev/null) =~ ^Docker\ version\ ([0-9]+) ]] && ((BASH_REMATCH[1] >= 26)); }

# The tests then take the client that ./dev has fetched.
hide_other_docker_clients() {
  local client
  for client in $(type -aP docker); do is_current_docker "$client" || hide "$client"; done
}
