# Workers get their certificates with the token, and join the running jobs by themselves. Their disks are
# disposable: the coordinators keep checkpoints and models.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: lockstep-worker
  labels: {app.kubernetes.io/name: lockstep}
spec:
  minReadySeconds: 5
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1, maxSurge: 1}}
  selector:
    matchLabels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: worker}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # its variables begin with LOCKSTEP_, too
      terminationGracePeriodSeconds: 120 # a worker hands over its state; one of many GB may need longer
      securityContext: # any user id works; the default is the image's
        runAsNonRoot: true
        fsGroup: 65532 # gives that user access to the volumes; delete it where the platform assigns a group, as OpenShift does
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: lockstep
          args: [worker, --id=$(POD), "--advertise=[$(POD_IP)]:7500"] # the brackets suit IPv4 and IPv6
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: LOCKSTEP_LISTEN, value: ":7500"}
            - {name: LOCKSTEP_COORDINATORS, value: "lockstep-0.lockstep:7400,lockstep-1.lockstep:7400,lockstep-2.lockstep:7400"}
            - {name: LOCKSTEP_DATA_DIR, value: /var/lib/lockstep}
            # GiB, chosen for nodes with 17 GiB of disk. Raise them together with the request for ephemeral-storage.
            # The volume may grow beyond them, for the checkpoints and the model of a running job.
            - {name: LOCKSTEP_CACHE_SIZE, value: "8"} # of all caches together
            - {name: LOCKSTEP_SENT_DATA, value: "5"} # of that for weights and tokenizers; a larger pretrained model is refused
            - {name: LOCKSTEP_SHARD_CACHE, value: "3"} # and for shards
            - {name: LOCKSTEP_TOKEN, value: /etc/lockstep/workers/token}
          ports: [{name: tls, containerPort: 7500}]
          # The gRPC probes of Kubernetes cannot show a certificate.
          readinessProbe:
            exec:
              command:
                - /lockstep
                - health
                - 127.0.0.1:7500
                - --service=session # an update pauses while there is no leader
                - --tls-ca=/var/lib/lockstep/identity/ca.pem
                - --tls-cert=/var/lib/lockstep/identity/cert.pem
                - --tls-key=/var/lib/lockstep/identity/cert-key.pem
            periodSeconds: 3
            timeoutSeconds: 10
          livenessProbe:
            exec:
              command:
                - /lockstep
                - health
                - 127.0.0.1:7500
                - --tls-ca=/var/lib/lockstep/identity/ca.pem
                - --tls-cert=/var/lib/lockstep/identity/cert.pem
                - --tls-key=/var/lib/lockstep/identity/cert-key.pem
            initialDelaySeconds: 60 # it serves only once it has joined
            timeoutSeconds: 10
            failureThreshold: 6
          resources: # a worker has a thread for each CPU of its limit
            requests: {cpu: "4", memory: 4Gi, ephemeral-storage: "10Gi"} # the caches, and room for a running job
            limits: {cpu: "4", memory: 4Gi, ephemeral-storage: "105Gi"} # both volumes, and the log
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/lockstep}
            - {name: tmp, mountPath: /tmp}
            - {name: token, mountPath: /etc/lockstep/workers}
      volumes:
        - {name: data, emptyDir: {sizeLimit: 100Gi}}
        - {name: tmp, emptyDir: {sizeLimit: 4Gi}}
        - {name: token, secret: {secretName: lockstep-token, defaultMode: 288}} # 0440
---
# Workers are busy while they train, and idle otherwise.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: lockstep-worker
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: lockstep-worker}
  minReplicas: 2
  maxReplicas: 10
  metrics:
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 600}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lockstep-worker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: worker}
