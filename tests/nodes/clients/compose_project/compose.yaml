# The corners of the specification. test_other_clients.py compares the result with Compose's.
name: corners${PLAIN}
include: [part/compose.yaml]
x-a: &a {user: first, tty: true}
x-b: &b {user: second, read_only: yes}
services:
  web:
    <<: [*a, *b]
    extends: {file: base/common.yaml, service: web}
    command: echo "a b" 'c$$d' e\ f a a
    env_file: [.env, {path: missing.env, required: false}]
    environment:
      OCTAL: 0755
      REAL: 1.10
      WORD: yes
      UNSET:
      HOME:
      FORMS: ${NO:-a} ${EMPTY-b} ${EMPTY:-${PLAIN}} ${PLAIN:+c} ${NO+d} $PLAIN $1 $ ${COMPOSE_PROJECT_NAME}
    ports: [80, 22:22, "127.0.0.1:1-2:3-4/udp", "8000-8010:81", {target: 1, published: 2}]
    volumes: [/a, ./b:/b/:ro, "data:/c:nocopy", "/d:/d:z,rshared", ~/e:/e, {type: tmpfs, target: /t, tmpfs: {size: 1m}}]
    links: ["part:other"]
    dns: 10.0.0.1
    cap_add: [A]
    mem_limit: 1g
    healthcheck: {test: "true", interval: 90s, retries: "${PLAIN}"}
    ulimits: {nofile: 1, nproc: {soft: 1, hard: 2}}
    extra_hosts: ["b:1.2.3.4", "a=::1"]
    devices: [/dev/a, "/dev/b:/dev/c:r"]
    secrets: [{source: key, mode: 0400, target: x}]
    logging: {driver: syslog, options: {tag: a}}
  "on": {extends: web, profiles: ["on"], networks: [old]}
  "off": {image: a, profiles: ["off"]}
networks: {old: {external: {name: other}}}
volumes: {data: , unused: }
secrets: {key: {file: .env}}
