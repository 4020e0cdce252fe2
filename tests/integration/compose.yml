# The project of compose_body.sh: two services on two networks, with a port and a volume.
# SPDX-License-Identifier: Apache-2.0
services:
  web:
    image: busybox:1.28.3
    command: sh -c 'echo web $${WORD:-} >/index.html; exec httpd -f'
    environment: [WORD]
    ports: ["127.0.0.1::80"]
    networks: [default, back]
    depends_on: [db]
    stop_grace_period: 0s
    init: true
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
