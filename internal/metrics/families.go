package metrics

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ayder/internal/timing"
)

// family is one metric family: its description, and how its series are read from a sample.
//
// To add a metric, add a row to the table: tests render every row and check its name with promlint.
type family struct {
	name, help string
	desc       *prometheus.Desc
	collect    func(s *Sample, out *series)
}

// families lists every ayder_ metric but ayder_build_info, which needs no sample.
var families = []family{
	gauge("ready", "Whether the server is ready to serve (1) or not (0).",
		func(s *Sample) float64 { return flag(s.Ready) }),
	labelled("problems", "Problems that this node knows of; GET /admin/problems has their reasons.",
		collectProblems, "kind", "severity"),
	labelled("backend_info", "The network backend in use and why it was chosen; always 1.",
		collectBackend, "backend", "reason"),
	gauge("loops", "Event loops that run.", func(s *Sample) float64 { return float64(s.Loops) }),
	gauge("shards", "Event loops that own partitions and keys.", func(s *Sample) float64 { return float64(s.Shards) }),
	labelled("certificate_expiry_timestamp_seconds", "Expiry time of a certificate in use.",
		collectCertificates, "use"),

	labelled("http_requests_total", "Responses by route and status.", collectRequests, "route", "status"),
	labelled("http_stage_duration_seconds", "Time that requests spent in each stage.", collectStages,
		"route", "stage"),
	labelled("slow_requests_total", "Requests of HTTP and Kafka that took longer than --slow-after.", collectSlow,
		"cause"),
	counter("http_received_bytes_total", "Bytes received from clients.",
		func(s *Sample) float64 { return float64(s.Network.BytesReceived) }),
	counter("http_sent_bytes_total", "Bytes sent to clients.",
		func(s *Sample) float64 { return float64(s.Network.BytesSent) }),
	gauge("http_connections", "Open connections.",
		func(s *Sample) float64 { return float64(s.Network.Conns) }),
	gauge("http_connections_max", "The limit of connections, fitted to memory and open files.",
		func(s *Sample) float64 { return float64(s.Network.ConnsMax) }),
	counter("http_connections_accepted_total", "Connections accepted.",
		func(s *Sample) float64 { return float64(s.Network.ConnsAccepted) }),
	counter("http_connections_refused_total", "Connections refused because of the limit.",
		func(s *Sample) float64 { return float64(s.Network.ConnsRefused) }),
	counter("auth_failures_total", "Requests rejected for a missing token or role.",
		sum(func(c *Counters) uint64 { return c.AuthFailures.Load() })),
	counter("rate_limited_total", "Requests rejected by their token's limits.",
		sum(func(c *Counters) uint64 { return c.RateLimited.Load() })),

	kafkaFamily("connections", "Open connections of Kafka clients.", collectKafkaConns, "listener"),
	kafkaFamily("requests_total", "Kafka requests, by the first error code in the response; 0 is none.",
		collectKafkaRequests, "request", "code"),
	kafkaFamily("request_duration_seconds", "Time until a Kafka request's response, with the wait that it asked for.",
		collectKafkaDurations, "request"),
	kafkaCounter("received_bytes_total", "Bytes received from Kafka clients.",
		func(k *KafkaStats) uint64 { return k.BytesReceived.Load() }),
	kafkaCounter("sent_bytes_total", "Bytes sent to Kafka clients.",
		func(k *KafkaStats) uint64 { return k.BytesSent.Load() }),
	kafkaCounter("disconnects_total", "Kafka clients that the server has disconnected; its log says why.",
		func(k *KafkaStats) uint64 { return k.Disconnects.Load() }),
	kafkaCounter("redirects_total", "Partitions for which this node has sent a Kafka consumer to a follower.",
		func(k *KafkaStats) uint64 { return k.Redirects.Load() }),
	kafkaCounter("fetch_partitions_total", "Partitions that Kafka fetches have looked at, with or without records.",
		func(k *KafkaStats) uint64 { return k.FetchedPartitions.Load() }),
	kafkaGauge("fetch_sessions", "Kafka consumers' fetch sessions.",
		func(k *KafkaStats) int64 { return k.Sessions.Load() }),
	kafkaGauge("fetch_session_partitions", "Partitions in fetch sessions.",
		func(k *KafkaStats) int64 { return k.SessionPartitions.Load() }),
	kafkaCounter("fetch_sessions_refused_total", "Fetch sessions that were refused or ended for lack of memory.",
		func(k *KafkaStats) uint64 { return k.SessionsRefused.Load() }),

	counter("messages_appended_total", "Messages accepted.",
		sum(func(c *Counters) uint64 { return c.MessagesAppended.Load() })),
	counter("appended_bytes_total", "Bytes of values and keys accepted, before compression.",
		sum(func(c *Counters) uint64 { return c.BytesAppended.Load() })),
	counter("messages_consumed_total", "Messages delivered to consumers.",
		sum(func(c *Counters) uint64 { return c.MessagesConsumed.Load() })),
	counter("consumed_bytes_total", "Bytes of values and keys delivered to consumers, before compression.",
		sum(func(c *Counters) uint64 { return c.BytesConsumed.Load() })),
	counter("duplicates_total", "Produce requests answered from the idempotency window.",
		sum(func(c *Counters) uint64 { return c.Duplicates.Load() })),
	counter("atomic_requests_total", "Atomic requests whose conditions held, without duplicates.",
		sum(func(c *Counters) uint64 { return c.AtomicRequests.Load() })),
	counter("atomic_rounds_total", "Times that several loops were paused for atomic requests.",
		sum(func(c *Counters) uint64 { return c.AtomicRounds.Load() })),
	counter("forwarded_total", "Requests forwarded to the loop that owns their partition.",
		sum(func(c *Counters) uint64 { return c.ForwardedOut.Load() })),
	counter("group_members_expired_total", "Group members removed because their session expired.",
		sum(func(c *Counters) uint64 { return c.MembersExpired.Load() })),

	counter("commits_total", "Batches made durable.",
		sumCommits(func(c *CommitStats) uint64 { return c.Commits.Load() })),
	counter("commit_failures_total",
		"Batches that failed to commit, or whose outcome is unknown.",
		sumCommits(func(c *CommitStats) uint64 { return c.Failures.Load() })),
	counter("commit_timeouts_total", "Requests that timed out waiting for their commit.",
		sum(func(c *Counters) uint64 { return c.CommitTimeouts.Load() })),
	histogram("commit_sync_duration_seconds", "Time from submitting a batch until it is durable.", 1e9,
		func(c *CommitStats) *Histogram { return c.SyncNs }),
	histogram("commit_batch_messages", "Messages per batch.", 1,
		func(c *CommitStats) *Histogram { return c.BatchMessages }),
	histogram("commit_batch_bytes", "Bytes written per batch.", 1,
		func(c *CommitStats) *Histogram { return c.BatchBytes }),
	gauge("streams_open", "Open streaming responses (SSE and NDJSON).",
		gaugeOf(func(c *Counters) int64 { return c.Streams.Load() })),
	gauge("pattern_stream_partitions", "Partitions that the open streams of patterns follow.",
		gaugeOf(func(c *Counters) int64 { return c.Tailed.Load() })),
	gauge("retention_waiting_partitions", "Partitions in which retention is waiting for a running export.",
		gaugeOf(func(c *Counters) int64 { return c.RetentionWaiting.Load() })),
	gauge("long_polls_waiting", "Long polls waiting for messages.",
		gaugeOf(func(c *Counters) int64 { return c.Waiting.Load() })),
	gauge("poll_series", "Members whose polls continue one another, and so cost only what they return.",
		gaugeOf(func(c *Counters) int64 { return c.Series.Load() })),
	counter("poll_series_refused_total", "Polls that asked to begin a series when the memory for series was used up.",
		sum(func(c *Counters) uint64 { return c.SeriesRefused.Load() })),
	counter("binary_batches_total", "Batches that producers have sent in binary form, with format=batch.",
		sum(func(c *Counters) uint64 { return c.BinaryBatches.Load() })),
	counter("page_saved_bytes_total", "Bytes that binary pages have saved by carrying batches compressed, as stored.",
		sum(func(c *Counters) uint64 { return c.PageBytesSaved.Load() })),
	counter("pages_streamed_total", "Pages that were sent as part of a longer response, as stream_ms asks for.",
		sum(func(c *Counters) uint64 { return c.PagesStreamed.Load() })),
	counter("pages_shared_total", "Pages of polls whose messages were already encoded for another group.",
		sum(func(c *Counters) uint64 { return c.PagesShared.Load() })),
	counter("response_compression_in_bytes_total", "Bytes of pages and streams that the server has tried to compress.",
		sum(func(c *Counters) uint64 { return c.CompressionIn.Load() })),
	counter("response_compression_out_bytes_total", "Bytes that were sent for those pages and streams.",
		sum(func(c *Counters) uint64 { return c.CompressionOut.Load() })),
	gauge("requests_held", "Requests waiting for a leader, or for a write that they must see or follow.",
		gaugeOf(func(c *Counters) int64 { return c.Held.Load() })),
	counter("produces_held_total", "Produces that were held because they had overtaken the call in their after.",
		sum(func(c *Counters) uint64 { return c.HeldForOrder.Load() })),
	counter("produces_out_of_order_total", "Produces that were refused because the call in their after was not stored.",
		sum(func(c *Counters) uint64 { return c.OutOfOrder.Load() })),
	labelled("queue_depth", "Entries in a bounded queue.", collectQueues, "queue", "loop"),

	gauge("response_room_bytes", "Memory for responses that are being made or sent.",
		func(s *Sample) float64 { return float64(s.ResponseMemory.Limit) }),
	gauge("response_room_used_bytes", "How much of that memory is reserved.",
		func(s *Sample) float64 { return float64(s.ResponseMemory.Used) }),
	gauge("response_room_waiting", "Requests and streams that wait for memory for a response.",
		func(s *Sample) float64 { return float64(s.ResponseMemory.Waiting) }),
	gauge("queries_running", "Queries and joins in progress.",
		func(s *Sample) float64 { return float64(s.Queries.Running) }),
	gauge("queries_waiting", "Queries and joins waiting for a worker thread.",
		func(s *Sample) float64 { return float64(s.Queries.Waiting) }),
	counter("queries_total", "Queries and joins finished, successfully or not.",
		func(s *Sample) float64 { return float64(s.Queries.Ended) }),
	counter("queries_refused_total", "Queries and joins that did not get a worker thread in time.",
		func(s *Sample) float64 { return float64(s.Queries.Refused) }),
	counter("query_messages_scanned_total", "Messages scanned by queries and joins.",
		func(s *Sample) float64 { return float64(s.Queries.Scanned) }),
	counter("query_seconds_total", "Total evaluation time across all threads.",
		func(s *Sample) float64 { return float64(s.Queries.WorkedNs) / 1e9 }),

	perRunner("failing", "Whether the runner cannot work (1) or can (0).", prometheus.GaugeValue,
		func(r *Runner) float64 { return flag(r.Failing) }),
	perRunner("paused", "Whether the runner is paused (1) or not (0).", prometheus.GaugeValue,
		func(r *Runner) float64 { return flag(r.Paused) }),
	perRunner("successes_total", "Ticks, deliveries or exchanges under this leader.", prometheus.CounterValue,
		func(r *Runner) float64 { return float64(r.Successes) }),
	perRunner("failures_total", "Attempts that failed under this leader.", prometheus.CounterValue,
		func(r *Runner) float64 { return float64(r.Failures) }),
	perRunner("last_success_timestamp_seconds", "When the runner last succeeded under this leader, or 0.",
		prometheus.GaugeValue, func(r *Runner) float64 { return float64(r.LastSuccessMs) / 1e3 }),
	labelled("schedule_skipped_ticks_total", "Ticks skipped under this leader, because the group was busy.",
		func(s *Sample, out *series) {
			for _, r := range s.Runners {
				if r.Kind == "schedule" {
					out.add(prometheus.CounterValue, float64(r.Skipped), r.Name)
				}
			}
		}, "name"),

	labelled("edges", "Links of other servers that call this one.", func(s *Sample, out *series) {
		for state, n := range s.EdgesByState {
			out.add(prometheus.GaugeValue, float64(n), state)
		}
	}, "state"),
	perEdge("silent", "Whether the edge has stopped calling (1) or not (0).",
		func(e Edge) float64 { return flag(e.Silent) }),
	perEdge("last_contact_timestamp_seconds", "When the edge last called.",
		func(e Edge) float64 { return float64(e.LastContactMs) / 1e3 }),

	perLink("lag_messages", "Messages that the link has yet to copy.", func(l Link) float64 { return float64(l.Lag) }),
	perLink("lost_messages", "Messages that were deleted or skipped before the link had copied them.",
		func(l Link) float64 { return float64(l.Lost) }),
	perLink("warning", "Whether the link has a warning (1) or not (0).",
		func(l Link) float64 { return flag(l.Warning) }),
	perLink("last_contact_timestamp_seconds", "When the link last heard from its remote under this leader, or 0.",
		func(l Link) float64 { return float64(l.LastContactMs) / 1e3 }),

	labelled("routes_settled", "Whether this cluster has given up and taken over all that its routes say (1).",
		func(s *Sample, out *series) {
			if s.Routing != nil {
				out.add(prometheus.GaugeValue, flag(s.Routing.Settled))
			}
		}),
	perCluster("requests_total", "Requests that this node was to forward to another cluster.",
		func(r Routed) uint64 { return r.Requests }),
	perCluster("failures_total", "Those of them that the cluster has not answered, or has refused for its routes.",
		func(r Routed) uint64 { return r.Failures }),

	backupFamily("age_seconds", "Time since the continuous backup last had every write.", prometheus.GaugeValue,
		func(b *Backup) float64 { return b.Age.Seconds() }),
	backupFamily("interval_seconds", "Time between two of its uploads.", prometheus.GaugeValue,
		func(b *Backup) float64 { return b.Every.Seconds() }),
	backupFamily("index", "Index of the last frame that it is known to have.", prometheus.GaugeValue,
		func(b *Backup) float64 { return float64(b.Index) }),
	backupFamily("failing", "Whether its last round has failed (1); the log says why.", prometheus.GaugeValue,
		func(b *Backup) float64 { return flag(b.Failing) }),
	backupFamily("requests_total", "Its requests; a listing counts once.", prometheus.CounterValue,
		func(b *Backup) float64 { return float64(b.Requests) }),
	backupFamily("uploaded_bytes_total", "Bytes that it has uploaded.", prometheus.CounterValue,
		func(b *Backup) float64 { return float64(b.Bytes) }),

	labelled("tier_topics", "Topics that are tiered or have files, by state.", collectTierStates, "state"),
	tierGauge("topics_omitted", "Tiered topics omitted from the metrics because there are too many.",
		func(t *Tiering) float64 { return float64(t.Omitted) }),
	tierGauge("files", "Files in the store, with those of deleted topics.",
		func(t *Tiering) float64 { return float64(t.Files) }),
	tierGauge("bytes", "Size of those files.", func(t *Tiering) float64 { return float64(t.Bytes) }),
	tierCounter("uploads_total", "Files that this node has uploaded.", func(w *TierWork) uint64 { return w.Uploads }),
	tierCounter("uploaded_bytes_total", "Their size.", func(w *TierWork) uint64 { return w.UploadedBytes }),
	tierCounter("deleted_files_total", "Files that it has deleted.", func(w *TierWork) uint64 { return w.Deleted }),
	tierCounter("requests_total", "Its requests to the store; a listing counts once.",
		func(w *TierWork) uint64 { return w.Requests }),
	tierCounter("failures_total", "Its attempts at a topic's work that have failed.",
		func(w *TierWork) uint64 { return w.Failures }),
	tierCounter("evicted_files_total", "Files whose messages it has evicted from the disks.",
		func(w *TierWork) uint64 { return w.Evictions }),
	tierCounter("reread_files_total", "Files of evicted messages that it has read again, to find damage.",
		func(w *TierWork) uint64 { return w.Scrubbed }),
	tierReadFamily("requests_total", "This node's requests to the store for readers of evicted messages.",
		func(r *TierReads) uint64 { return r.Requests }),
	tierReadFamily("bytes_total", "Bytes that those have downloaded.", func(r *TierReads) uint64 { return r.Bytes }),
	tierReadFamily("failures_total", "Those of them that have failed.",
		func(r *TierReads) uint64 { return r.Failures }),
	tierReadFamily("hits_total", "Times that a read has found evicted messages in memory.",
		func(r *TierReads) uint64 { return r.Hits }),
	tierReadFamily("misses_total", "Times that it had to wait for them.",
		func(r *TierReads) uint64 { return r.Misses }),
	tierReadFamily("damaged_total", "Reads that have met a missing or damaged file.",
		func(r *TierReads) uint64 { return r.Damaged }),
	tierReadFamily("waiting", "Reads that wait for the store.", func(r *TierReads) uint64 { return uint64(r.Waiting) }),
	perTieredTopic("local_bytes", "The topic's messages on disk, before compression.",
		func(t *TieredTopic) float64 { return float64(t.LocalBytes) }),
	perTieredTopic("evicted_bytes", "Its messages that are only in the store, before compression.",
		func(t *TieredTopic) float64 { return float64(t.EvictedBytes) }),
	perTieredTopic("eviction_held", "Whether an eviction is due, and cannot happen (1) or not (0).",
		func(t *TieredTopic) float64 { return flag(t.EvictionHeld) }),
	perTieredTopic("lost_files", "Files that were the only copy of messages, and are missing, damaged or archived.",
		func(t *TieredTopic) float64 { return float64(t.LostFiles) }),
	perTieredTopic("topic_bytes", "Size of the topic's files in the store.",
		func(t *TieredTopic) float64 { return float64(t.Bytes) }),
	perTieredTopic("lag_messages", "Messages that have yet to be uploaded.",
		func(t *TieredTopic) float64 { return float64(t.LagMessages) }),
	perTieredTopic("lag_seconds", "Age of the oldest of them.",
		func(t *TieredTopic) float64 { return float64(t.LagMs) / 1e3 }),
	perTieredTopic("late", "Whether that is over a minute beyond the topic's upload_ms (1) or not (0).",
		func(t *TieredTopic) float64 { return flag(t.Late) }),
	perTieredTopic("skipped_messages_total", "Messages that were deleted before their upload.",
		func(t *TieredTopic) float64 { return float64(t.Skipped) }),

	labelled("push_requests_total", "Requests to push endpoints that have ended.", collectPushRequests, "result"),
	pushFamily("request_seconds_total", "Time that those requests have taken.", prometheus.CounterValue,
		func(p *Push) float64 { return float64(p.Micros.Load()) / 1e6 }),
	pushFamily("open_requests", "Requests to push endpoints that wait for their response.", prometheus.GaugeValue,
		func(p *Push) float64 { return float64(p.Open.Load()) }),
	pushFamily("breaker_trips_total", "Times that the breaker of an endpoint has opened.", prometheus.CounterValue,
		func(p *Push) float64 { return float64(p.Trips.Load()) }),
	pushFamily("interrupted_requests_total", "Late requests that were ended early, to make room for others.",
		prometheus.CounterValue, func(p *Push) float64 { return float64(p.Interrupted.Load()) }),

	perPipeline("pipeline_lag_messages", "Messages that the pipeline has not read yet.",
		func(p *Pipeline) float64 { return float64(p.Lag) }),
	perPipeline("pipeline_rows", "Rows that the pipeline has written.",
		func(p *Pipeline) float64 { return float64(p.Rows) }),
	perPipeline("pipeline_failed", "Whether the pipeline has failed (1) or not (0).",
		func(p *Pipeline) float64 { return flag(p.State == "failed") }),
	perPipeline("pipeline_waiting", "Whether it is held up, as by a lack of memory (1); only the leader knows.",
		func(p *Pipeline) float64 { return flag(p.HeldUp) }),
	perPipeline("pipeline_paused", "Whether the pipeline is paused (1) or not (0).",
		func(p *Pipeline) float64 { return flag(p.Paused) }),
	perPipeline("pipeline_late_messages_total", "Messages that came after their windows had closed.",
		func(p *Pipeline) float64 { return float64(p.Late) }),
	perPipeline("pipeline_skipped_messages_total", "Messages that the pipeline could not decode, or that had no time.",
		func(p *Pipeline) float64 { return float64(p.Skipped) }),
	perPipeline("pipeline_lost_messages_total", "Messages that were deleted before the pipeline read them.",
		func(p *Pipeline) float64 { return float64(p.Lost) }),
	perPipeline("pipeline_lost_pending_messages", "Deleted messages that will count as lost when it reads on.",
		func(p *Pipeline) float64 { return float64(p.LostPending) }),
	perPipeline("pipeline_unusable_values_total", "Values that did not fit their use, and counted as null.",
		func(p *Pipeline) float64 { return float64(p.Unusable) }),
	perPipeline("pipeline_missing_fields_total", "Fields that the pipeline reads, and that a message lacked.",
		func(p *Pipeline) float64 { return float64(p.Missing) }),
	perPipeline("pipeline_missed_lookups_total", "Lookups that found no row in their table.",
		func(p *Pipeline) float64 { return float64(p.Missed) }),
	perPipeline("pipeline_input_changed", "Whether its input is not what it needs (1); only the leader knows.",
		func(p *Pipeline) float64 { return flag(p.InputChanged) }),
	perPipeline("pipeline_memory_bytes", "Memory that the pipeline's state takes on this node.",
		func(p *Pipeline) float64 { return float64(p.MemoryBytes) }),
	gauge("pipelines_memory_bytes", "Memory that the states of all pipelines have reserved.",
		func(s *Sample) float64 { return float64(s.PipelineMemory) }),
	gauge("pipelines_memory_limit_bytes", "The most that they may reserve; 0 is no limit.",
		func(s *Sample) float64 { return float64(s.PipelineMemoryLimit) }),

	perQueueGroup("waiting", "Messages waiting for a worker.",
		func(q *QueueGroup) float64 { return float64(q.Waiting) }),
	perQueueGroup("in_flight", "Messages taken by workers and not yet settled.",
		func(q *QueueGroup) float64 { return float64(q.InFlight) }),
	perQueueGroup("delayed", "Messages waiting out a delay, or the backoff after a failed attempt.",
		func(q *QueueGroup) float64 { return float64(q.Delayed) }),
	labelled("queue_group_oldest_seconds", "Age of the oldest waiting message; absent while it is unknown.",
		func(s *Sample, out *series) {
			for _, q := range s.QueueGroups {
				if q.OldestMs != nil {
					out.add(prometheus.GaugeValue, float64(*q.OldestMs)/1e3, q.Topic, q.Group)
				}
			}
		}, "topic", "group"),
	perQueueGroup("dead_letters", "Dead letters that have not been returned to the queue.",
		func(q *QueueGroup) float64 { return float64(q.DeadLetters) }),
	perQueueGroup("dead_pending", "Abandoned messages not yet written to the dead-letter topic.",
		func(q *QueueGroup) float64 { return float64(q.DeadPending) }),
	perQueueGroup("delivered_total", "Attempts.",
		func(q *QueueGroup) float64 { return float64(q.Delivered) }),
	perQueueGroup("retried_total", "Delivery attempts after a message's first.",
		func(q *QueueGroup) float64 { return float64(q.Retried) }),
	perQueueGroup("acked_total", "Messages acknowledged.",
		func(q *QueueGroup) float64 { return float64(q.Acked) }),
	perQueueGroup("dead_total", "Messages written to the dead-letter topic.",
		func(q *QueueGroup) float64 { return float64(q.Dead) }),
	perQueueGroup("expired_total", "Messages that retention removed before they were done.",
		func(q *QueueGroup) float64 { return float64(q.Expired) }),
	perQueueGroup("cancelled_total", "Messages that were cancelled or purged.",
		func(q *QueueGroup) float64 { return float64(q.Cancelled) }),
	perQueueGroup("paused", "1 while the group is paused.",
		func(q *QueueGroup) float64 { return flag(q.Paused) }),
	labelled("queue_group_limited", "1 while the group is at this limit, and hands out no new jobs; else absent.",
		func(s *Sample, out *series) {
			for _, q := range s.QueueGroups {
				if q.Limit != "" {
					out.add(prometheus.GaugeValue, 1, q.Topic, q.Group, q.Limit)
				}
			}
		}, "topic", "group", "limit"),
	gauge("queue_groups_omitted", "Queue groups omitted from the metrics because there are too many.",
		func(s *Sample) float64 { return float64(s.QueueGroupsOmitted) }),
	ofQueueGroups("waiting", "Messages waiting for a worker, in all queue groups.",
		func(t *QueueTotals) uint64 { return t.Waiting }),
	ofQueueGroups("dead_letters", "Dead letters of all queue groups, including those not yet written.",
		func(t *QueueTotals) uint64 { return t.DeadLetters }),
	ofQueueGroups("delivered", "Attempts of all queue groups that exist.",
		func(t *QueueTotals) uint64 { return t.Delivered }),
	ofQueueGroups("retried", "Attempts after a message's first, of all queue groups that exist.",
		func(t *QueueTotals) uint64 { return t.Retried }),
	ofQueueGroups("expired", "Messages that retention removed before they were done, in all queue groups that exist.",
		func(t *QueueTotals) uint64 { return t.Expired }),

	gauge("log_last_index", "Index of the last frame handed to the log.",
		func(s *Sample) float64 { return float64(s.Log.LastIndex) }),
	gauge("log_durable_index", "Index up to which the log is durable.",
		func(s *Sample) float64 { return float64(s.Log.DurableIndex) }),
	counter("log_writes_total", "Synced writes to the log. One may hold the batches of several loops.",
		func(s *Sample) float64 { return float64(s.Log.Writes) }),
	gauge("log_write_window", "Synced writes that may be at the disk at a time, as the server has found it to take.",
		func(s *Sample) float64 { return float64(s.Log.WriteWindow) }),
	gauge("commit_window", "Commits that may overlap. In a cluster they include replication, and the leader's counts.",
		func(s *Sample) float64 { return float64(s.Log.CommitWindow) }),
	gauge("commit_spacing_seconds", "Time between commits on a disk that limits its writes; 0 if they are not spaced.",
		func(s *Sample) float64 { return float64(s.CommitSpacingNs) / 1e9 }),
	gauge("log_fetch_window_bytes", "Bytes of old messages that may be read ahead at a time; less while writes suffer.",
		func(s *Sample) float64 { return float64(s.Log.FetchWindowBytes) }),
	counter("log_appended_bytes_total", "Segment space consumed by frames and the gaps between them.",
		func(s *Sample) float64 { return float64(s.Log.AppendedBytes) }),
	gauge("log_disk_bytes", "Size of the log's segments.",
		func(s *Sample) float64 { return float64(s.Log.DiskBytes) }),
	gauge("log_freeing_bytes", "Space of removed files that is still being given back.",
		func(s *Sample) float64 { return float64(s.Log.FreeingBytes) }),
	labelled("housekeeping_bytes_total", "Bytes that background work has read, written or freed.",
		collectHousekeeping(func(t TaskBytes) uint64 { return t.Bytes }), "task"),
	labelled("housekeeping_urgent_bytes_total", "Those of them for which it did not give way to commits, to keep up.",
		collectHousekeeping(func(t TaskBytes) uint64 { return t.Urgent }), "task"),
	gauge("housekeeping_rest_factor", "How many times as long as it works background work rests; 0 without commits.",
		func(s *Sample) float64 { return float64(s.Log.RestFactor) }),
	gauge("log_compressed_bytes", "Size of the segments that are compressed.",
		func(s *Sample) float64 { return float64(s.Log.ColdBytes) }),
	gauge("log_compressed_original_bytes", "Size that those segments would have without compression.",
		func(s *Sample) float64 { return float64(s.Log.ColdPlainBytes) }),
	counter("batch_compressed_bytes_total", "Size of the batches that this node has stored compressed, as the leader.",
		sum(func(c *Counters) uint64 { return c.CompressedBytes.Load() })),
	counter("batch_compressed_original_bytes_total", "Size that those batches would have without compression.",
		sum(func(c *Counters) uint64 { return c.CompressedPlainBytes.Load() })),
	counter("batch_decompressed_bytes_total", "Bytes of stored batches that were decompressed for readers.",
		func(s *Sample) float64 { return float64(s.Log.ExpandedBytes) }),
	counter("log_cache_hits_total", "Reads of old keys, appends of durable streams and jobs that needed no file.",
		func(s *Sample) float64 { return float64(s.Log.CacheHits) }),
	gauge("log_damaged_segments", "Segments that are known to be damaged.",
		func(s *Sample) float64 { return float64(s.Log.Damaged) }),
	counter("log_refilled_segments_total", "Damaged segments that were refilled from other nodes.",
		func(s *Sample) float64 { return float64(s.Log.Refilled) }),
	counter("log_erasures_total", "Calls of /admin/erase that have run to their end.",
		func(s *Sample) float64 { return float64(s.Log.Erasures) }),
	gauge("log_erase_kept", "Files, streams and pipelines that the last call of /admin/erase could not erase.",
		func(s *Sample) float64 { return float64(s.Log.Unerased) }),
	gauge("log_quarantine_bytes", "Size of damaged files in quarantine; nothing reads them.",
		func(s *Sample) float64 { return float64(s.Log.AsideBytes) }),
	counter("cleaner_scans_total", "Scans of compacted partitions.",
		func(s *Sample) float64 { return float64(s.Cleaner.Scans) }),
	counter("cleaner_read_bytes_total", "Bytes of messages that those scans have read.",
		func(s *Sample) float64 { return float64(s.Cleaner.ReadBytes) }),
	counter("cleaner_failures_total", "Scans that have failed. The log says why.",
		func(s *Sample) float64 { return float64(s.Cleaner.Failures) }),
	counter("cleaner_forced_total", "Times that segments were rewritten however little of them was dead.",
		func(s *Sample) float64 { return float64(s.Cleaner.Forced) }),
	gauge("cleaner_dirty_bytes", "Bytes of compacted topics that are not scanned yet.",
		func(s *Sample) float64 { return float64(s.Cleaner.DirtyBytes) }),
	gauge("cleaner_list_bytes", "Memory for the lists of live offsets.",
		func(s *Sample) float64 { return float64(s.Cleaner.ListBytes) }),
	gauge("cleaner_waiting_partitions", "Partitions whose tombstones wait for older messages to leave a node.",
		func(s *Sample) float64 { return float64(s.Cleaner.Waiting) }),
	labelled("disk_free_bytes", "Free space on the log's file system.",
		collectDisk(func(l *Log) uint64 { return l.FreeBytes })),
	labelled("disk_size_bytes", "Size of the log's file system.",
		collectDisk(func(l *Log) uint64 { return l.SizeBytes })),
	gauge("storage_failed", "Whether the log has stopped after a failed sync (1) or not (0).",
		func(s *Sample) float64 { return flag(s.Log.Failed) }),

	gauge("topics", "Topics.", func(s *Sample) float64 { return float64(s.Topics) }),
	gauge("kv_keys", "Keys in the key-value store.", func(s *Sample) float64 { return float64(s.Keys) }),
	gauge("memory_budget_bytes", "Memory that the server has sized itself for; 0 if that is unknown.",
		func(s *Sample) float64 { return float64(s.MemoryBudget) }),
	gauge("memory_full", "Whether writes that need more memory are refused (1) or not (0).",
		func(s *Sample) float64 { return flag(s.MemoryFull) }),
	gauge("memory_stored_bytes", "What the keys, topics and other things that clients have stored count for.",
		func(s *Sample) float64 { return float64(s.MemoryStored) }),
	gauge("memory_stored_limit_bytes", "The count at which memory is full; 0 is no limit.",
		func(s *Sample) float64 { return float64(s.MemoryStoredMax) }),
	labelled("memory_held_bytes", "Estimate of what each kind of thing holds of the heap.",
		collectMemoryHeld, "kind"),
	gauge("sessions", "Sessions whose last calls are remembered; a client has one for each call at a time.",
		func(s *Sample) float64 { return float64(s.Sessions) }),
	counter("sessions_evicted_total", "Sessions, or their offsets, evicted for lack of memory; retries are uncertain.",
		func(s *Sample) float64 { return float64(s.SessionsEvicted) }),
	gauge("job_memory_bytes", "Memory that the delayed, blocked and leased jobs of all queue groups count for.",
		func(s *Sample) float64 { return float64(s.JobBytes) }),
	gauge("job_memory_limit_bytes", "Memory for jobs; near it, large queue groups look at no new messages.",
		func(s *Sample) float64 { return float64(s.JobBytesMax) }),
	gauge("idempotency_keys", "Idempotency keys that are remembered.",
		func(s *Sample) float64 { return float64(s.Idempotency.Keys) }),
	gauge("idempotency_key_memory_bytes", "Memory that idempotency keys count for.",
		func(s *Sample) float64 { return float64(s.Idempotency.Bytes) }),
	gauge("idempotency_key_memory_limit_bytes", "Memory for idempotency keys; in a cluster, the smallest of any node.",
		func(s *Sample) float64 { return float64(s.Idempotency.BytesMax) }),
	counter("idempotency_keys_dropped_total", "Idempotency keys that a limit has dropped before their window ended.",
		func(s *Sample) float64 { return float64(s.Idempotency.Dropped) }),
	gauge("idempotency_reach_seconds", "Age below which every idempotency key is remembered; at most the window.",
		func(s *Sample) float64 { return float64(s.Idempotency.ReachMs) / 1000 }),
	gauge("idempotency_window_seconds", "How long an idempotency key should be remembered.",
		func(s *Sample) float64 { return float64(s.Idempotency.WindowMs) / 1000 }),
	gauge("rocket_memory_bytes", "Memory used by the messages of rocket topics.",
		func(s *Sample) float64 { return float64(s.RocketBytes) }),
	gauge("partitions", "Partitions.", func(s *Sample) float64 { return float64(s.partitions()) }),
	gauge("partitions_omitted", "Partitions omitted from the metrics because there are too many.",
		func(s *Sample) float64 { return float64(s.partitions() - len(shown(s.Partitions))) }),
	perPartition("partition_earliest_offset", "First offset that can be read.",
		func(p *Partition) uint64 { return p.EarliestOffset }),
	perPartition("partition_next_offset", "Offset that the next message will get.",
		func(p *Partition) uint64 { return p.NextOffset }),
	perPartition("partition_bytes", "Bytes retained, before compression, with evicted ones.",
		func(p *Partition) uint64 { return p.Bytes }),
	labelled("group_lag_messages", "Messages that a group has not committed yet.", collectGroupLags,
		"group", "topic", "partition"),
	perGroupLoss("group_lost_messages_total", "Messages that were deleted before the group had committed them.",
		prometheus.CounterValue, func(g *GroupLoss) float64 { return float64(g.Lost) }),
	perGroupLoss("group_last_loss_timestamp_seconds", "When the group was last overtaken, or committed past a loss.",
		prometheus.GaugeValue, func(g *GroupLoss) float64 { return float64(g.LostAtMs) / 1e3 }),
	perGroupLoss("group_at_risk_messages", "Messages that the group has not committed, and that will soon be deleted.",
		prometheus.GaugeValue, func(g *GroupLoss) float64 { return float64(g.AtRisk) }),
	labelled("group_members", "Members of a group, over HTTP or Kafka's protocol.", collectGroupMembers, "group"),
	gauge("group_lags_omitted", "Group partitions omitted from the metrics because there are too many.",
		func(s *Sample) float64 {
			return float64(max(s.GroupLagsTotal, len(s.GroupLags)) - min(len(s.GroupLags), GroupLagsMax))
		}),
}

