global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: writ
    static_configs:
      - targets: ["writer-1:7402", "writer-2:7402", "writer-3:7402", "replica:7402"]
