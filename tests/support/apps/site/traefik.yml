# Puts stack.yml behind the Traefik of examples/traefik.
version: "3.8"

services:
  proxy:
    networks: [front, traefik]
    deploy:
      labels:
        skep.drain-time: 7s
        traefik.enable: "true"
        traefik.http.routers.site.rule: PathPrefix(`/`)
        traefik.http.services.site.loadbalancer.server.port: 80

networks: {traefik: {external: true}}
