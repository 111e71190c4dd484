# Settings of Prometheus for the cluster of `lockstep up --workers 2`. Start it in this directory:
#
#	prometheus --config.file=prometheus.yml
#
# A cluster without TLS serves only its own user and root. If Prometheus runs as another user, admit
# that user's group: `lockstep up --workers 2 --private-group prometheus`.
#
# For a cluster on several machines, replace the targets. With certificates, remove the comments
# below, and create a certificate with `lockstep certs --role view prometheus`.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: lockstep-coordinators
    static_configs:
      - targets: [127.0.0.1:7400]
    # scheme: https
    # tls_config: {ca_file: ca.pem, cert_file: prometheus.pem, key_file: prometheus-key.pem}
  - job_name: lockstep-workers
    static_configs:
      - targets: [127.0.0.1:7550, 127.0.0.1:7551]
    # scheme: https
    # tls_config: {ca_file: ca.pem, cert_file: prometheus.pem, key_file: prometheus-key.pem}
