# Alert rules for Prometheus. Each ensemble must be a job of its own. ZooKeeper's metrics have no
# prefix, so the rules use zebu_build_info to ignore other programs with the same names.
groups:
  - name: zebu
    rules:
      # The jobs that are ensembles of zebu. While a server of a job is down, the rule renews its
      # own result, so the alerts last as long as the outage.
      - record: job:zebu:present
        expr: >-
          group by (job) (last_over_time(zebu_build_info[1d]) and on (job) up)
          or group by (job) (last_over_time(job:zebu:present[1d]) and on (job) up == 0)
      - alert: ZebuDown
        expr: up == 0 and on (job) job:zebu:present
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: Check the process, the host and the network.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebudown
      - alert: ZebuNoQuorum
        expr: >-
          max by (job) (zebu_serving) == 0
          or job:zebu:present and on (job) max by (job) (up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no server in {{ $labels.job }} accepts writes"
          description: Start the stopped servers. zebu status shows why there is no quorum.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebunoquorum
      - alert: ZebuNotServing
        expr: zebu_serving == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not part of a quorum"
          description: Check its log, and verify that it can reach the other servers.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebunotserving
      - alert: ZebuFollowerMissing
        expr: synced_followers < quorum_size - 1 and on (job, instance) zebu_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a follower of {{ $labels.instance }} is not in sync"
          description: Find it with zebu status. Do not stop any other server until it is back.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebufollowermissing
      - alert: ZebuFrequentElections
        expr: increase(looking_count[30m]) > 5 and on (job, instance) zebu_build_info
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has frequent leader elections"
          description: Look for a slow disk or network with zebu doctor.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebufrequentelections
      - alert: ZebuProblem
        expr: zebu_problems > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a problem"
          description: zebu status prints the problem and the recommended action.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuproblem
      - alert: ZebuEtcdKeysDiffer
        expr: zebu_etcd_keys_differ > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not serving etcd keys: members have diverged"
          description: zebu status prints the recovery steps.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuetcdkeysdiffer
      - alert: ZebuDigestMismatch
        expr: digest_mismatches_count > 0 and on (job, instance) zebu_build_info
        labels: {severity: critical}
        annotations:
          summary: "the data of {{ $labels.instance }} differs from the leader's"
          description: Run zebu status and zebu doctor.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebudigestmismatch
      - alert: ZebuOpenZnodes
        expr: increase(zebu_uninherited_znode_count[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} saw an older leader create open znodes below inherit"
          description: Upgrade all voters. zebu doctor lists the znodes.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuopenznodes
      - alert: ZebuSlowDisk
        expr: >-
          rate(fsynctime_sum[5m]) / rate(fsynctime_count[5m]) > 50
          and on (job, instance) zebu_build_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "average fsync time on {{ $labels.instance }} exceeds 50 ms"
          description: Put dataLogDir on a fast, dedicated disk.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuslowdisk
      - alert: ZebuOverloaded
        expr: outstanding_requests > 500 and on (job, instance) zebu_build_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "requests are queueing on {{ $labels.instance }}"
          description: The dashboard's write stages show whether the CPU, disk or network is slow.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuoverloaded
      - alert: ZebuOpenFiles
        expr: >-
          open_file_descriptor_count / max_file_descriptor_count > 0.75
          and on (job, instance) zebu_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors"
          description: Raise the open file limit, or find the client that leaks connections.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuopenfiles
      # A short-lived certificate is overdue only in the last sixth of its lifetime. For a server
      # that does not report lifetimes, the longest remaining time that was seen stands in.
      - alert: ZebuCertificateExpires
        expr: >-
          min by (job, instance) (
            tls_certificate_expiry_seconds < 14 * 86400
            and tls_certificate_expiry_seconds <= (
              tls_certificate_lifetime_seconds
              or clamp_min(max_over_time(tls_certificate_expiry_seconds[90d]), 0)
            ) / 6
          ) and on (job, instance) zebu_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a certificate of {{ $labels.instance }} expires soon"
          description: Replace the certificate file. No restart is required.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebucertificateexpires
      - alert: ZebuEtcdQuota
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
          and on (job, instance) zebu_build_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the etcd keys of {{ $labels.instance }} are near their quota"
          description: Compact the history, delete keys, or raise etcd.quotaBytes.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebuetcdquota
  # For "zebu backup --metrics". Each must be a job of its own, with zebu-backup in its name.
  - name: zebu-backup
    rules:
      - alert: ZebuBackupOld
        expr: >-
          time() - max by (job) (max_over_time(zebu_backup_uploaded_timestamp_seconds[1d])) > 300
          or max by (job) (up{job=~".*zebu-backup.*"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the newest upload of {{ $labels.job }} is too old"
          description: Check that zebu backup is running, and read its warnings.
          runbook_url: file:///usr/share/doc/zebu/docs/troubleshooting.md#zebubackupold
