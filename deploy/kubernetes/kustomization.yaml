# Three coordinators and two to ten workers, with mutual TLS. They need the Secrets lockstep-authority
# and lockstep-token: see "On Kubernetes" in docs/clusters/standing-cluster.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [coordinators.yaml, workers.yaml, network.yaml]
images:
  - name: lockstep # from `make image`; name the registry that your cluster pulls from
    newName: registry.example.com/lockstep
    newTag: v1 # another one for each build, so that pods which restart do not mix builds
