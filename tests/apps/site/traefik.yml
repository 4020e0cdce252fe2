# Traefik in front of two web servers. The program is too large to push and pull, so it comes by a bind.
version: "3.8"

services:
  traefik:
    image: traefik
    command:
      - --entrypoints.web.address=:80
      - --entrypoints.web.transport.lifecycle.gracetimeout=1s
      - --providers.swarm.exposedbydefault=false
      # It notices a change after about one second instead of 15, so that `site` can drain for 3 s instead of 20.
      - --providers.swarm.refreshseconds=1
      - --providers.providersthrottleduration=100ms
      - --global.checknewversion=false
    ports: ["8080:80"]
    volumes:
      - ${TRAEFIK}:/traefik:ro
      - /var/run/docker.sock:/var/run/docker.sock:ro
    deploy:
      placement: {constraints: [node.role == manager]}

  site:
    image: httpd:${SITE_TAG}
    # Without a published port or a health check, a task counts as running before it listens.
    ports: ["8081:80"]
    deploy:
      replicas: 2
      update_config: {order: start-first, parallelism: 2, monitor: 1s}
      labels:
        skep.drain: 3s
        traefik.enable: "true"
        traefik.http.routers.site.rule: Path(`/who`)
        traefik.http.services.site.loadbalancer.server.port: 80

  single:
    image: httpd:2.4.34
    deploy:
      labels:
        traefik.enable: "true"
        traefik.http.routers.single.rule: Path(`/single/who`)
        traefik.http.routers.single.middlewares: strip
        traefik.http.middlewares.strip.stripprefix.prefixes: /single
        traefik.http.services.single.loadbalancer.server.port: 80
