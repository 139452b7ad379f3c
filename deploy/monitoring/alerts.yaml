# Alert rules for Prometheus. They expect a scrape job named stead.
groups:
  - name: stead
    rules:
      - alert: SteadNodeDown
        expr: up{job="stead"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't respond. Check its process and its log."
      - alert: SteadPartitionsUnavailable
        expr: max by (job) (stead_cluster_leaderless_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions accept no requests. `stead cluster status` names the missing nodes."
      - alert: SteadUnderReplicated
        expr: max by (job) (stead_cluster_under_replicated_partitions + stead_cluster_missing_nodes) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Partitions lack a replica. Remove no node; restart the missing node, or add one."
      - alert: SteadMajorityOnOneMachine
        expr: max by (job) (stead_cluster_single_machine_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The loss of one machine would stop {{ $value }} partitions. Move a node to another machine."
      - alert: SteadFatalLoss
        expr: max by (job, kind, name) (stead_cluster_fatal_loss_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The loss of {{ $labels.kind }} {{ $labels.name }} would stop {{ $value }} partitions. Run nodes in at least three {{ $labels.kind }}s."
      - alert: SteadRoundTripTooLow
        expr: max by (job) (stead_cluster_round_trip_too_low) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Nodes are farther apart than cluster.round-trip says, which causes elections. `stead cluster status` shows the round trips."
      - alert: SteadHandoverTooSlow
        expr: stead_handover_estimate_seconds > stead_handover_timeout_seconds
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has more data than it can hand over when it stops. Raise cluster.handover-timeout and the grace period."
      - alert: SteadDiskAlmostFull
        expr: stead_disk_free_bytes / stead_disk_bytes < 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Add disk space to {{ $labels.instance }}. Kubernetes evicts pods before a disk is full."
      - alert: SteadNodeHasProblems
        expr: stead_problems > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "`stead status` lists the problems of {{ $labels.instance }}."
      - alert: SteadServerErrors
        expr: >-
          sum by (job, type) (rate(stead_request_duration_seconds_count{status=~"5.."}[5m]))
          / sum by (job, type) (rate(stead_request_duration_seconds_count[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "More than 1 % of the requests to {{ $labels.type }} fail. See the nodes' logs."
      - alert: SteadSlowRequests
        expr: histogram_quantile(0.99, sum by (job, type, le) (rate(stead_request_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the requests to {{ $labels.type }} are slow. Check queues, processors and disks."
      - alert: SteadGuestFaults
        expr: sum by (job) (increase(stead_guest_faults_total[10m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The code of an entity has failed. Search the nodes' logs for `incident`."
      - alert: SteadDeadLetters
        expr: max by (job) (stead_cluster_dead_letters) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Messages wait for an operator. See `stead dead-letters`."
      - alert: SteadSubscriptionLags
        expr: max by (job, subscription) (stead_cluster_subscription_lag_seconds) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscription }} is behind. See `stead subscriptions`."
      - alert: SteadCollectionsUnsent
        expr: stead_collections_unsent_age_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has updates of collections that no majority has. Keep its disk, and see `stead collections`."
      - alert: SteadCollectionsAlmostFull
        expr: stead_collections_memory_bytes / stead_collections_memory_max_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse updates of collections. Delete keys, or raise memory.collections-max."
      - alert: SteadStandbyLags
        expr: >-
          stead_standby_lag_seconds > 10
          or (stead_standby_role{role="standby"} == 1 unless ignoring (role) stead_standby_lag_seconds)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind its primary, or has no complete copy. See `stead standby status`."
      - alert: SteadClusterFenced
        expr: max by (job, role) (stead_standby_role{role=~"fenced|sealed"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster is {{ $labels.role }}: it neither accepts commands nor follows. See `stead standby status`."
