# Cases for deploy/alerts.yml, as `promtool test rules` reads them.
rule_files: [../../../../deploy/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 15s
    input_series:
      - {series: 'lockstep_raft_applied_index{instance="c1"}', values: '100+10x200'}
      - {series: 'lockstep_raft_applied_index{instance="c2"}', values: '97+10x200'}
      - {series: 'lockstep_raft_applied_index{instance="c3"}', values: '100+10x20 300x180'}
      - {series: 'lockstep_raft_applied_index{instance="d1", job="another cluster"}', values: '10+1x200'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LockstepCoordinatorBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: c3}
            exp_annotations:
              summary: Coordinator c3 does not follow the others
              description: It does not count towards the quorum. `lockstep nodes` and its own log say why, such as a full disk.
      - eval_time: 4m
        alertname: LockstepCoordinatorBehind
        exp_alerts: []
  - interval: 1m
    input_series:
      - {series: 'lockstep_sent_data_bytes{instance="c1"}', values: '95x20'}
      - {series: 'lockstep_blob_store_available_bytes{instance="c1"}', values: '5x20'}
      - {series: 'lockstep_sent_data_bytes{instance="c2"}', values: '95x20'}
      - {series: 'lockstep_blob_store_available_bytes{instance="c2"}', values: '60x20'} # uploads can be evicted
    alert_rule_test:
      - eval_time: 10m
        alertname: LockstepBlobStoreFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: c1}
            exp_annotations:
              summary: The blob store of c1 is almost full
              description: New jobs are refused once there is no room for their models. Delete old jobs, free disk space, or raise --sent-data.
