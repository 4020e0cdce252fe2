# Finds the nodes through a manager's API, and scrapes both paths of each. `instance` is the node's host name.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: skep
    authorization: &token {credentials_file: /run/secrets/skep-metrics-token}
    dockerswarm_sd_configs: &nodes
      - host: unix:///var/run/docker.sock
        role: nodes
        port: 9323
        refresh_interval: 30s
    relabel_configs: &names
      - {source_labels: [__meta_dockerswarm_node_hostname], target_label: instance}

  - job_name: cadvisor
    metrics_path: /metrics/cadvisor
    authorization: *token
    dockerswarm_sd_configs: *nodes
    relabel_configs: *names
