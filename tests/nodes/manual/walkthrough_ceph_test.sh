#!/usr/bin/env bash
# The walkthrough's step with Ceph: a volume follows its task to another node. It is typed with skep, then with docker.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
needs_ceph
needs docker

command_folder=$(dirname "$SKEP")
own_steps=yes
source "$tree/tests/nodes/manual/walkthrough_body.sh"

# The default grace is 30 s. Node 1 is the only manager, so it must not die.
follow_its_task() {
  local htdocs=/usr/local/apache2/htdocs first
  type 1 volume create --driver rbd --scope single --sharing none --required-bytes 64M site >/dev/null
  type 1 service create -d --name my_web --publish 8080:80 --constraint node.role==worker \
    --label skep.node-loss-grace=1s --mount type=cluster,source=site,target=$htdocs httpd:2.4.34 >/dev/null
  wait_until 60 says 'It works!' web 10.77.0.11:8080
  first=$(node_of my_web)
  in_my_web "$first" sh -c "cd $htdocs && echo saved | dd of=page.html conv=fsync 2>/dev/null && echo unsaved >draft"
  playground crash "$first"
  wait_until 60 expect saved web 10.77.0.11:8080/page.html
  in_my_web "$(node_of my_web)" test ! -s $htdocs/draft  # the power cut was real

  playground start "$first" >/dev/null
  wait_until 10 node_shows "$prefix$first +Ready +Active"
  refuses 'in use' type 1 volume rm site
  expect my_web type 1 service rm my_web
  wait_until 60 type 1 volume rm site
}

for program in skep docker; do
  playground_up --ceph >/dev/null
  follow_its_task
done
rm -r "$scratch"
echo "walkthrough with Ceph: ok"
