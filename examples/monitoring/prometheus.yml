# What Prometheus needs to know. One job a cluster: several alerts compare the nodes of a job.
rule_files:
  - alerts.yml

scrape_configs:
  - job_name: hessonite
    scrape_interval: 15s
    static_configs:
      - targets: ["n1.example:8001", "n2.example:8001", "n3.example:8001"]
