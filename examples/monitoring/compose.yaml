# Prometheus and Grafana, with a dashboard and alerts for a skep cluster.
#
# Before `skep stack deploy`, open the metrics port with its token, and create the secret "grafana_password".
# docs/guides/monitor.md shows both steps. Grafana is then on port 3000 of every node, with the user "admin".
#
# After you edit a file in this folder, deploy again: skep restarts the service that uses it.
name: monitoring

services:
  # One Prometheus runs on each manager, so that the loss of any node is seen. It has no login, so it publishes no port.
  prometheus:
    image: prom/prometheus:v3.5.0
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.size=2GB
    configs:
      - {source: prometheus, target: /etc/prometheus/prometheus.yml}
      - {source: alerts, target: /etc/prometheus/alerts.yml}
    secrets: [skep-metrics-token]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock  # skep mounts its own API here, and Prometheus asks it for the nodes
      - prometheus:/prometheus
    deploy:
      mode: global
      labels: {skep.api: read}  # Prometheus can change nothing through that API
      placement:
        constraints: [node.role == manager]

  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana_password
    secrets: [grafana_password]
    configs:
      - {source: datasource, target: /etc/grafana/provisioning/datasources/skep.yml}
      - {source: dashboards, target: /etc/grafana/provisioning/dashboards/skep.yml}
      - {source: dashboard, target: /etc/grafana/dashboards/skep.json}
    volumes:
      - grafana:/var/lib/grafana
    ports: ["3000:3000"]
    # WARNING: this port has no TLS, and is open to everyone whom a node's firewall admits.
    # To limit it, uncomment these lines, and put your own addresses in them.
    # deploy:
    #   labels: {skep.publish.allow: 192.168.1.0/24}  # only these clients may connect

configs:
  prometheus: {file: prometheus.yml}
  alerts: {file: alerts.yml}
  datasource: {file: grafana-datasource.yml}
  dashboards: {file: grafana-dashboards.yml}
  dashboard: {file: dashboard.json}

secrets:
  grafana_password: {external: true}
  skep-metrics-token: {external: true}

volumes:
  prometheus:
  grafana:
