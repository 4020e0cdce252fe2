# The stack that tools/demo.sh deploys: a server with a health check and a secret, and a client on every node.
version: "3.8"

services:
  api:
    image: httpd:2.4.35
    secrets: [api_key]
    healthcheck:
      test: test -s /run/secrets/api_key && wget -qO /dev/null http://127.0.0.1/
      interval: 3s
    deploy:
      replicas: 2

  probe:
    image: busybox:1.28.3
    init: true
    command: sh -c 'while sleep 2; do wget -qO /dev/null http://api/ && echo "api answers $$NODE"; done'
    environment:
      NODE: "{{.Node.Hostname}}"
    deploy:
      mode: global

secrets:
  api_key:
    external: true
