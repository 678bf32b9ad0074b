# For "promtool test rules". Every alert must fire for the job bad, and none for another job.
rule_files: [../../../../dist/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'zebu_build_info{job="good"}', values: 1+0x30}
      - {series: 'up{job="good"}', values: 1+0x30}
      - {series: 'zebu_serving{job="good"}', values: 1+0x30}
      - {series: 'quorum_size{job="good"}', values: 3+0x30}
      - {series: 'synced_followers{job="good"}', values: 2+0x30}
      - {series: 'looking_count{job="good"}', values: 1+0x30}
      - {series: 'zebu_problems{job="good"}', values: 0+0x30}
      - {series: 'zebu_etcd_keys_differ{job="good"}', values: 0+0x30}
      - {series: 'zebu_uninherited_znode_count{job="good"}', values: 0+0x30}
      - {series: 'digest_mismatches_count{job="good"}', values: 0+0x30}
      - {series: 'fsynctime_count{job="good"}', values: 0+10x30}
      - {series: 'fsynctime_sum{job="good"}', values: 0+20x30}
      - {series: 'outstanding_requests{job="good"}', values: 3+0x30}
      - {series: 'max_file_descriptor_count{job="good"}', values: 1000+0x30}
      - {series: 'open_file_descriptor_count{job="good"}', values: 100+0x30}
      - {series: 'tls_certificate_expiry_seconds{job="good"}', values: 5184000+0x30}
      - {series: 'tls_certificate_lifetime_seconds{job="good"}', values: 7776000+0x30}
      - {series: 'etcd_server_quota_backend_bytes{job="good"}', values: 0+0x30}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="good"}', values: 90+0x30}
      - {series: 'zebu_build_info{job="bad"}', values: 1+0x30}
      - {series: 'up{job="bad"}', values: 0+0x30}
      - {series: 'zebu_serving{job="bad"}', values: 0+0x30}
      - {series: 'quorum_size{job="bad"}', values: 3+0x30}
      - {series: 'synced_followers{job="bad"}', values: 1+0x30}
      - {series: 'looking_count{job="bad"}', values: 1+1x30}
      - {series: 'zebu_problems{job="bad"}', values: 1+0x30}
      - {series: 'zebu_etcd_keys_differ{job="bad"}', values: 1+0x30}
      - {series: 'zebu_uninherited_znode_count{job="bad"}', values: 0+1x30}
      - {series: 'digest_mismatches_count{job="bad"}', values: 1+0x30}
      - {series: 'fsynctime_count{job="bad"}', values: 0+10x30}
      - {series: 'fsynctime_sum{job="bad"}', values: 0+900x30}
      - {series: 'outstanding_requests{job="bad"}', values: 900+0x30}
      - {series: 'max_file_descriptor_count{job="bad"}', values: 1000+0x30}
      - {series: 'open_file_descriptor_count{job="bad"}', values: 800+0x30}
      - {series: 'tls_certificate_expiry_seconds{job="bad"}', values: 259200+0x30}
      - {series: 'tls_certificate_lifetime_seconds{job="bad"}', values: 7776000+0x30}
      - {series: 'etcd_server_quota_backend_bytes{job="bad"}', values: 100+0x30}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="bad"}', values: 90+0x30}
      - {series: 'up{job="other"}', values: 0+0x30}
      - {series: 'outstanding_requests{job="other"}', values: 900+0x30}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{job="bad"}', value: 14}
