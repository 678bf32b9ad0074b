# For "promtool test rules".
rule_files: [../../../../dist/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'zebu_backup_uploaded_timestamp_seconds{job="good"}', values: 0+60x30}
      - {series: 'zebu_backup_uploaded_timestamp_seconds{job="stuck"}', values: 60+0x30}
      - {series: 'zebu_backup_uploaded_timestamp_seconds{job="gone"}', values: 0+60x5}
      - {series: 'up{job="zebu-backup"}', values: 0+0x30}
      - {series: 'up{job="other"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="ZebuBackupOld", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{job="stuck"}', value: 1}
          - {labels: '{job="gone"}', value: 1}
          - {labels: '{job="zebu-backup"}', value: 1}
