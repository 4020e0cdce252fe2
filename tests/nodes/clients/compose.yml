# The project of test_other_clients.py: services on two networks, with a port, a volume, a link and a sidecar.
# SPDX-License-Identifier: Apache-2.0
services:
  web:
    image: busybox:1.28.3
    command: sh -c 'echo web $${WORD:-} >/index.html; exec httpd -f'
    environment: [WORD]
    ports: ["127.0.0.1::80"]
    networks: [default, back]
    links: ["db:linked"]
    stop_grace_period: 0s
    init: true
  sidecar:
    image: busybox:1.28.3
    command: sleep 600
    network_mode: service:web
    stop_grace_period: 0s
  db:
    image: busybox:1.28.3
    command: sh -c 'echo db >/data/index.html; exec httpd -f -h /data'
    volumes: ["data:/data"]
    networks: {back: {aliases: [store]}}
    stop_grace_period: 0s
    init: true
networks:
  back: {internal: true}
volumes:
  data: {}
