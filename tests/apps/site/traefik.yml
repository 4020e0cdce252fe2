# Adds Traefik to stack.yml. The program is too large to push and pull, so it comes by a bind.
version: "3.8"

services:
  traefik:
    image: traefik
    command:
      - --entrypoints.web.address=:80
      - --entrypoints.web.transport.lifecycle.gracetimeout=1s
      - --providers.swarm.exposedbydefault=false
      # It notices a change after about one second instead of 15, so that `proxy` can drain for 7 s instead of 20.
      - --providers.swarm.refreshseconds=1
      - --providers.providersthrottleduration=100ms
      - --global.checknewversion=false
    ports: [{target: 80, published: 8088, mode: host}]
    networks: [front]
    volumes:
      - ${TRAEFIK}:/traefik:ro
      - /var/run/docker.sock:/var/run/docker.sock:ro
    deploy:
      mode: global
      labels: {skep.api: read}
      placement: {constraints: [node.role == manager]}

  proxy:
    deploy:
      labels:
        skep.drain: 7s
        traefik.enable: "true"
        traefik.http.routers.site.rule: PathPrefix(`/`)
        traefik.http.services.site.loadbalancer.server.port: 80

  # It has the default drain time of 20 s.
  single:
    image: httpd:2.4.34
    networks: [front]
    deploy:
      placement: {constraints: [node.labels.rack == 1]}
      labels:
        traefik.enable: "true"
        traefik.http.routers.single.rule: Path(`/single/who`)
        traefik.http.routers.single.middlewares: strip
        traefik.http.middlewares.strip.stripprefix.prefixes: /single
        traefik.http.services.single.loadbalancer.server.port: 80
