# Alerts for Prometheus (`rule_files`). Each says what clients notice (`impact`), what to do (`remedy`), and where the manual has more (`help`).
groups:
  - name: mini-dynamo
    rules:
      - alert: MiniDynamoMemberDown
        expr: mini_dynamo_peers_up < mini_dynamo_members - 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach every other member'
          impact: None while quorums are available.
          remedy: Start or replace the node. Page someone if a second node fails.
          help: docs/operations/troubleshooting.md#a-node-does-not-start
      - alert: MiniDynamoNodeSick
        # The findings of "mini-dynamo status". One alert for each, however many nodes report it. Other alerts cover down nodes and disks.
        expr: >-
          max by (job, namespace, kind, member)
          (mini_dynamo_finding{kind=~"crash-loop|no-descriptors|flapping-node|limping-node|failing-task|paused-node|slow-node"})
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.member }} is sick ({{ $labels.kind }}): run mini-dynamo status'
          impact: Little, once its clients have moved.
          remedy: Follow the remedy that mini-dynamo status prints.
          help: docs/operations/troubleshooting.md#a-node-is-sick
      - alert: MiniDynamoLinkBad
        expr: max by (job, namespace, kind, member, peer) (mini_dynamo_finding{kind=~"broken-link|slow-link"})
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The link between {{ $labels.member }} and {{ $labels.peer }} is bad ({{ $labels.kind }}): run mini-dynamo status'
          impact: Subscribers at one end miss the messages from the other.
          remedy: Repair the link.
          help: docs/operations/troubleshooting.md#one-broken-link
      - alert: MiniDynamoAllDown
        expr: absent(mini_dynamo_members)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Prometheus cannot scrape any node'
          impact: An outage, unless only monitoring is broken.
          remedy: Start the nodes, or fix the network, certificate or token of Prometheus.
          help: docs/operations/troubleshooting.md#a-node-does-not-start
      - alert: MiniDynamoNotReady
        expr: mini_dynamo_ready == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has too few replicas for a {{ $labels.operation }} quorum'
          impact: Reads or writes fail.
          remedy: Restore the quorum.
          help: docs/operations/troubleshooting.md#quorum-loss
      - alert: MiniDynamoQuorumMisses
        expr: rate(mini_dynamo_quorum_misses_total[5m]) > 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} requests a second ({{ $labels.operation }}) miss their quorum at {{ $labels.instance }}'
          impact: Some requests fail.
          remedy: Restore the quorum.
          help: docs/operations/troubleshooting.md#quorum-loss
      - alert: MiniDynamoUnhealthy
        expr: mini_dynamo_healthy == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has a disk or clock problem: see its /health'
          impact: Writes may fail on this node.
          remedy: Free space, or fix the clock. For DISK_SLOW, replace the disk, or stop the I/O of other programs on it.
          help: docs/operations/troubleshooting.md
      - alert: MiniDynamoOverloaded
        expr: rate(mini_dynamo_overload_refusals_total[5m]) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is overloaded and rejects {{ $value | humanize }} requests a second'
          impact: High latency, and OVERLOADED errors.
          remedy: Send fewer concurrent requests, or add nodes or workers.
          help: docs/operations/troubleshooting.md#overload
      - alert: MiniDynamoConnectionBacklog
        # The finding rules out short bursts that add up over many connections. A bulk load of three minutes does not fire this.
        expr: >-
          rate(mini_dynamo_connection_backlog_seconds_total[5m]) > 0.5
          and on (job, namespace) mini_dynamo_finding{kind="connection-backlog"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Commands queue up in the Redis clients of {{ $labels.instance }}: run mini-dynamo status'
          impact: High latency without errors.
          remedy: Shed load, unless a long bulk load is running.
          help: docs/operations/troubleshooting.md#overload
      - alert: MiniDynamoStandsStill
        # One delay is counted each second, so this is the fraction of seconds with a delay above 250 ms.
        expr: >-
          rate(mini_dynamo_event_loop_delay_seconds_count[5m])
          - ignoring(le) rate(mini_dynamo_event_loop_delay_seconds_bucket{le="0.25"}[5m]) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} repeatedly stalls for more than 250 ms'
          impact: Latency spikes.
          remedy: If CPU usage is near 100 %, add workers or nodes. Otherwise look for swapping, CPU throttling or VM pauses.
          help: docs/operations/deployment.md#workers
      - alert: MiniDynamoHintsStay
        expr: mini_dynamo_hint_age_seconds > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has kept hints for {{ $labels.target }} for {{ $value | humanizeDuration }}'
          impact: None.
          remedy: Start or remove the node for which the hints are kept.
          help: docs/operations/membership.md#common-tasks
      - alert: MiniDynamoOwnersDiffer
        expr: mini_dynamo_owners_different > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has been out of sync with other replicas for an hour'
          impact: Stale reads if another node fails.
          remedy: Run mini-dynamo repair.
          help: docs/operations/troubleshooting.md#repair-scrub-and-compact
      - alert: MiniDynamoUnreadableKeys
        expr: mini_dynamo_unreadable_keys > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} keys at {{ $labels.instance }} are corrupt, and no other replica has an intact copy'
          impact: Some keys are unreadable.
          remedy: Rewrite or delete the keys, which /debug/ae lists.
          help: docs/operations/membership.md#unreadable-records
      - alert: MiniDynamoFloorStandsStill
        expr: mini_dynamo_floor_lag_seconds > 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tombstones of the last {{ $value | humanizeDuration }} cannot be purged at {{ $labels.instance }}'
          impact: None, but tombstones accumulate.
          remedy: Remove the cause that /debug/floor names.
          help: docs/operations/troubleshooting.md#the-tombstone-floor-is-blocked
      - alert: MiniDynamoRegionBehind
        # One alert for each region, however many nodes report it. A network partition of a few minutes does not fire it.
        expr: max without (instance) (mini_dynamo_region_behind_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Region {{ $labels.region }} has a replication lag of {{ $value | humanizeDuration }}'
          impact: Stale reads in one region, and HOME_AWAY errors.
          remedy: Fix the nodes, network link or clocks of the region. Replication then resumes.
          help: docs/operations/regions.md#failures
      - alert: MiniDynamoDiskNearlyFull
        expr: mini_dynamo_disk_free_bytes < 0.1 * mini_dynamo_disk_size_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left'
          impact: None yet.
          remedy: Free space, or add nodes and then run mini-dynamo compact.
          help: docs/operations/troubleshooting.md#disk-full
      - alert: MiniDynamoMemoryNearLimit
        # Only cgroup v2 charges socket buffers to the limit.
        expr: (process_resident_memory_bytes + mini_dynamo_socket_buffer_bytes or process_resident_memory_bytes) / mini_dynamo_memory_limit_bytes > 0.85
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit'
          impact: None yet.
          remedy: Raise the limit. If socket buffers are large, look for clients that do not read.
          help: docs/operations/production.md#capacity-planning
      - alert: MiniDynamoBackupOld
        # One alert for the cluster, even if it never had a backup. A nightly backup may take two hours longer than usual.
        expr: time() - max by (job, namespace) (mini_dynamo_last_backup_timestamp_seconds) > 26 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'No backup of the whole cluster has succeeded for more than a day'
          impact: None.
          remedy: Run mini-dynamo backup by hand to see the error. The alert also fires before the first backup.
          help: docs/operations/backup.md
      - alert: MiniDynamoCertificateExpires
        expr: mini_dynamo_peer_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The peer certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          impact: None until peers refuse the node.
          remedy: Rotate the certificates.
          help: docs/operations/runbooks.md#rotate-certificates
      - alert: MiniDynamoClientCertificateExpires
        expr: mini_dynamo_client_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The client-facing certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          impact: None until clients refuse the node.
          remedy: Rotate the certificates.
          help: docs/operations/runbooks.md#rotate-certificates