// The rest are the kinds of rows and the readers with labels.

func gauge(name, help string, read func(*Sample) float64) family {
	return single(name, help, prometheus.GaugeValue, read)
}

func counter(name, help string, read func(*Sample) float64) family {
	return single(name, help, prometheus.CounterValue, read)
}

func single(name, help string, kind prometheus.ValueType, read func(*Sample) float64) family {
	return labelled(name, help, func(s *Sample, out *series) {
		out.add(kind, read(s))
	})
}

func labelled(name, help string, collect func(*Sample, *series), labels ...string) family {
	name = "ayder_" + name
	return family{name, help, prometheus.NewDesc(name, help, labels, nil), collect}
}

// histogram is a family that adds up one histogram of every loop; perUnit of its values are one of
// the metric's unit.
func histogram(name, help string, perUnit float64, of func(*CommitStats) *Histogram) family {
	return labelled(name, help, func(s *Sample, out *series) {
		var total histogramSnapshot
		for _, c := range s.Commits {
			total.add(of(c).snapshot())
		}
		count, buckets := total.cumulative(perUnit)
		out.addHistogram(count, float64(total.Sum)/perUnit, buckets)
	})
}

func perCluster(name, help string, read func(Routed) uint64) family {
	return labelled("routed_"+name, help, func(s *Sample, out *series) {
		if s.Routing != nil {
			for _, r := range s.Routing.Clusters {
				out.add(prometheus.CounterValue, float64(read(r)), r.Cluster)
			}
		}
	}, "cluster")
}

