# Settings of the service lockstep-coordinator. Every flag that `lockstep coordinator --help`
# lists may stand here, without its dashes. After a change: systemctl restart lockstep-coordinator
data-dir: /var/lib/lockstep/coordinator

# As it is, the coordinator serves only root and the members of the group lockstep on this machine.
# To admit a user, run: usermod -aG lockstep USER
#
# For a cluster of several machines, create an authority and a token as
# /usr/share/doc/lockstep/docs/reference/clusters.md shows, and set:
#
# listen: 10.0.0.1:7400
# authority: /etc/lockstep/authority
# token: /etc/lockstep/token

# For three coordinators, copy the authority and the token to each, and also set:
#
# id: c1
# peers: {c1: "10.0.0.1:7400", c2: "10.0.0.2:7400", c3: "10.0.0.3:7400"}
