# Trains once on three pods. They share the ReadWriteMany claim "training", which has the data, the state and the model.
apiVersion: batch/v1
kind: Job
metadata: {name: train}
spec:
  completionMode: Indexed
  completions: 3 # the number of pods; parallelism and --ranks must be the same
  parallelism: 3
  successPolicy: {rules: [{succeededIndexes: "0"}]} # when the command has succeeded, end pods that are still waiting
  podFailurePolicy:
    rules: # replace a pod that was evicted or that a signal has stopped, but do not repeat a command that has failed
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget}]}
      - {action: FailJob, onExitCodes: {operator: NotIn, values: [130, 137, 143]}}
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 3600 # a pod exits as soon as its checkpoint is saved, which takes long for a model of many GB
      securityContext: {fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch} # lets the image's user write to the volume
      volumes: [{name: work, persistentVolumeClaim: {claimName: training}}]
      containers:
        - name: lockstep
          image: registry.example.com/lockstep:v1 # from `make image`, or one of your own with Python
          command: [/lockstep, run, --ranks=3, --, /lockstep, train, data.csv, --target=label, --machines=all]
          env: # tells the pods of this Job from those of others, also with hostNetwork
            - {name: LOCKSTEP_KUBERNETES_JOB, valueFrom: {fieldRef: {fieldPath: "metadata.labels['job-name']"}}}
          workingDir: /work
          volumeMounts: [{name: work, mountPath: /work}]
          resources: {requests: {cpu: 500m, memory: 1Gi}} # raise these to most of a node, so that each pod gets its own
