# Alerts on the metrics that the masters serve, or that write-metrics.sh writes. Each master serves its own
# view, so a rule about the whole cluster joins them by the label cluster.
groups:
- name: ha-install
  rules:
  - alert: HaInstallStatusIsStale
    expr: time() - ha_install_status_timestamp_seconds > 600
    labels: {severity: warning}
    annotations: {summary: "The status of {{ $labels.cluster }} is old. Check the job that writes it."}
  - alert: HaInstallStatusIsMissing
    expr: absent(ha_install_status_timestamp_seconds)
    for: 10m
    labels: {severity: warning}
    annotations: {summary: "No status is scraped. Check the job that writes it."}
  - alert: HaInstallAllMastersDown
    expr: max by (cluster) (ha_install_host_up{role="control-plane"}) == 0 or max by (job) (up{job=~"ha-install-.+"}) == 0
    for: 2m
    labels: {severity: critical}
    annotations: {summary: "No master of {{ $labels.cluster }}{{ $labels.job }} answers. Run ha-install status."}
  - alert: HaInstallQuorumLost
    expr: max by (cluster, state) (ha_install_state{state=~"NO QUORUM|SPLIT"}) == 1
    for: 1m
    labels: {severity: critical}
    annotations: {summary: "{{ $labels.cluster }}: {{ $labels.state }}. Run ha-install recover --plan."}
  - alert: HaInstallNoSpareVoter
    expr: max by (cluster) (ha_install_etcd_can_lose == 0 and ha_install_etcd_voters > 1)
    for: 10m
    labels: {severity: critical}
    annotations: {summary: "{{ $labels.cluster }} cannot lose another master. Run ha-install status."}
  - alert: HaInstallDegraded
    expr: max by (cluster, state) (ha_install_state{state=~"DEGRADED|UNKNOWN"}) == 1
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.cluster }}: {{ $labels.state }}. Run ha-install status."}
  - alert: HaInstallEtcdAlarm
    expr: max by (cluster) (ha_install_etcd_alarms) > 0
    labels: {severity: critical}
    annotations: {summary: "etcd of {{ $labels.cluster }} has raised an alarm. Run ha-install etcd alarms list."}
  - alert: HaInstallEtcdNearlyFull
    expr: max by (cluster, host, id) (ha_install_etcd_database_bytes / ha_install_etcd_quota_bytes) > 0.8
    for: 10m
    labels: {severity: warning}
    annotations: {summary: "etcd on {{ $labels.host }} is nearly full. Run ha-install etcd defragment."}
  - alert: HaInstallVIPHolders
    expr: ha_install_vip_holders != 1
    for: 2m
    labels: {severity: critical}
    annotations: {summary: "{{ $value }} hosts hold the VIP of {{ $labels.cluster }}. Run ha-install status."}
  - alert: HaInstallCertificateExpires
    expr: min by (cluster, host) (ha_install_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
    labels: {severity: warning}
    annotations: {summary: "A certificate on {{ $labels.host }} expires within 30 days. Run ha-install certs check."}
  - alert: HaInstallRenewalFails
    expr: ha_install_certificate_renewal_ok == 0
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.host }} does not renew its certificates. Run ha-install status."}
  - alert: HaInstallBackupOverdue
    expr: time() - max by (cluster) (ha_install_backup_timestamp_seconds) > 2 * max by (cluster) (ha_install_backup_interval_seconds)
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.cluster }} has missed a scheduled backup. Run ha-install status."}
  - alert: HaInstallBackupFails
    # A master tries again and again, so the gauge may be 0 for a moment.
    expr: max_over_time(ha_install_backup_failed[10m]) == 1
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.host }} cannot take or copy a backup of {{ $labels.cluster }}. Run ha-install status."}
  - alert: HaInstallLogLags
    expr: min by (cluster, place) (ha_install_status_timestamp_seconds - ignoring (place) group_right () ha_install_log_timestamp_seconds) > 180
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "The newest changes of {{ $labels.cluster }} are not safe at {{ $labels.place }}. Run ha-install status."}
  - alert: HaInstallBackupsAreOff
    expr: max by (cluster) (ha_install_status_timestamp_seconds) unless on (cluster) ha_install_backup_interval_seconds
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "No reachable master of {{ $labels.cluster }} has a backup schedule. Run ha-install status."}
  - alert: HaInstallDNSFails
    expr: ha_install_dns_ok == 0
    for: 5m
    labels: {severity: critical}
    annotations: {summary: "DNS or pod traffic fails on {{ $labels.host }}. Run ha-install status."}
