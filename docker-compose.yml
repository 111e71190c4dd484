# Three coordinators and their workers on this machine; see docs/clusters/standing-cluster.md.
#
#   docker compose up -d --scale worker=5 worker    five workers; repeat it with another number at any time
#   docker compose up -d                            the workers w1, w2 and w3
#   make up                                         the same, with an image that the Go of this machine builds
#
# then, from this machine:
#
#   export LOCKSTEP_COORDINATORS=127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402
#   lockstep submit examples/digits/job.yaml --set workers.prefer=3 --watch
#
# The directory examples is /data inside; LOCKSTEP_DATA replaces it. The
# containers talk without TLS on a network of their own, and only this machine
# reaches the published ports.

x-node: &node
  image: lockstep:local
  depends_on: [c1] # which builds the image for all; `up --no-deps c2` leaves it stopped
  restart: unless-stopped # also after a reboot, if Docker starts with the machine
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "5"}
  networks: [cluster]

x-health: &health
  interval: 30s # each check starts a process in the container, which costs the engine about 0.1 CPU seconds
  timeout: 10s
  retries: 2
  start_period: 30s # in which newer engines check more often

x-coordinator: &coordinator
  <<: *node
  stop_grace_period: 30s
  environment:
    LOCKSTEP_LISTEN: ":7400"
    LOCKSTEP_PEERS: c1=c1:7400,c2=c2:7400,c3=c3:7400
    LOCKSTEP_DATA_DIR: /var/lib/lockstep
    LOCKSTEP_DATA_CACHE: /var/cache/lockstep
    LOCKSTEP_INSECURE: "true"
  healthcheck:
    <<: *health
    test: ["CMD", "/lockstep", "health", "127.0.0.1:7400"]

x-worker: &worker
  <<: *node
  stop_grace_period: 120s # a worker hands over its state; one of many GB may need longer
  depends_on: [c1, c2, c3] # so they start with any worker, and stop after it
  environment:
    LOCKSTEP_LISTEN: ":7500"
    LOCKSTEP_COORDINATORS: c1:7400,c2:7400,c3:7400
    LOCKSTEP_DATA_DIR: /var/lib/lockstep
    LOCKSTEP_DATA_CACHE: /var/cache/lockstep
    LOCKSTEP_INSECURE: "true"
  healthcheck:
    <<: *health
    test: ["CMD", "/lockstep", "health", "127.0.0.1:7500"]

services:
  c1:
    <<: *coordinator
    build:
      context: .
      dockerfile: ${LOCKSTEP_DOCKERFILE:-deploy/Dockerfile}
    depends_on: []
    command: [coordinator, --id=c1, "--advertise=c1:7400"]
    ports: ["127.0.0.1:7400:7400"]
    volumes: ["c1:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]
  c2:
    <<: *coordinator
    command: [coordinator, --id=c2, "--advertise=c2:7400"]
    ports: ["127.0.0.1:7401:7400"]
    volumes: ["c2:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]
  c3:
    <<: *coordinator
    command: [coordinator, --id=c3, "--advertise=c3:7400"]
    ports: ["127.0.0.1:7402:7400"]
    volumes: ["c3:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]
  worker:
    <<: *worker
    scale: 0
    command: [worker]
    environment: # no LOCKSTEP_DATA_DIR, so each copy takes a numbered directory of its own in the volume
      LOCKSTEP_HOME: /var/lib/lockstep
      LOCKSTEP_LISTEN: ":7500"
      LOCKSTEP_COORDINATORS: c1:7400,c2:7400,c3:7400
      LOCKSTEP_DATA_CACHE: /var/cache/lockstep
      LOCKSTEP_INSECURE: "true"
    volumes: ["workers:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]
  w1:
    <<: *worker
    command: [worker, --id=w1, "--advertise=w1:7500"]
    volumes: ["w1:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]
  w2:
    <<: *worker
    command: [worker, --id=w2, "--advertise=w2:7500"]
    volumes: ["w2:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]
  w3:
    <<: *worker
    command: [worker, --id=w3, "--advertise=w3:7500"]
    volumes: ["w3:/var/lib/lockstep", "images:/var/cache/lockstep", "${LOCKSTEP_DATA:-./examples}:/data:ro"]

networks:
  cluster:

volumes:
  images: # prepared datasets, shared by all nodes
  c1:
  c2:
  c3:
  workers:
  w1:
  w2:
  w3:
