# Each rule of merging.
services:
  web:
    command: [other]
    environment: [WORD=no]
    ports: [80, 90]
    volumes: [./other:/a]
    dns: !override [10.0.0.2]
    cap_add: !reset []
    logging: {driver: local}
