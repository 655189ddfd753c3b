# A configuration of Prometheus for three nodes that have `http-port 6390`.
# conf/guide/prometheus.md explains it.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts and the dashboard expect one job for each cluster, whose name begins with "quoin".
  - job_name: quoin
    static_configs:
      - targets: ["10.0.0.1:6390", "10.0.0.2:6390", "10.0.0.3:6390"]
    # Targets with host names need a login or the directive http-hosts.
    # If the server requires a login, add this line to the configuration of each node:
    #   user prometheus on >PASSWORD +info
    # Do not use ACL SETUSER: a node without a majority refuses such a user.
    # basic_auth:
    #   username: prometheus
    #   password_file: /etc/prometheus/quoin.password
