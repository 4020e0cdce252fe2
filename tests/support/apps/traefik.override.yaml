# What test_apps.py adds to examples/traefik. The program is too large to push and pull, so it comes by a bind.
services:
  proxy:
    volumes: ["${PROGRAM}:/traefik:ro"]
    environment:
      TRAEFIK_ENTRYPOINTS_WEB_TRANSPORT_LIFECYCLE_GRACETIMEOUT: 1s
      # It notices a change after about one second instead of 15, so that the site can drain for 7 s instead of 20.
      TRAEFIK_PROVIDERS_SWARM_REFRESHSECONDS: 1
      TRAEFIK_PROVIDERS_PROVIDERSTHROTTLEDURATION: 100ms
      TRAEFIK_GLOBAL_CHECKNEWVERSION: "false"
