# Cases for deploy/alerts.yml, as `promtool test rules` reads them.
rule_files: [../../../deploy/alerts.yml]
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
              description: It counts for no majority. `lockstep nodes` and its own log say why, such as a full disk.
      - eval_time: 4m
        alertname: LockstepCoordinatorBehind
        exp_alerts: []
