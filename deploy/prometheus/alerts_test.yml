# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a runner fails, under one leader and the next
    interval: 1m
    input_series:
      - {series: 'ayder_runner_failing{instance="a",kind="schedule",name="nightly"}', values: 0 1 1 1 stale}
      - {series: 'ayder_runner_failing{instance="b",kind="schedule",name="nightly"}', values: _ _ _ _ 1 1 1 1}
    alert_rule_test:
      - {eval_time: 5m, alertname: AyderRunnerFailing}
      - eval_time: 7m
        alertname: AyderRunnerFailing
        exp_alerts:
          - exp_labels: {severity: warning, kind: schedule, name: nightly}
            exp_annotations:
              summary: The schedule nightly is failing
              description: The command ayder runner list and the console give the reason.

  - name: a pipeline waits under one leader and fails under the next, and another waits for a moment
    interval: 1m
    input_series:
      - {series: 'ayder_pipeline_waiting{instance="a",pipeline="sums"}', values: 0 1 1 1 0x5}
      - {series: 'ayder_pipeline_failed{instance="a",pipeline="sums"}', values: 0x9}
      - {series: 'ayder_pipeline_waiting{instance="b",pipeline="sums"}', values: 0x9}
      - {series: 'ayder_pipeline_failed{instance="b",pipeline="sums"}', values: 0x3 1x5}
      - {series: 'ayder_pipeline_waiting{instance="a",pipeline="copy"}', values: 0 1 0x7}
      - {series: 'ayder_pipeline_failed{instance="a",pipeline="copy"}', values: 0x9}
    alert_rule_test:
      - {eval_time: 5m, alertname: AyderPipelineStopped}
      - eval_time: 7m
        alertname: AyderPipelineStopped
        exp_alerts:
          - exp_labels: {severity: warning, pipeline: sums}
            exp_annotations:
              summary: The pipeline sums has failed, or is held up
              description: The command ayder doctor gives the reason, such as a lack of memory, and says what to do.

  - name: a pipeline falls behind, one catches up, and one is paused and loses messages
    interval: 1m
    input_series:
      - {series: 'ayder_ready{instance="a"}', values: 1x10}
      - {series: 'ayder_pipeline_lag_messages{instance="a",pipeline="slow"}', values: 200000+1000x10}
      - {series: 'ayder_pipeline_lag_messages{instance="a",pipeline="new"}', values: 900000-1000x10}
      - {series: 'ayder_pipeline_lag_messages{instance="a",pipeline="paused"}', values: 200000+1000x10}
      - {series: 'ayder_pipeline_paused{instance="a",pipeline="slow"}', values: 0x10}
      - {series: 'ayder_pipeline_paused{instance="a",pipeline="paused"}', values: 1x10}
      - {series: 'ayder_pipeline_lost_pending_messages{instance="a",pipeline="paused"}', values: 0x4 30x5}
    alert_rule_test:
      - eval_time: 10m
        alertname: AyderPipelineLags
        exp_alerts:
          - exp_labels: {severity: warning, pipeline: slow}
            exp_annotations:
              summary: The pipeline slow is 210000 messages behind, and the lag is growing
              description: The command ayder pipeline describe says whether it waits for something. Retention may delete what it has not read.
      - {eval_time: 4m, alertname: AyderPipelineLosesInput}
      - eval_time: 7m
        alertname: AyderPipelineLosesInput
        exp_alerts:
          - exp_labels: {severity: warning, pipeline: paused}
            exp_annotations:
              summary: 30 messages were deleted while the pipeline paused was not reading
              description: Resume it, or remove what holds it up, or keep messages longer.

  - name: pipelines drop messages, one from its first scrape on, and a node catches up later
    interval: 5m
    input_series:
      - {series: 'ayder_pipeline_late_messages_total{instance="a",pipeline="sums"}', values: 0 7x30}
      - {series: 'ayder_pipeline_late_messages_total{instance="b",pipeline="sums"}', values: 0 7x20 0 7x8}
      - {series: 'ayder_pipeline_skipped_messages_total{instance="a",pipeline="sums"}', values: _ 2x30}
      - {series: 'ayder_pipeline_lost_messages_total{instance="a",pipeline="sums"}', values: 0 3x30}
      - {series: 'ayder_pipeline_lost_messages_total{instance="a",pipeline="copy"}', values: 0x31}
    alert_rule_test:
      - eval_time: 10m
        alertname: AyderPipelineDropsMessages
        exp_alerts:
          - exp_labels: {severity: warning, pipeline: sums, as: late}
            exp_annotations:
              summary: "The pipeline sums has dropped messages as late: 7 in all"
              description: &dropped They are in no row. The command ayder doctor names the option that helps.
          - exp_labels: {severity: warning, pipeline: sums, as: skipped}
            exp_annotations: {summary: "The pipeline sums has dropped messages as skipped: 2 in all", description: *dropped}
          - exp_labels: {severity: warning, pipeline: sums, as: lost}
            exp_annotations: {summary: "The pipeline sums has dropped messages as lost: 3 in all", description: *dropped}
      - {eval_time: 2h, alertname: AyderPipelineDropsMessages}

  - name: a field of a pipeline is gone for a while, which only the leader knows
    interval: 1m
    input_series:
      - {series: 'ayder_pipeline_input_changed{instance="a",pipeline="sums"}', values: 0 1x5 0x5}
      - {series: 'ayder_pipeline_input_changed{instance="b",pipeline="sums"}', values: 0x12}
    alert_rule_test:
      - eval_time: 4m
        alertname: AyderPipelineInputChanged
        exp_alerts:
          - exp_labels: {severity: warning, pipeline: sums}
            exp_annotations:
              summary: The pipeline sums has other input than it needs
              description: A field is gone or has another type, or a lookup finds no rows. The command ayder doctor names it.
      - {eval_time: 9m, alertname: AyderPipelineInputChanged}

  - name: the pipelines near their memory budget
    interval: 1m
    input_series:
      - {series: 'ayder_pipelines_memory_bytes{instance="a"}', values: 79x3 85x9}
      - {series: 'ayder_pipelines_memory_limit_bytes{instance="a"}', values: 100x13}
      - {series: 'ayder_pipelines_memory_bytes{instance="unlimited"}', values: 85x13}
      - {series: 'ayder_pipelines_memory_limit_bytes{instance="unlimited"}', values: 0x13}
    alert_rule_test:
      - {eval_time: 7m, alertname: AyderPipelineMemory}
      - eval_time: 10m
        alertname: AyderPipelineMemory
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: The pipelines of a use 85% of their memory budget
              description: One that does not fit will wait. Raise --memory-limit, or give the largest fewer groups or shorter windows.

  - name: a link loses messages, and its server restarts later
    interval: 5m
    input_series:
      - {series: 'ayder_link_lost_messages{instance="a",name="up"}', values: 0 7x20 0 7 7}
      - {series: 'ayder_link_lost_messages{instance="b",member_of="other",name="up"}', values: 0x5 2x20}
    alert_rule_test:
      - eval_time: 10m
        alertname: AyderLinkLostMessages
        exp_alerts:
          - exp_labels: {severity: warning, name: up}
            exp_annotations: &lost
              summary: The link up has lost messages
              description: They were deleted or skipped before they were copied. Let its source retain more.
      - eval_time: 80m # the smaller loss of a link with the same name in another cluster
        alertname: AyderLinkLostMessages
        exp_alerts:
          - {exp_labels: {severity: warning, member_of: other, name: up}, exp_annotations: *lost}
      - {eval_time: 2h, alertname: AyderLinkLostMessages}

  - name: an edge is silent, under one leader and the next
    interval: 1m
    input_series:
      - {series: 'ayder_edge_silent{instance="a",topic="t",name="plant-7",direction="push"}', values: 0x4 1x4 stale}
      - {series: 'ayder_edge_silent{instance="b",topic="t",name="plant-7",direction="push"}', values: _x10 1x10}
    alert_rule_test:
      - {eval_time: 14m, alertname: AyderEdgeSilent}
      - eval_time: 16m
        alertname: AyderEdgeSilent
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, name: plant-7, direction: push}
            exp_annotations:
              summary: The edge plant-7 of t has stopped calling
              description: It is down, cut off or paused, or its token is refused. If it is retired, run ayder link forget.

  - name: all is well
    interval: 15s
    input_series:
      - {series: 'up{job="ayder",instance="a"}', values: '1x80'}
      - {series: 'ayder_ready{instance="a"}', values: '1x80'}
      - {series: 'ramforge_ha_role{instance="a"}', values: '0x80'}
      - {series: 'ramforge_ha_role{instance="b"}', values: '1x80'}
      - {series: 'ramforge_ha_lag{instance="b"}', values: '9000x80'}
      - {series: 'ayder_storage_failed{instance="a"}', values: '0x80'}
      - {series: 'ayder_group_lag_messages{group="g",topic="t",partition="0"}', values: '500000-1000x80'}
      - {series: 'ayder_disk_free_bytes{instance="a"}', values: '5000000000x80'}
      - {series: 'ayder_disk_size_bytes{instance="a"}', values: '10000000000x80'}
      - {series: 'ayder_commit_sync_duration_seconds_bucket{instance="a",le="0.01"}', values: '0+100x80'}
      - {series: 'ayder_commit_sync_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+100x80'}
      - {series: 'ayder_http_requests_total{instance="a",route="r",status="200"}', values: '0+1000x80'}
    alert_rule_test:
      - {eval_time: 18m, alertname: AyderDown}
      - {eval_time: 18m, alertname: AyderNotReady}
      - {eval_time: 18m, alertname: AyderNoLeader}
      - {eval_time: 18m, alertname: AyderStorageFailed}
      - {eval_time: 18m, alertname: AyderReplicaLags}
      - {eval_time: 18m, alertname: AyderGroupLags}
      - {eval_time: 18m, alertname: AyderDiskFilling}
      - {eval_time: 18m, alertname: AyderSlowCommits}
      - {eval_time: 18m, alertname: AyderServerErrors}

  - name: a node is gone, and so is the leader
    interval: 15s
    input_series:
      - {series: 'up{job="ayder",instance="a"}', values: '1x4 0x40'}
      - {series: 'ramforge_ha_role{instance="a"}', values: '0x4 stale'}
      - {series: 'ramforge_ha_role{instance="b"}', values: '1x4 2x40'}
      - {series: 'ramforge_ha_role{instance="c"}', values: '1x4 2x40'}
      - {series: 'ayder_ready{instance="b"}', values: '1x4 0x40'}
    alert_rule_test:
      - {eval_time: 1m, alertname: AyderNoLeader}
      - eval_time: 3m
        alertname: AyderNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &noleader
              summary: There is no leader, so writes fail
              description: A majority of the nodes must run and reach each other on their Raft ports.
      - eval_time: 3m
        alertname: AyderDown
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, job: ayder}
            exp_annotations:
              summary: a does not answer
              description: Check the process and its log. A cluster keeps working while a majority is up.
      - eval_time: 3m
        alertname: AyderNotReady
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: b is refusing writes
              description: GET /ready says why.

  - name: nobody says anything of roles
    interval: 15s
    input_series: [{series: 'up{job="ayder",instance="a"}', values: '1x40'}]
    alert_rule_test:
      - eval_time: 5m
        alertname: AyderNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: *noleader

  - name: storage failed
    interval: 15s
    input_series: [{series: 'ayder_storage_failed{instance="a"}', values: '0x4 1x40'}]
    alert_rule_test:
      - eval_time: 2m
        alertname: AyderStorageFailed
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: a has stopped its log
              description: Its disk has failed, or its data directory has gone. Run ayder doctor before you restart the node.

  - name: damage that is refilled, and damage that stays
    interval: 15s
    input_series:
      - {series: 'ayder_log_damaged_segments{instance="a"}', values: '0x4 1x40'}
      - {series: 'ayder_log_damaged_segments{instance="b"}', values: '0x4 1x2 0x38'}
    alert_rule_test:
      - eval_time: 7m
        alertname: AyderLogDamaged
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: a has damaged segments
              description: Repair a single server from a backup. A cluster node has found no copy yet, and its log says why.

  - name: each node of a cluster reports a group's lag, and one that was removed what it was then
    interval: 15s
    input_series:
      - {series: 'ayder_ready{instance="a"}', values: '1x80'}
      - {series: 'ayder_ready{instance="b"}', values: '1x80'}
      - {series: 'ayder_ready{instance="removed"}', values: '0x80'}
      - {series: 'ayder_group_lag_messages{instance="a",group="g",topic="t",partition="0"}', values: '60000+100x80'}
      - {series: 'ayder_group_lag_messages{instance="b",group="g",topic="t",partition="0"}', values: '60000+100x80'}
      - {series: 'ayder_group_lag_messages{instance="removed",group="g",topic="t",partition="0"}', values: '900000x80'}
    alert_rule_test:
      - {eval_time: 18m, alertname: AyderGroupLags}

  - name: behind
    interval: 15s
    input_series:
      - {series: 'ayder_ready', values: '1x80'}
      - {series: 'ramforge_ha_lag{instance="b"}', values: '0x4 20000x40'}
      - {series: 'ayder_group_lag_messages{group="g",topic="t",partition="0"}', values: '60000+100x80'}
      - {series: 'ayder_group_lag_messages{group="g",topic="t",partition="1"}', values: '60000+100x80'}
    alert_rule_test:
      - eval_time: 4m
        alertname: AyderReplicaLags
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: b is 20000 entries behind the leader
              description: Its disk or its network is slower than the others', or it is catching up after a stop.
      - eval_time: 15m
        alertname: AyderGroupLags
        exp_alerts:
          - exp_labels: {severity: warning, group: g, topic: t}
            exp_annotations:
              summary: Group g is 132000 messages behind in t, and the lag is growing
              description: Its consumers are gone or too slow. Retention may delete what they have not read.

  - name: a group is overtaken, and never comes back
    interval: 1m
    input_series:
      - {series: 'ayder_ready', values: '1x100'}
      - {series: 'ayder_group_at_risk_messages{group="g",topic="t"}', values: '50x9 stale'}
      - {series: 'ayder_group_lost_messages_total{group="g",topic="t"}', values: '_x10 100+100x90'}
      - {series: 'ayder_group_last_loss_timestamp_seconds{group="g",topic="t"}', values: '_x10 600x90'}
    alert_rule_test:
      - eval_time: 8m
        alertname: AyderGroupAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, group: g, topic: t}
            exp_annotations:
              summary: Retention will soon delete 50 messages of t that group g has not read
              description: Start or add consumers, or keep messages longer.
      - eval_time: 12m
        alertname: AyderGroupLostMessages
        exp_alerts:
          - exp_labels: {severity: warning, group: g, topic: t}
            exp_annotations:
              summary: Group g has lost 300 messages of t in all
              description: Retention, a deletion or a repair took them before the group had read them. The command ayder group describe shows where.
      - {eval_time: 75m, alertname: AyderGroupLostMessages}
      - {eval_time: 75m, alertname: AyderGroupAtRisk}

  - name: the disk
    interval: 1m
    input_series:
      - {series: 'ayder_disk_free_bytes{instance="small"}', values: '900x100'}
      - {series: 'ayder_disk_size_bytes{instance="small"}', values: '10000x100'}
      - {series: 'ayder_disk_free_bytes{instance="falling"}', values: '5000-40x100'}
      - {series: 'ayder_disk_size_bytes{instance="falling"}', values: '10000x100'}
      - {series: 'ayder_disk_free_bytes{instance="large"}', values: '5000-1x100'}
      - {series: 'ayder_disk_size_bytes{instance="large"}', values: '10000x100'}
    alert_rule_test:
      - eval_time: 60m
        alertname: AyderDiskFilling
        exp_alerts:
          - exp_labels: {severity: warning, instance: small}
            exp_annotations:
              summary: The disk of small is nearly full, or will be within four hours
              description: Set or tighten retention (POST /broker/retention), or keep less of a tiered topic on disk (ayder topic tier --local). On a full disk, writes get 507 and nothing is lost.
          - exp_labels: {severity: warning, instance: falling}
            exp_annotations:
              summary: The disk of falling is nearly full, or will be within four hours
              description: Set or tighten retention (POST /broker/retention), or keep less of a tiered topic on disk (ayder topic tier --local). On a full disk, writes get 507 and nothing is lost.

  - name: slow, and failing
    interval: 15s
    input_series:
      - {series: 'ayder_commit_sync_duration_seconds_bucket{instance="a",le="0.1"}', values: '0+90x80'}
      - {series: 'ayder_commit_sync_duration_seconds_bucket{instance="a",le="0.2"}', values: '0+100x80'}
      - {series: 'ayder_commit_sync_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+100x80'}
      - {series: 'ayder_http_requests_total{instance="a",route="POST /x",status="503"}', values: '0+30x80'}
    alert_rule_test:
      - eval_time: 15m
        alertname: AyderSlowCommits
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: One in a hundred commits of a takes longer than 190ms
              description: The disk is slow or shared. GET /admin/timing shows the stages of a request.
      - eval_time: 15m
        alertname: AyderServerErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, route: POST /x, status: "503"}
            exp_annotations:
              summary: a answers POST /x with 503, 2 times a second
              description: 503 means no leader or overload, 504 a slow disk or follower, and 507 a full disk.

  - name: a certificate enters its last thirty days
    interval: 15s
    input_series:
      - {series: 'ayder_certificate_expiry_timestamp_seconds{instance="a",use="node"}', values: '2592300x80'}
    alert_rule_test:
      - {eval_time: 4m, alertname: AyderCertificateExpires}
      - eval_time: 6m
        alertname: AyderCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, use: node}
            exp_annotations:
              summary: The node certificate of a has 29d 23h 59m 0s left
              description: Renew it. Once it has expired, new connections fail.

  - name: a queue group in every kind of trouble
    interval: 15s
    input_series:
      - {series: 'ayder_queue_group_oldest_seconds{topic="t",group="g"}', values: '1000+15x80'}
      - {series: 'ayder_queue_group_retried_total{topic="t",group="g"}', values: '0+9x80'}
      - {series: 'ayder_queue_group_dead_letters{topic="t",group="g"}', values: '1x80'}
      - {series: 'ayder_queue_group_expired_total{topic="t",group="g"}', values: '0+1x80'}
      - {series: 'ayder_queue_group_delivered_total{topic="t",group="g"}', values: '0+10x80'}
      - {series: 'ayder_queue_group_dead_pending{topic="t",group="g"}', values: '0x80'}
    alert_rule_test:
      - {eval_time: 0m, alertname: AyderQueueBehind}
      - eval_time: 15m
        alertname: AyderQueueBehind
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, group: g}
            exp_annotations:
              summary: Queue group g of t has a job that has waited for more than 15 minutes
              description: Its workers are gone or too slow, or it has reached a limit. ayder queue describe says which.
      - {eval_time: 0m, alertname: AyderQueueRetries}
      - eval_time: 15m
        alertname: AyderQueueRetries
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, group: g}
            exp_annotations:
              summary: Queue group g of t repeats more than half of its deliveries
              description: Its jobs fail, or take longer than lease_ms.
      - {eval_time: 0m, alertname: AyderQueueDeadLetters}
      - eval_time: 15m
        alertname: AyderQueueDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, group: g}
            exp_annotations:
              summary: Queue group g of t has given up on jobs
              description: Read its dead-letter topic, fix the cause, and redrive.
      - {eval_time: 0m, alertname: AyderQueueLosesJobs}
      - eval_time: 15m
        alertname: AyderQueueLosesJobs
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, group: g}
            exp_annotations:
              summary: Queue group g of t has lost jobs to retention
              description: The topic's retention is shorter than this group's backlog or retries.

  - name: queue groups at a limit, of which one holds jobs back against its user's will
    interval: 1m
    input_series:
      - {series: 'ayder_queue_group_limited{topic="t",group="g",limit="job_memory",instance="a"}', values: '1x5 stale'}
      - {series: 'ayder_queue_group_limited{topic="t",group="g",limit="job_memory",instance="b"}', values: '1x5 stale'}
      - {series: 'ayder_queue_group_waiting{topic="t",group="g",instance="a"}', values: '5x10'}
      - {series: 'ayder_queue_group_limited{topic="t",group="empty",limit="job_memory"}', values: '1x10'}
      - {series: 'ayder_queue_group_waiting{topic="t",group="empty"}', values: '0x10'}
      - {series: 'ayder_queue_group_limited{topic="t",group="busy",limit="max_in_flight"}', values: '1x10'}
      - {series: 'ayder_queue_group_waiting{topic="t",group="busy"}', values: '5x10'}
      - {series: 'ayder_queue_group_limited{topic="t",group="paused",limit="paused"}', values: '1x10'}
      - {series: 'ayder_queue_group_waiting{topic="t",group="paused"}', values: '5x10'}
    alert_rule_test:
      - {eval_time: 1m, alertname: AyderQueueLimited}
      - eval_time: 4m
        alertname: AyderQueueLimited
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, group: g, limit: job_memory}
            exp_annotations:
              summary: Queue group g of t holds jobs back at its limit job_memory
              description: It has too many unfinished jobs, such as retries. The command ayder doctor says what to do.
      - {eval_time: 8m, alertname: AyderQueueLimited}

  - name: jobs whose age one node knows, and jobs whose age none does
    interval: 1m
    input_series:
      - {series: 'ayder_queue_group_waiting{topic="t",group="known",instance="a"}', values: '5x20'}
      - {series: 'ayder_queue_group_oldest_seconds{topic="t",group="known",instance="b"}', values: '0x20'}
      - {series: 'ayder_queue_group_waiting{topic="t",group="g",instance="a"}', values: '5x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: AyderQueueAgeUnknown}
      - eval_time: 20m
        alertname: AyderQueueAgeUnknown
        exp_alerts:
          - exp_labels: {severity: warning, topic: t, group: g}
            exp_annotations:
              summary: No node can tell how long the jobs of queue group g of t have waited
              description: Their messages cannot be read in time, so AyderQueueBehind cannot fire. Look for a slow or damaged disk.

  - name: trouble in queue groups that have no series
    interval: 1m
    input_series:
      - {series: 'ayder_queue_groups_omitted{instance="a"}', values: '0x10 7x10'}
      - {series: 'ayder_queue_group_dead_letters{topic="t",group="g",instance="a"}', values: '1x21'}
      - {series: 'ayder_queue_group_dead_pending{topic="t",group="g",instance="a"}', values: '0x21'}
      - {series: 'ayder_queue_groups_dead_letters{instance="a"}', values: '1x10 2x10'}
      - {series: 'ayder_queue_groups_expired{instance="a"}', values: '0+1x21'}
      - {series: 'ayder_queue_groups_retried{instance="a"}', values: '0+9x21'}
      - {series: 'ayder_queue_groups_delivered{instance="a"}', values: '0+10x21'}
    alert_rule_test:
      - {eval_time: 10m, alertname: AyderQueueTroubleOmitted}
      - eval_time: 20m
        alertname: AyderQueueTroubleOmitted
        exp_alerts:
          - exp_labels: {severity: warning, trouble: given up on jobs}
            exp_annotations:
              summary: Queue groups have given up on jobs
              description: There are too many groups for each to have series of its own. GET /broker/queues shows them all.
          - exp_labels: {severity: warning, trouble: lost jobs to retention}
            exp_annotations:
              summary: Queue groups have lost jobs to retention
              description: There are too many groups for each to have series of its own. GET /broker/queues shows them all.
          - exp_labels: {severity: warning, trouble: repeated more than half of their deliveries}
            exp_annotations:
              summary: Queue groups have repeated more than half of their deliveries
              description: There are too many groups for each to have series of its own. GET /broker/queues shows them all.

  - name: an old backup
    interval: 1m
    input_series:
      - {series: 'ayder_backup_age_seconds{instance="old"}', values: '0+60x10'}
      - {series: 'ayder_backup_age_seconds{instance="fresh"}', values: '9x10'}
      - {series: 'ayder_backup_interval_seconds{instance="old"}', values: '10x10'}
      - {series: 'ayder_backup_interval_seconds{instance="fresh"}', values: '10x10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: AyderBackupOld
        exp_alerts:
          - exp_labels: {severity: critical, instance: old}
            exp_annotations:
              summary: The backup of old is not keeping up
              description: A lost disk would lose everything since. The server's log says why, unless the upload is just slow.

  - name: tiering is late, and then skips messages under a new leader
    interval: 1m
    input_series:
      - {series: 'ayder_tier_late{instance="a",topic="orders"}', values: '1x30'}
      - {series: 'ayder_tier_late{instance="a",topic="clicks"}', values: '0x30'}
      - {series: 'ayder_tier_skipped_messages_total{instance="a",topic="orders"}', values: '0x10 stale'}
      - {series: 'ayder_tier_skipped_messages_total{instance="b",topic="orders"}', values: '_x11 7x120'}
      - {series: 'ayder_tier_skipped_messages_total{instance="a",topic="clicks"}', values: '3x120'}
    alert_rule_test:
      - eval_time: 20m
        alertname: AyderTieringLate
        exp_alerts:
          - exp_labels: {severity: warning, topic: orders}
            exp_annotations:
              summary: The uploads of orders are late
              description: Retention does not wait for them. The command ayder doctor gives the reason.
      - eval_time: 20m
        alertname: AyderTieringSkippedMessages
        exp_alerts:
          - exp_labels: {severity: warning, topic: orders}
            exp_annotations:
              summary: Messages of orders were deleted before their upload
              description: The files lack them for good. Keep messages longer, or find out with ayder doctor why uploads were late.
      - {eval_time: 90m, alertname: AyderTieringSkippedMessages, exp_alerts: []}

  - name: a file of evicted messages is lost, and eviction is held up
    interval: 1m
    input_series:
      - {series: 'ayder_tier_lost_files{instance="a",topic="orders"}', values: '1x30'}
      - {series: 'ayder_tier_lost_files{instance="a",topic="clicks"}', values: '0x30'}
      - {series: 'ayder_tier_eviction_held{instance="a",topic="orders"}', values: '1x30'}
      - {series: 'ayder_tier_eviction_held{instance="a",topic="clicks"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: AyderTieringLostFiles
        exp_alerts:
          - exp_labels: {severity: critical, topic: orders}
            exp_annotations:
              summary: Evicted messages of orders cannot be read
              description: Their only copy is missing, damaged or archived. The command ayder doctor names the file; put it back from the bucket's older versions.
      - eval_time: 20m
        alertname: AyderTieringEvictionHeld
        exp_alerts:
          - exp_labels: {severity: warning, topic: orders}
            exp_annotations:
              summary: orders keeps more on disk than its limit
              description: The disk fills meanwhile. The command ayder doctor gives the reason.

  - name: full memory
    interval: 1m
    input_series:
      - {series: 'ayder_memory_full{instance="small"}', values: '1x10'}
      - {series: 'ayder_memory_full{instance="large"}', values: '0x10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: AyderMemoryFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: small}
            exp_annotations:
              summary: The memory of small is full
              description: New keys, topics and delayed jobs get 507. Run ayder doctor to see what holds the memory.

  - name: idempotency keys that go early
    interval: 1m
    input_series:
      - {series: 'ayder_idempotency_reach_seconds{instance="busy"}', values: '90x10'}
      - {series: 'ayder_idempotency_window_seconds{instance="busy"}', values: '3600x10'}
      - {series: 'ayder_idempotency_reach_seconds{instance="calm"}', values: '3600x10'}
      - {series: 'ayder_idempotency_window_seconds{instance="calm"}', values: '3600x10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: AyderIdempotencyKeysDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: busy}
            exp_annotations:
              summary: The idempotency keys of busy reach back only 1m 30s
              description: A later retry is stored twice. ayder doctor names the limit to raise.

  - name: one cluster's leader does not hide that another has none
    interval: 1m
    input_series:
      - {series: 'ramforge_ha_role{instance="m1",member_of="main"}', values: 0x9}
      - {series: 'ramforge_ha_role{instance="a1",member_of="a"}', values: 0 0 2x9}
      - {series: 'ramforge_ha_role{instance="b1",member_of="b"}', values: 0 0 stale}
      - {series: 'up{job="ayder-ha",instance="b1",member_of="b"}', values: 1 1 0x9}
    alert_rule_test:
      - {eval_time: 1m, alertname: AyderNoLeader}
      - eval_time: 3m
        alertname: AyderNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, member_of: a}
            exp_annotations:
              summary: There is no leader in the cluster a, so writes fail
              description: &majority A majority of the nodes must run and reach each other on their Raft ports.
          - exp_labels: {severity: critical, member_of: b}
            exp_annotations: {summary: "There is no leader in the cluster b, so writes fail", description: *majority}

  - name: routing fails for a moment, and for good
    interval: 15s
    input_series:
      - {series: 'ayder_routed_failures_total{instance="m1",cluster="a"}', values: 0 50x20}
      - {series: 'ayder_routed_failures_total{instance="m1",cluster="b"}', values: 0+1x20}
      - {series: 'ayder_routes_settled{instance="m1"}', values: 0x4 1x16}
      - {series: 'ayder_routes_settled{instance="a1"}', values: 0x20}
    alert_rule_test:
      - {eval_time: 1m, alertname: AyderRoutingFails}
      - eval_time: 4m
        alertname: AyderRoutingFails
        exp_alerts:
          - exp_labels: {severity: critical, instance: m1, cluster: b}
            exp_annotations:
              summary: m1 cannot forward requests to the cluster b
              description: &check GET /broker/routes?check=1 says which cluster is unreachable or has other routes.
          - exp_labels: {severity: critical, instance: a1}
            exp_annotations: {summary: a1 has routes that are not settled, description: *check}

  - name: a problem that lasts, one that passes, and none
    interval: 1m
    input_series:
      - {series: 'ayder_problems{instance="a",kind="backup",severity="critical"}', values: 1x10}
      - {series: 'ayder_problems{instance="a",kind="runner",severity="warning"}', values: 1 30x9}
      - {series: 'ayder_problems{instance="a",kind="no_leader",severity="critical"}', values: 1 0x9}
      - {series: 'ayder_problems{instance="b",kind="backup",severity="critical"}', values: 0x10}
    alert_rule_test:
      - {eval_time: 4m, alertname: AyderProblem}
      - eval_time: 6m
        alertname: AyderProblem
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, kind: backup}
            exp_annotations:
              summary: a reports a problem of the kind backup
              description: &doctor The command ayder doctor and the console's overview give the reason, and say what to do.
          - exp_labels: {severity: warning, instance: a, kind: runner}
            exp_annotations: {summary: a reports a problem of the kind runner, description: *doctor}