func perEdge(name, help string, read func(Edge) float64) family {
	return labelled("edge_"+name, help, func(s *Sample, out *series) {
		for _, e := range s.Edges {
			out.add(prometheus.GaugeValue, read(e), e.Topic, e.Name, e.Direction)
		}
	}, "topic", "name", "direction")
}

func perLink(name, help string, read func(Link) float64) family {
	return labelled("link_"+name, help, func(s *Sample, out *series) {
		for _, l := range s.Links {
			out.add(prometheus.GaugeValue, read(l), l.Name)
		}
	}, "name")
}

func perRunner(name, help string, typ prometheus.ValueType, read func(*Runner) float64) family {
	return labelled("runner_"+name, help, func(s *Sample, out *series) {
		for i := range s.Runners {
			out.add(typ, read(&s.Runners[i]), s.Runners[i].Kind, s.Runners[i].Name)
		}
	}, "kind", "name")
}

func perPipeline(name, help string, read func(*Pipeline) float64) family {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return labelled(name, help, func(s *Sample, out *series) {
		for i := range s.Pipelines {
			out.add(kind, read(&s.Pipelines[i]), s.Pipelines[i].Name)
		}
	}, "pipeline")
}

func perQueueGroup(name, help string, read func(*QueueGroup) float64) family {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return labelled("queue_group_"+name, help, func(s *Sample, out *series) {
		for i := range s.QueueGroups {
			q := &s.QueueGroups[i]
			out.add(kind, read(q), q.Topic, q.Group)
		}
	}, "topic", "group")
}

