# The alerts tell the clusters apart by the label member_of.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [../prometheus/alerts.yml]

scrape_configs:
  - job_name: ayder
    authorization: &token {credentials: change-me}
    static_configs: &nodes
      - {labels: {member_of: main}, targets: ["127.0.0.1:7001", "127.0.0.2:7001", "127.0.0.3:7001"]}
      - {labels: {member_of: a}, targets: ["127.0.0.1:8001", "127.0.0.2:8001", "127.0.0.3:8001"]}
      - {labels: {member_of: b}, targets: ["127.0.0.1:9001", "127.0.0.2:9001", "127.0.0.3:9001"]}

  - job_name: ayder-ha
    metrics_path: /metrics_ha
    authorization: *token
    static_configs: *nodes
