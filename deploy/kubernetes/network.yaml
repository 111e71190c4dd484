# Every connection needs a certificate. Besides, only the cluster's own pods, and those labelled
# lockstep-client, may connect, if the network plugin enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: lockstep
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: lockstep}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: lockstep}
    - from:
        - podSelector:
            matchLabels: {lockstep-client: "true"}
      ports: [{port: 7400}]