func ofQueueGroups(name, help string, read func(*QueueTotals) uint64) family {
	return labelled("queue_groups_"+name, help, func(s *Sample, out *series) {
		if s.QueueTotals != nil {
			out.add(prometheus.GaugeValue, float64(read(s.QueueTotals)))
		}
	})
}

func perPartition(name, help string, read func(*Partition) uint64) family {
	return labelled(name, help, func(s *Sample, out *series) {
		for i := range shown(s.Partitions) {
			p := &s.Partitions[i]
			out.add(prometheus.GaugeValue, float64(read(p)), p.Topic, strconv.Itoa(int(p.Partition)))
		}
	}, "topic", "partition")
}

func shown(partitions []Partition) []Partition {
	return partitions[:min(len(partitions), PartitionsMax)]
}

func collectGroupLags(s *Sample, out *series) {
	for _, g := range s.GroupLags[:min(len(s.GroupLags), GroupLagsMax)] {
		out.add(prometheus.GaugeValue, float64(g.Messages), g.Group, g.Topic, strconv.Itoa(int(g.Partition)))
	}
}

func collectGroupMembers(s *Sample, out *series) {
	for group, n := range s.GroupMembers {
		out.add(prometheus.GaugeValue, float64(n), group)
	}
}

// collectDisk reports nothing where the file system does not say.
func collectDisk(read func(*Log) uint64) func(*Sample, *series) {
	return func(s *Sample, out *series) {
		if s.Log.SizeBytes > 0 {
			out.add(prometheus.GaugeValue, float64(read(&s.Log)))
		}
	}
}

