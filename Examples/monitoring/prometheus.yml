# Run Prometheus on the coordinator's machine: by default, metrics are served only to local clients.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: comd
    static_configs:
      - targets: ["localhost:7780"] # coordinator.dashboard in cluster.yaml

# To send alerts to an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["localhost:9093"]
