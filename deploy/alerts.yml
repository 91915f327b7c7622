# Alerts for Prometheus (`rule_files`). docs/operations.md has a row for each: what clients notice, and what to do.
groups:
  - name: mini-dynamo
    rules:
      - alert: MiniDynamoMemberDown
        expr: mini_dynamo_peers_up < mini_dynamo_members - 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not hear every other member'
          help: docs/operations.md#alerts
      - alert: MiniDynamoAllDown
        expr: absent(mini_dynamo_members)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No node answers Prometheus'
          help: docs/operations.md#alerts
      - alert: MiniDynamoNotReady
        expr: mini_dynamo_ready == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'A {{ $labels.operation }} at {{ $labels.instance }} may find no quorum'
          help: docs/operations.md#alerts
      - alert: MiniDynamoQuorumMisses
        expr: rate(mini_dynamo_quorum_misses_total[5m]) > 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} requests a second ({{ $labels.operation }}) miss their quorum at {{ $labels.instance }}'
          help: docs/operations.md#alerts
      - alert: MiniDynamoUnhealthy
        expr: mini_dynamo_healthy == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has a problem with its disk or clock, which its /health names'
          help: docs/operations.md#alerts
      - alert: MiniDynamoOverloaded
        expr: rate(mini_dynamo_overload_refusals_total[5m]) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses {{ $value | humanize }} requests a second'
          help: docs/operations.md#alerts
      - alert: MiniDynamoStandsStill
        # One delay is counted each second, so this is the share of seconds with a long one.
        expr: >-
          rate(mini_dynamo_event_loop_delay_seconds_count[5m])
          - ignoring(le) rate(mini_dynamo_event_loop_delay_seconds_bucket{le="0.25"}[5m]) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} stands still for a quarter of a second again and again'
          help: docs/operations.md#alerts
      - alert: MiniDynamoHintsStay
        expr: mini_dynamo_hint_age_seconds > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has kept hints for {{ $labels.target }} for {{ $value | humanizeDuration }}'
          help: docs/operations.md#alerts
      - alert: MiniDynamoOwnersDiffer
        expr: mini_dynamo_owners_different > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has differed from other owners for an hour'
          help: docs/operations.md#alerts
      - alert: MiniDynamoUnreadableKeys
        expr: mini_dynamo_unreadable_keys > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} keys at {{ $labels.instance }} are damaged, and no other owner has them intact'
          help: docs/operations.md#alerts
      - alert: MiniDynamoFloorStandsStill
        expr: mini_dynamo_floor_lag_seconds > 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Deletes of the last {{ $value | humanizeDuration }} still take space at {{ $labels.instance }}'
          help: docs/operations.md#alerts
      - alert: MiniDynamoRegionBehind
        # One alert for each region, however many nodes tell it. A cut of a few minutes sets off none.
        expr: max without (instance) (mini_dynamo_region_behind_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Region {{ $labels.region }} lacks what was written in the other one in the last {{ $value | humanizeDuration }}'
          help: docs/operations.md#alerts
      - alert: MiniDynamoDiskNearlyFull
        expr: mini_dynamo_disk_free_bytes < 0.1 * mini_dynamo_disk_size_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left'
          help: docs/operations.md#alerts
      - alert: MiniDynamoBackupOld
        # One alert for the cluster, also if it never had a backup. A nightly one may take two hours longer than usual.
        expr: time() - max by (job, namespace) (mini_dynamo_last_backup_timestamp_seconds) > 26 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'No backup of the whole cluster has succeeded for more than a day'
          help: docs/operations.md#alerts
      - alert: MiniDynamoCertificateExpires
        expr: mini_dynamo_peer_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Peers refuse the certificate of {{ $labels.instance }} in {{ $value | humanizeDuration }}'
          help: docs/operations.md#alerts
      - alert: MiniDynamoClientCertificateExpires
        expr: mini_dynamo_client_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Clients refuse the certificate of {{ $labels.instance }} in {{ $value | humanizeDuration }}'
          help: docs/operations.md#alerts