func collectCertificates(s *Sample, out *series) {
	for _, c := range s.Certificates {
		out.add(prometheus.GaugeValue, float64(c.NotAfter.Unix()), c.Use)
	}
}

func collectMemoryHeld(s *Sample, out *series) {
	for kind, bytes := range s.MemoryHeld {
		out.add(prometheus.GaugeValue, float64(bytes), kind)
	}
}

func collectBackend(s *Sample, out *series) {
	out.add(prometheus.GaugeValue, 1, s.Backend, s.BackendReason)
}

// collectRequests reports the statuses that occurred: the full product of routes and statuses would
// be a thousand series of zeros.
func collectRequests(s *Sample, out *series) {
	for route, name := range s.Routes {
		for kind := range statusKinds {
			total := uint64(0)
			for _, c := range s.Counters {
				total += c.requests[route*statusKinds+kind].Load()
			}
			if total > 0 {
				out.add(prometheus.CounterValue, float64(total), name, statusLabel(kind))
			}
		}
	}
}

// stageBoundsNs are the buckets of the stage histograms: close around what a synced write takes,
// wide elsewhere.
var stageBoundsNs = []int64{
	10_000, 25_000, 50_000, 100_000, 200_000, 300_000, 400_000, 500_000, 750_000,
	1_000_000, 2_000_000, 5_000_000, 10_000_000, 20_000_000, 50_000_000, 100_000_000, 200_000_000, 500_000_000,
	1_000_000_000, 5_000_000_000, 30_000_000_000,
}

