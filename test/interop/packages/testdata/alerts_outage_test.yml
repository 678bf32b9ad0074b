# For "promtool test rules": alerts over several days.
rule_files: [../../../../dist/monitoring/alerts.yml]
evaluation_interval: 1h
tests:
  - name: all servers are down for three days, and then return
    interval: 1h
    input_series:
      - {series: 'up{job="z",instance="a"}', values: 1 1 0+0x72 1+0x5}
      - {series: 'up{job="z",instance="b"}', values: 1 1 0+0x72 1+0x5}
      - {series: 'zebu_build_info{job="z",instance="a"}', values: 1 1 stale _x72 1+0x5}
      - {series: 'zebu_serving{job="z",instance="a"}', values: 1 1 stale _x72 1+0x5}
      - {series: 'up{job="other",instance="a"}', values: 0+0x80}
      - {series: 'up{job="removed",instance="a"}', values: 1 1 stale}
      - {series: 'zebu_build_info{job="removed",instance="a"}', values: 1 1 stale}
    promql_expr_test:
      - expr: &firing count by (job, alertname) (ALERTS{alertstate="firing"})
        eval_time: 4h
        exp_samples: &outage
          - {labels: '{job="z",alertname="ZebuDown"}', value: 2}
          - {labels: '{job="z",alertname="ZebuNoQuorum"}', value: 1}
      - {expr: *firing, eval_time: 72h, exp_samples: *outage}
      - {expr: *firing, eval_time: 77h, exp_samples: []}
  - name: certificates that live for a day
    interval: 1h
    input_series:
      - {series: 'zebu_build_info{job="renewed"}', values: 1+0x30}
      - {series: 'tls_certificate_lifetime_seconds{job="renewed"}', values: 86400+0x30}
      - {series: 'tls_certificate_expiry_seconds{job="renewed"}', values: 86400-3600x16 86400-3600x13}
      - {series: 'zebu_build_info{job="overdue"}', values: 1+0x30}
      - {series: 'tls_certificate_lifetime_seconds{job="overdue"}', values: 86400+0x30}
      - {series: 'tls_certificate_expiry_seconds{job="overdue"}', values: 86400-3600x30}
      - {series: 'zebu_build_info{job="no lifetime"}', values: 1+0x30}
      - {series: 'tls_certificate_expiry_seconds{job="no lifetime"}', values: 86400-3600x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 16h, exp_samples: []}
      - expr: *firing
        eval_time: 22h
        exp_samples: &overdue
          - {labels: '{job="overdue",alertname="ZebuCertificateExpires"}', value: 1}
          - {labels: '{job="no lifetime",alertname="ZebuCertificateExpires"}', value: 1}
      - {expr: *firing, eval_time: 30h, exp_samples: *overdue}
