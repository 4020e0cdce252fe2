# PostgreSQL on a Ceph volume. If its node fails, skep tells Ceph to refuse that node's writes (this is called fencing),
# and then starts the database on another node, with its data.
#
# The nodes need the volume driver "rbd": see docs/reference/cluster-volumes.md#ceph. To deploy the stack, run in this folder:
#
#   head -c 24 /dev/urandom | base64 | skep secret create postgres_password -
#   skep stack deploy
#
# A service of another stack joins the external network "postgres", and connects to the host "postgres_db".
name: postgres

services:
  db:
    image: postgres:17
    pull_policy: missing
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
    secrets: [postgres_password]
    volumes:
      - data:/var/lib/postgresql/data
    shm_size: 256m  # parallel queries can need more than the default of 64 MB
    # After a failover, PostgreSQL replays its log before it accepts connections. The start period must cover that.
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      start_period: 10m
      start_interval: 2s
    stop_grace_period: 1m  # time for a clean shutdown; the default is 10 seconds
    deploy:
      replicas: 1  # never more: two servers on the same files corrupt them
      labels:
        # How long skep waits for a silent node. With less, a brief fault of the network restarts the database.
        skep.node-loss-grace: ${NODE_LOSS_GRACE:-30s}

volumes:
  data:
    driver: rbd
    driver_opts:
      size: ${VOLUME_SIZE:-10G}  # to enlarge it later: skep volume update --required-bytes 20G postgres_data

networks:
  default: {name: postgres}

secrets:
  postgres_password: {external: true}