func collectStages(s *Sample, out *series) {
	if s.Timing == nil {
		return
	}
	for route := range min(s.Timing.Routes(), len(s.Routes)) {
		for stage := range timing.Stage(timing.StageCount) {
			st := s.Timing.Stats(route, stage)
			if st.Count == 0 {
				continue
			}
			buckets := make(map[float64]uint64, len(stageBoundsNs))
			for i, n := range s.Timing.Cumulative(route, stage, stageBoundsNs) {
				buckets[seconds(stageBoundsNs[i])] = n
			}
			out.addHistogram(uint64(st.Count), seconds(st.SumNs), buckets, s.Routes[route], stage.String())
		}
	}
}

func collectQueues(s *Sample, out *series) {
	for _, q := range s.Queues {
		out.add(prometheus.GaugeValue, float64(q.Depth), q.Name, strconv.Itoa(q.Loop))
	}
}

func sum(read func(*Counters) uint64) func(*Sample) float64 {
	return func(s *Sample) float64 {
		total := uint64(0)
		for _, c := range s.Counters {
			total += read(c)
		}
		return float64(total)
	}
}

func gaugeOf(read func(*Counters) int64) func(*Sample) float64 {
	return func(s *Sample) float64 {
		total := int64(0)
		for _, c := range s.Counters {
			total += read(c)
		}
		return float64(total)
	}
}

func sumCommits(read func(*CommitStats) uint64) func(*Sample) float64 {
	return func(s *Sample) float64 {
		total := uint64(0)
		for _, c := range s.Commits {
			total += read(c)
		}
		return float64(total)
	}
}

func flag(on bool) float64 {
	if on {
		return 1
	}
	return 0
}

func seconds(ns int64) float64 { return float64(ns) / 1e9 }
