# A headless service gives each coordinator a name: lockstep-0.lockstep and so on.
apiVersion: v1
kind: Service
metadata:
  name: lockstep
  labels: {app.kubernetes.io/name: lockstep}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # they must find each other before they are ready
  selector: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: coordinator}
  ports: [{name: tls, port: 7400}] # service meshes take a port named grpc for plain text
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: lockstep
  labels: {app.kubernetes.io/name: lockstep}
spec:
  serviceName: lockstep
  replicas: 3 # as many as LOCKSTEP_PEERS names
  podManagementPolicy: Parallel
  minReadySeconds: 30 # an upgrade goes on once the others find the last one: names may keep the old address so long
  selector:
    matchLabels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: coordinator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: coordinator}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # its variables begin with LOCKSTEP_, too
      terminationGracePeriodSeconds: 30
      securityContext: # any user id works; the default is the image's
        runAsNonRoot: true
        fsGroup: 65532 # gives that user access to the volumes; delete it where the platform assigns a group, as OpenShift does
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: coordinator}
      containers:
        - name: coordinator
          image: lockstep
          args: [coordinator, --id=$(POD), "--advertise=$(POD).lockstep:7400"]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: LOCKSTEP_LISTEN, value: ":7400"}
            - {name: LOCKSTEP_PEERS, value: "lockstep-0=lockstep-0.lockstep:7400,lockstep-1=lockstep-1.lockstep:7400,lockstep-2=lockstep-2.lockstep:7400"}
            - {name: LOCKSTEP_DATA_DIR, value: /var/lib/lockstep}
            - {name: LOCKSTEP_SENT_DATA, value: "40"} # GiB of uploads, shards, checkpoints and models; change it with the volume's size
            - {name: LOCKSTEP_HTTP_HOSTS, value: "$(POD).lockstep.$(NAMESPACE).svc,$(POD).lockstep.$(NAMESPACE).svc.cluster.local"}
            - {name: LOCKSTEP_AUTHORITY, value: /etc/lockstep/authority}
            - {name: LOCKSTEP_TOKEN, value: /etc/lockstep/workers/token}
            # The coordinator issues these files. Probes and `kubectl exec … /lockstep` use them too.
            - {name: LOCKSTEP_TLS_CA, value: /var/lib/lockstep/identity/ca.pem}
            - {name: LOCKSTEP_TLS_CERT, value: /var/lib/lockstep/identity/cert.pem}
            - {name: LOCKSTEP_TLS_KEY, value: /var/lib/lockstep/identity/cert-key.pem}
          ports: [{name: tls, containerPort: 7400}]
          # The gRPC probes of Kubernetes cannot show a certificate.
          readinessProbe:
            exec: {command: [/lockstep, health, "127.0.0.1:7400"]}
            periodSeconds: 3
            timeoutSeconds: 10
          livenessProbe:
            exec: {command: [/lockstep, health, "127.0.0.1:7400"]}
            initialDelaySeconds: 30
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 250m, memory: 512Mi, ephemeral-storage: "2Gi"} # temporary files; the data cache is on the volume data
            limits: {memory: 2Gi, ephemeral-storage: "81Gi"} # the volume tmp, and the log
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/lockstep}
            - {name: tmp, mountPath: /tmp}
            - {name: authority, mountPath: /etc/lockstep/authority}
            - {name: token, mountPath: /etc/lockstep/workers}
      volumes:
        - {name: tmp, emptyDir: {sizeLimit: "80Gi"}} # temporary files, such as a compressed upload that is being unpacked
        - {name: authority, secret: {secretName: lockstep-authority, defaultMode: 288}} # 0440
        - {name: token, secret: {secretName: lockstep-token, defaultMode: 288}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 50Gi}} # LOCKSTEP_SENT_DATA, the data cache, the Raft log and the runs
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lockstep
spec:
  maxUnavailable: 1 # two of three are a quorum
  selector:
    matchLabels: {app.kubernetes.io/name: lockstep, app.kubernetes.io/component: coordinator}
