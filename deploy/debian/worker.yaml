# Settings of the service lockstep-worker. Every flag that `lockstep worker --help` lists may
# stand here, without its dashes. After a change: systemctl restart lockstep-worker
data-dir: /var/lib/lockstep/worker

# As it is, the worker looks for a coordinator on this machine, without TLS. To join a cluster, put
# a token for workers into a file that the user lockstep can read, and set:
#
# coordinators: ["10.0.0.1:7400"]
# token: /etc/lockstep/token
