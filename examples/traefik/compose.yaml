# Traefik, a reverse proxy that serves several sites on port 80 and tells them apart by their host names.
# Point each site's DNS name at the managers, and run in this folder:
#
#   SITE_HOST=www.example.com skep stack deploy
#
# To add a site from another stack, connect its service to the external network "traefik", and give it labels like
# those of "hello" below. Traefik finds it within 15 seconds.
name: traefik

services:
  proxy:
    image: traefik:v3.7
    environment:
      TRAEFIK_ENTRYPOINTS_WEB_ADDRESS: ":80"
      TRAEFIK_PROVIDERS_SWARM_NETWORK: traefik
      TRAEFIK_PROVIDERS_SWARM_EXPOSEDBYDEFAULT: "false"  # serve only the services that have the label traefik.enable
    # In host mode, a manager passes connections to its own Traefik, and not to one on another node.
    ports:
      - {target: 80, published: "${HTTP_PORT:-80}", mode: host}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro  # skep mounts its own API here
    deploy:
      # One Traefik runs on each manager, because only a manager's API lists the services.
      mode: global
      placement:
        constraints: [node.role == manager]
      labels:
        skep.api: read  # hides the containers' environments too, which Traefik doesn't need

  # A first site. Replace it with your own.
  hello:
    image: httpd
    deploy:
      replicas: 2
      update_config: {order: start-first}  # an old task stops only after its replacement has started
      labels:
        traefik.enable: "true"
        # Each site needs a name of its own in place of "hello".
        traefik.http.routers.hello.rule: Host(`${SITE_HOST:-www.example.com}`)
        traefik.http.services.hello.loadbalancer.server.port: "80"

networks:
  default: {name: traefik}
