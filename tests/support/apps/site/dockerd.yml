# What stack.yml needs under Debian's dockerd: that has no start interval, and no virtual IPs on a kernel without IPVS.
version: "3.8"

x-direct: &direct
  healthcheck: {interval: 5s}
  deploy: {endpoint_mode: dnsrr}

services: {app: *direct, db: *direct, cache: *direct}
