# Alerts, each with what to do first. alerts_test.yml has the cases: promtool test rules alerts_test.yml
# With several clusters, give each target the label member_of, as ../scale-out/prometheus.yml does.
groups:
  - name: ayder
    rules:
      - alert: AyderDown
        expr: up{job="ayder"} == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Check the process and its log. A cluster keeps working while a majority is up.

      # This covers every kind, also those that later versions add. The series has the severity.
      - alert: AyderProblem
        expr: ayder_problems > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} reports a problem of the kind {{ $labels.kind }}"
          description: The command ayder doctor and the console's overview give the reason, and say what to do.

      - alert: AyderNotReady
        expr: ayder_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is refusing writes"
          description: GET /ready says why.

      - alert: AyderNoLeader
        expr: >-
          (count by (member_of) (ramforge_ha_role or up{job="ayder-ha"}) unless count by (member_of) (ramforge_ha_role == 0))
          or absent(ramforge_ha_role)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "There is no leader{{ with $labels.member_of }} in the cluster {{ . }}{{ end }}, so writes fail"
          description: A majority of the nodes must run and reach each other on their Raft ports.

      # An election in another cluster fails requests too, but only for a moment.
      - alert: AyderRoutingFails
        expr: rate(ayder_routed_failures_total[1m]) > 0 or ayder_routes_settled == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} {{ with $labels.cluster }}cannot forward requests to the cluster {{ . }}{{ else }}has routes that are not settled{{ end }}"
          description: GET /broker/routes?check=1 says which cluster is unreachable or has other routes.

      - alert: AyderStorageFailed
        expr: ayder_storage_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped its log"
          description: Its disk has failed, or its data directory has gone. Run ayder doctor before you restart the node.

      - alert: AyderLogDamaged
        expr: ayder_log_damaged_segments > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged segments"
          description: Repair a single server from a backup. A cluster node has found no copy yet, and its log says why.

      # A restart begins the age anew, so failures count, too.
      - alert: AyderBackupOld
        expr: ayder_backup_age_seconds > 2 * ayder_backup_interval_seconds + 60 or ayder_backup_failing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.instance }} is not keeping up"
          description: A lost disk would lose everything since. The server's log says why, unless the upload is just slow.

      - alert: AyderTieringLate
        expr: max by (member_of, topic) (ayder_tier_late) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The uploads of {{ $labels.topic }} are late"
          description: Retention does not wait for them. The command ayder doctor gives the reason.

      - alert: AyderTieringSkippedMessages
        expr: delta(max by (member_of, topic) (ayder_tier_skipped_messages_total)[1h:1m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.topic }} were deleted before their upload"
          description: The files lack them for good. Keep messages longer, or find out with ayder doctor why uploads were late.

      - alert: AyderTieringLostFiles
        expr: max by (member_of, topic) (ayder_tier_lost_files) > 0
        labels: {severity: critical}
        annotations:
          summary: "Evicted messages of {{ $labels.topic }} cannot be read"
          description: Their only copy is missing, damaged or archived. The command ayder doctor names the file; put it back from the bucket's older versions.

      - alert: AyderTieringEvictionHeld
        expr: max by (member_of, topic) (ayder_tier_eviction_held) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.topic }} keeps more on disk than its limit"
          description: The disk fills meanwhile. The command ayder doctor gives the reason.

      - alert: AyderReplicaLags
        expr: ramforge_ha_lag > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind the leader"
          description: Its disk or its network is slower than the others', or it is catching up after a stop.

      # Every node of a cluster reports all groups; one that is not ready may report old lags.
      - alert: AyderGroupLags
        expr: sum by (group, topic) (max by (group, topic, partition) (ayder_group_lag_messages and on (job, instance) ayder_ready == 1)) > 100000 and sum by (group, topic) (deriv(ayder_group_lag_messages[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} messages behind in {{ $labels.topic }}, and the lag is growing"
          description: Its consumers are gone or too slow. Retention may delete what they have not read.

      # The count of an abandoned group grows for ever, so this goes by the time, which does not.
      - alert: AyderGroupLostMessages
        expr: max by (group, topic) (ayder_group_lost_messages_total) and time() - max by (group, topic) (ayder_group_last_loss_timestamp_seconds) < 3600
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has lost {{ $value }} messages of {{ $labels.topic }} in all"
          description: Retention, a deletion or a repair took them before the group had read them. The command ayder group describe shows where.

      - alert: AyderGroupAtRisk
        expr: max by (group, topic) (ayder_group_at_risk_messages and on (job, instance) ayder_ready == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Retention will soon delete {{ $value }} messages of {{ $labels.topic }} that group {{ $labels.group }} has not read"
          description: Start or add consumers, or keep messages longer.

      - alert: AyderDiskFilling
        expr: ayder_disk_free_bytes / ayder_disk_size_bytes < 0.1 or predict_linear(ayder_disk_free_bytes[1h], 4 * 3600) < 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, or will be within four hours"
          description: Set or tighten retention (POST /broker/retention), or keep less of a tiered topic on disk (ayder topic tier --local). On a full disk, writes get 507 and nothing is lost.

      - alert: AyderMemoryFull
        expr: ayder_memory_full == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The memory of {{ $labels.instance }} is full"
          description: New keys, topics and delayed jobs get 507. Run ayder doctor to see what holds the memory.

      - alert: AyderIdempotencyKeysDropped
        expr: ayder_idempotency_reach_seconds < ayder_idempotency_window_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The idempotency keys of {{ $labels.instance }} reach back only {{ $value | humanizeDuration }}"
          description: A later retry is stored twice. ayder doctor names the limit to raise.

      - alert: AyderSlowCommits
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(ayder_commit_sync_duration_seconds_bucket[1m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred commits of {{ $labels.instance }} takes longer than {{ $value | humanizeDuration }}"
          description: The disk is slow or shared. GET /admin/timing shows the stages of a request.

      - alert: AyderServerErrors
        expr: sum by (instance, route, status) (rate(ayder_http_requests_total{status=~"5.."}[1m])) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers {{ $labels.route }} with {{ $labels.status }}, {{ $value }} times a second"
          description: 503 means no leader or overload, 504 a slow disk or follower, and 507 a full disk.

      - alert: AyderRunnerFailing
        expr: max by (member_of, kind, name) (ayder_runner_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} is failing"
          description: The command ayder runner list and the console give the reason.

      - alert: AyderPipelineStopped
        expr: max by (member_of, pipeline) (ayder_pipeline_failed + ayder_pipeline_waiting) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The pipeline {{ $labels.pipeline }} has failed, or is held up"
          description: The command ayder doctor gives the reason, such as a lack of memory, and says what to do.

      # Every node reports all pipelines; one that is not ready may report old lags.
      - alert: AyderPipelineLags
        expr: >-
          max by (member_of, pipeline) (ayder_pipeline_lag_messages and on (job, instance) ayder_ready == 1) > 100000
          and min by (member_of, pipeline) (deriv(ayder_pipeline_lag_messages[5m])) > 0
          unless max by (member_of, pipeline) (ayder_pipeline_paused) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The pipeline {{ $labels.pipeline }} is {{ $value }} messages behind, and the lag is growing"
          description: The command ayder pipeline describe says whether it waits for something. Retention may delete what it has not read.

      # Only a new maximum counts, because a node that catches up repeats older counts.
      - alert: AyderPipelineDropsMessages
        expr: |
          label_replace(
            max by (member_of, pipeline) (ayder_pipeline_late_messages_total)
            > (max by (member_of, pipeline) (max_over_time(ayder_pipeline_late_messages_total[1h] offset 1h))
              or 0 * max by (member_of, pipeline) (ayder_pipeline_late_messages_total)),
            "as", "late", "", "")
          or label_replace(
            max by (member_of, pipeline) (ayder_pipeline_skipped_messages_total)
            > (max by (member_of, pipeline) (max_over_time(ayder_pipeline_skipped_messages_total[1h] offset 1h))
              or 0 * max by (member_of, pipeline) (ayder_pipeline_skipped_messages_total)),
            "as", "skipped", "", "")
          or label_replace(
            max by (member_of, pipeline) (ayder_pipeline_lost_messages_total)
            > (max by (member_of, pipeline) (max_over_time(ayder_pipeline_lost_messages_total[1h] offset 1h))
              or 0 * max by (member_of, pipeline) (ayder_pipeline_lost_messages_total)),
            "as", "lost", "", "")
        labels: {severity: warning}
        annotations:
          summary: "The pipeline {{ $labels.pipeline }} has dropped messages as {{ $labels.as }}: {{ $value }} in all"
          description: They are in no row. The command ayder doctor names the option that helps.

      - alert: AyderPipelineLosesInput
        expr: max by (member_of, pipeline) (ayder_pipeline_lost_pending_messages and on (job, instance) ayder_ready == 1) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages were deleted while the pipeline {{ $labels.pipeline }} was not reading"
          description: Resume it, or remove what holds it up, or keep messages longer.

      - alert: AyderPipelineInputChanged
        expr: max by (member_of, pipeline) (ayder_pipeline_input_changed) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The pipeline {{ $labels.pipeline }} has other input than it needs"
          description: A field is gone or has another type, or a lookup finds no rows. The command ayder doctor names it.

      - alert: AyderPipelineMemory
        expr: ayder_pipelines_memory_bytes / (ayder_pipelines_memory_limit_bytes > 0) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The pipelines of {{ $labels.instance }} use {{ $value | humanizePercentage }} of their memory budget"
          description: One that does not fit will wait. Raise --memory-limit, or give the largest fewer groups or shorter windows.

      - alert: AyderLinkLostMessages
        # After a restart a link shows no losses until it has had contact, so only a new maximum counts.
        expr: >-
          max by (member_of, name) (ayder_link_lost_messages)
          > (max by (member_of, name) (max_over_time(ayder_link_lost_messages[7d] offset 1h))
          or 0 * max by (member_of, name) (ayder_link_lost_messages))
        labels: {severity: warning}
        annotations:
          summary: "The link {{ $labels.name }} has lost messages"
          description: They were deleted or skipped before they were copied. Let its source retain more.

      - alert: AyderEdgeSilent
        # An edge is silent after five minutes. Wait longer if yours are often offline.
        expr: max by (member_of, topic, name, direction) (ayder_edge_silent) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The edge {{ $labels.name }} of {{ $labels.topic }} has stopped calling"
          description: It is down, cut off or paused, or its token is refused. If it is retired, run ayder link forget.

      - alert: AyderCertificateExpires
        expr: ayder_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} has {{ $value | humanizeDuration }} left"
          description: Renew it. Once it has expired, new connections fail.

      - alert: AyderQueueBehind
        expr: max by (topic, group) (ayder_queue_group_oldest_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Queue group {{ $labels.group }} of {{ $labels.topic }} has a job that has waited for more than 15 minutes"
          description: Its workers are gone or too slow, or it has reached a limit. ayder queue describe says which.

      # A pause and max_in_flight are the user's choice. AyderQueueDeadLetters covers letters that fill the latter.
      - alert: AyderQueueLimited
        expr: |
          max by (topic, group, limit) (ayder_queue_group_limited{limit!~"paused|max_in_flight"})
          and on (topic, group) ayder_queue_group_waiting > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Queue group {{ $labels.group }} of {{ $labels.topic }} holds jobs back at its limit {{ $labels.limit }}"
          description: It has too many unfinished jobs, such as retries. The command ayder doctor says what to do.

      - alert: AyderQueueAgeUnknown
        expr: max by (topic, group) (ayder_queue_group_waiting) > 0 unless max by (topic, group) (ayder_queue_group_oldest_seconds)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No node can tell how long the jobs of queue group {{ $labels.group }} of {{ $labels.topic }} have waited"
          description: Their messages cannot be read in time, so AyderQueueBehind cannot fire. Look for a slow or damaged disk.

      - alert: AyderQueueRetries
        expr: max by (topic, group) (rate(ayder_queue_group_retried_total[5m]) / rate(ayder_queue_group_delivered_total[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queue group {{ $labels.group }} of {{ $labels.topic }} repeats more than half of its deliveries"
          description: Its jobs fail, or take longer than lease_ms.

      - alert: AyderQueueDeadLetters
        expr: max by (topic, group) (ayder_queue_group_dead_letters + ayder_queue_group_dead_pending) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Queue group {{ $labels.group }} of {{ $labels.topic }} has given up on jobs"
          description: Read its dead-letter topic, fix the cause, and redrive.

      - alert: AyderQueueLosesJobs
        expr: max by (topic, group) (increase(ayder_queue_group_expired_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Queue group {{ $labels.group }} of {{ $labels.topic }} has lost jobs to retention"
          description: The topic's retention is shorter than this group's backlog or retries.

      # The groups with the oldest jobs always have series. For the other kinds of trouble, the totals cover the rest.
      - alert: AyderQueueTroubleOmitted
        expr: |
          max by (trouble) (
            (
              label_replace(ayder_queue_groups_dead_letters > on (instance) sum by (instance) (ayder_queue_group_dead_letters + ayder_queue_group_dead_pending), "trouble", "given up on jobs", "", "")
              or label_replace(delta(ayder_queue_groups_expired[10m]) > 0, "trouble", "lost jobs to retention", "", "")
              or label_replace(delta(ayder_queue_groups_retried[5m]) / (delta(ayder_queue_groups_delivered[5m]) > 0) > 0.5, "trouble", "repeated more than half of their deliveries", "", "")
            ) and on (instance) ayder_queue_groups_omitted > 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Queue groups have {{ $labels.trouble }}"
          description: There are too many groups for each to have series of its own. GET /broker/queues shows them all.
