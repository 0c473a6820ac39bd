package config

import (
	"strconv"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/slow"
	"ayder/internal/units"
	"ayder/netpoll"
	"ayder/raftlog"
)

// setting is one row of the table.
type setting struct {
	flag    string // without the dashes; empty: environment only
	env     string // canonical name; the other prefix is read too
	initial string // the default, as a user would write it
	to      value  // where the value goes and what it may be
	help    string // one line, without a full stop
}

// group is a titled run of rows.
type group struct {
	title    string
	settings []setting
}

// clusterTitle is the group of the settings that mean nothing on a single node.
const clusterTitle = "Cluster"

// haSwitch is the one among them that decides whether the others count.
const haSwitch = "ha-enabled"

// table binds every setting to its field of c.
//
// A row reads: flag, environment variable, default, type with bounds, help. The order and the groups are those of
// --help, after its common settings. Defaults are texts, parsed like any other value, so that there is one notation; a
// test parses every one of them. Another package's limit or default is taken from that package; a number written here
// is the server's own choice.
func table(c *Config) []group {
	return []group{
		{"Listening", listening(c)},
		{"Access", access(c)},
		{"Storage", storage(c)},
		{"Backup", backup(&c.Backup)},
		{"Tiering", tiering(&c.Tier)},
		{"Topics", topics(c)},
		{clusterTitle, cluster(c)},
		{"Limits", limits(c)},
		{"Operation", operation(c)},
	}
}

func listening(c *Config) []setting {
	return []setting{
		{
			"listen", "AYDER_LISTEN", "", text(&c.Listen),
			"HTTP address, host:port; default :1109, or 127.0.0.1:1109 in dev mode",
		},
		{
			"port", "AYDER_PORT", "0", number(&c.Port, 0, portMax),
			"(or -p) HTTP port, overriding the one in --listen; without either, AYDER_HTTP_PORT or PORT",
		},
		{
			"listen-default", "AYDER_LISTEN_DEFAULT", "", text(&c.ListenDefault),
			"the HTTP address without --listen, whose port gives way to PORT; the image sets it",
		},
		{
			"tls-listen", "AYDER_TLS_LISTEN", "", text(&c.TLSListen),
			"HTTPS address, host:port; default :1443 if there is a certificate",
		},
		{"tls-cert", "AYDER_TLS_CERT", "", path(&c.TLSCert), "file with the PEM certificate chain"},
		{"tls-key", "AYDER_TLS_KEY", "", path(&c.TLSKey), "file with the PEM private key"},
		{
			"kafka-listen", "AYDER_KAFKA_LISTEN", "", text(&c.Kafka.Listen),
			"address for Kafka clients, host:port; off by default",
		},
		{
			"kafka-advertise", "AYDER_KAFKA_ADVERTISE", "", text(&c.Kafka.Advertise),
			"host:port advertised to Kafka clients; default --kafka-listen",
		},
		{
			"kafka-tls-listen", "AYDER_KAFKA_TLS_LISTEN", "", text(&c.KafkaTLS.Listen),
			"address for Kafka clients over TLS, host:port; uses the HTTPS certificate",
		},
		{
			"kafka-tls-advertise", "AYDER_KAFKA_TLS_ADVERTISE", "", text(&c.KafkaTLS.Advertise),
			"like --kafka-advertise, for --kafka-tls-listen",
		},
		{
			"kafka-internal-listen", "AYDER_KAFKA_INTERNAL_LISTEN", "", text(&c.KafkaInternal.Listen),
			"address for Kafka clients on another network, such as that of containers",
		},
		{
			"kafka-internal-advertise", "AYDER_KAFKA_INTERNAL_ADVERTISE", "", text(&c.KafkaInternal.Advertise),
			"like --kafka-advertise, for --kafka-internal-listen",
		},
		{
			"kafka-rack", "AYDER_KAFKA_RACK", "", text(&c.KafkaRack),
			"Kafka consumers with this client.rack read from this node; default its node id",
		},
		{
			"kafka-compressed-fetch", "AYDER_KAFKA_COMPRESSED_FETCH", "false", boolean(&c.KafkaCompressedFetch),
			"send stored batches to Kafka consumers compressed; every consumer needs all four codecs",
		},
		{
			"kafka-join-delay", "AYDER_KAFKA_JOIN_DELAY_MS", "3000", duration(&c.KafkaJoinDelay, 0, hour),
			"how long a Kafka group waits for more members after its first has joined",
		},
		{
			"kafka-session", "AYDER_KAFKA_SESSION_MS", "45000",
			duration(&c.KafkaSession, 3*time.Second, hour/2),
			"how long a Kafka member with group.protocol=consumer may be silent",
		},
		{
			"backend", "AYDER_BACKEND", netpoll.BackendAuto,
			choice(&c.Backend, netpoll.BackendAuto, netpoll.BackendUring, netpoll.BackendEvio),
			"network backend; auto: io_uring if the kernel allows it",
		},
		{
			"loops", "AYDER_LOOPS", "0", number(&c.Loops, 0, 1024),
			"(or --workers) event loops, at most " + strconv.Itoa(loopsMax) +
				"; 0: one fewer than the cores, at least one",
		},
		{
			"shards", "AYDER_SHARDS", "0", number(&c.Shards, 0, 1024),
			"how many loops own partitions and keys; 0: one in " + strconv.Itoa(loopsPerShard),
		},
		{
			"cors-origin", "AYDER_CORS_ORIGIN", "", text(&c.CORSOrigin),
			"origins allowed by CORS, separated by commas, or *; off by default",
		},
	}
}

func access(c *Config) []setting {
	return []setting{
		{
			"dev", "AYDER_DEV", "false", boolean(&c.Dev),
			"without tokens, allow addresses other than loopback (token: dev)",
		},
		{
			"", "AYDER_BEARER_TOKENS", "", secret(&c.BearerTokens),
			"tokens, t1@role[+role…][/prefix]:t2:…; roles view, group, read, write, admin",
		},
		{
			"bearer-tokens-file", "AYDER_BEARER_TOKENS_FILE", "", path(&c.BearerTokensFile),
			"file with one token per line, reloaded when it changes",
		},
		{
			"", "AYDER_KAFKA_ANONYMOUS_TOKEN", "", secret(&c.Kafka.Anonymous),
			"the token that clients of --kafka-listen act as without a login; off by default",
		},
		{
			"", "AYDER_KAFKA_TLS_ANONYMOUS_TOKEN", "", secret(&c.KafkaTLS.Anonymous),
			"the same for --kafka-tls-listen",
		},
		{
			"", "AYDER_KAFKA_INTERNAL_ANONYMOUS_TOKEN", "", secret(&c.KafkaInternal.Anonymous),
			"the same for --kafka-internal-listen",
		},
		{
			"remotes-file", "AYDER_REMOTES_FILE", "", path(&c.RemotesFile),
			"file with the names and URLs for push, links and routes, reloaded when it changes",
		},
		{
			"routes-file", "AYDER_ROUTES_FILE", "", path(&c.RoutesFile),
			"file that gives prefixes of names to clusters among the remotes, reloaded when it changes",
		},
		{
			"cluster-name", "AYDER_CLUSTER_NAME", "", text(&c.ClusterName),
			"the remote that this node belongs to; by default, the one that lists its --listen address",
		},
		{
			"signing-key-file", "AYDER_SIGNING_KEY_FILE", "", path(&c.SigningKeyFile),
			"file with 32 or more random characters, which push needs for signing",
		},
		{
			"push-public", "AYDER_PUSH_PUBLIC", "false", boolean(&c.PushPublic),
			"let push post to any https URL with a public address",
		},
	}
}

func storage(c *Config) []setting {
	return []setting{
		{"data-dir", "AYDER_DATA_DIR", "./data", path(&c.DataDir), "directory of the log, created if missing"},
		{
			"segment-bytes", "AYDER_SEGMENT_BYTES", units.FormatSize(aof.SegmentBytesDefault),
			size(&c.SegmentBytes, segmentBytesMin, aof.SegmentBytesMax),
			"size of one log segment, allocated ahead of use; less with little memory or disk",
		},
		{
			"compress-after", "AYDER_COMPRESS_AFTER_MS", "auto",
			compressValue{&c.CompressAfter},
			"age from which segments are compressed; auto: 1h",
		},
		{
			"compress-batches", "AYDER_COMPRESS_BATCHES", "auto", choice(&c.CompressBatches, "auto", "on", "off"),
			"store large batches compressed; auto: on",
		},
		{
			"tail-bytes", "AYDER_TAIL_BYTES", units.FormatSize(aof.TailBytesDefault), size(&c.TailBytes, mib, 1024*gib),
			"how much of the newest log data to keep in memory",
		},
		{
			"commits-in-flight", "AYDER_COMMITS_IN_FLIGHT", "2", number(&c.CommitsInFlight, 1, 64),
			"overlapping commits; unset, up to 16 on a slow disk or network; if set, even to 2, a limit",
		},
		{
			"busy-poll", "AYDER_BUSY_POLL_MS", "0", duration(&c.BusyPoll, 0, 10*millisecond),
			"a single node polls for commits quicker than this; 0: never",
		},
		{
			"commit-timeout", "AYDER_COMMIT_TIMEOUT_MS", "5000", duration(&c.CommitTimeout, millisecond, hour),
			"how long to wait for a commit (then 504), or for space in a batch (then 503)",
		},
	}
}

func topics(c *Config) []setting {
	d := engine.DefaultConfig()
	return []setting{
		{
			"auto-create", "AYDER_AUTO_CREATE", "true", boolean(&c.AutoCreate),
			"create a topic on the first produce to it",
		},
		{
			"partitions", "AYDER_PARTITIONS", "8", number(&c.PartitionsDefault, 1, engine.TopicPartitionsMax),
			"default number of partitions for new topics",
		},
		{
			"rocket", "AYDER_ROCKET", "false", boolean(&c.Rocket),
			"new topics default to rocket mode (in memory only)",
		},
		{
			"rocket-bytes", "AYDER_ROCKET_BYTES", units.FormatSize(d.RocketBytesMax),
			size(&c.RocketBytes, mib, 1024*gib), "total memory for rocket topics; " +
				"the oldest messages are dropped first",
		},
		{
			"idempotency-window", "AYDER_IDEMPOTENCY_WINDOW_MS",
			formatDuration(time.Duration(d.IdemWindowMs) * millisecond), duration(&c.IdempotencyWindow, 0, 30*24*hour),
			"how long an idempotency key is remembered; 0: the default",
		},
		{
			"idempotency-keys", "AYDER_IDEMPOTENCY_KEYS", strconv.Itoa(d.IdemKeysMax),
			number(&c.IdempotencyKeys, 0, 100_000_000), "idempotency keys remembered per partition; 0: the default",
		},
		{
			"idempotency-bytes", "AYDER_IDEMPOTENCY_BYTES", units.FormatSize(d.IdemBytesMax),
			size(&c.IdempotencyBytes, mib, 1024*gib),
			"memory for all idempotency keys, taken from the busiest; the default follows the machine's",
		},
		{
			"group-retention", "AYDER_GROUP_RETENTION_MS", "840h", duration(&c.GroupRetention, 0, 3650*24*hour),
			"how long an unused group keeps its offsets; 0: forever",
		},
		{
			"commit-is", "AYDER_COMMIT_IS", "next", choice(&c.CommitIs, "next", "last"),
			"whether a committed offset is the next to read or the last processed",
		},
		{
			"compat", "AYDER_COMPAT", "off", choice(&c.Compat, "off", "c"),
			"c: respond like the C program; metrics need no token, and --commit-is defaults to last",
		},
	}
}

func cluster(c *Config) []setting {
	d := raftlog.DefaultOptions()
	return []setting{
		{haSwitch, "AYDER_HA_ENABLED", "false", boolean(&c.HAEnabled), "this node is part of a cluster"},
		{"ha-node-id", "AYDER_HA_NODE_ID", "", text(&c.HANodeID), "this node's id in --ha-nodes"},
		{
			"ha-nodes", "AYDER_HA_NODES", "", text(&c.HANodes),
			"id:host:raft_port:priority[:http_port[:https_port]],…; http_port: raft_port+1; [IPv6]",
		},
		{
			"ha-founder", "AYDER_HA_FOUNDER", "", text(&c.HAFounder),
			"id of the node that creates the cluster, if all share their settings",
		},
		{
			"ha-bootstrap-leader", "AYDER_HA_BOOTSTRAP_LEADER", "false", boolean(&c.HABootstrapLeader),
			"create the cluster at the first start; set it on one node only",
		},
		{
			"ha-forward", "AYDER_HA_FORWARD", "true", boolean(&c.HAForward),
			"followers forward writes to the leader; false: they redirect (307)",
		},
		{
			"ha-write-concern", "AYDER_HA_WRITE_CONCERN", "", text(&c.HAWriteConcern),
			"nodes that must store a write: 1 the leader, N all; default a majority",
		},
		{
			"ha-dedicated-worker", "AYDER_HA_DEDICATED_WORKER", "false", boolean(&c.HADedicatedWorker),
			"accepted and ignored: replication never runs on the event loops",
		},
		{"ha-tls", "AYDER_HA_TLS", "false", boolean(&c.HATLS), "mutual TLS between the nodes"},
		{"ha-tls-ca", "AYDER_HA_TLS_CA", "", path(&c.HATLSCA), "file with the cluster's PEM CA certificate"},
		{"ha-tls-cert", "AYDER_HA_TLS_CERT", "", path(&c.HATLSCert), "file with this node's PEM certificate chain"},
		{"ha-tls-key", "AYDER_HA_TLS_KEY", "", path(&c.HATLSKey), "file with this node's PEM private key"},
		{
			"raft-leader-sync", "AYDER_RAFT_LEADER_SYNC", "parallel", choice(&c.RaftLeaderSync, "parallel", "serial"),
			"whether the leader syncs while replicating or before",
		},
		{
			"raft-heartbeat-ms", "AYDER_RAFT_HEARTBEAT_MS", formatDuration(d.Heartbeat),
			duration(&c.RaftHeartbeat, raftTimeoutMin, hour), "start an election after this long without a heartbeat",
		},
		{
			"raft-election-ms", "AYDER_RAFT_ELECTION_MS", formatDuration(d.Election),
			duration(&c.RaftElection, raftTimeoutMin, hour), "election timeout",
		},
		{
			"raft-lease-ms", "AYDER_RAFT_LEASE_MS", formatDuration(d.Lease),
			duration(&c.RaftLease, raftTimeoutMin, hour),
			"a leader steps down after this long without a majority; its crash pauses writes as long",
		},
		{
			"raft-commit-timeout-ms", "AYDER_RAFT_COMMIT_TIMEOUT_MS", formatDuration(d.CommitTimeout),
			duration(&c.RaftCommitTimeout, millisecond, hour),
			"idle followers learn of a commit within about three times this",
		},
		{
			"raft-priority-hold-ms", "AYDER_RAFT_PRIORITY_HOLD_MS", formatDuration(d.PriorityHold),
			duration(&c.RaftPriorityHold, 0, 24*hour),
			"a higher-priority node takes over after being healthy this long; 0: the default",
		},
	}
}

func limits(c *Config) []setting {
	d := httpparse.DefaultLimits()
	return []setting{
		{
			"request-line-bytes", "AYDER_REQUEST_LINE_BYTES", units.FormatSize(int64(d.RequestLineMax)),
			size(&c.RequestLineBytesMax, 512, mib), "maximum request line size (414)",
		},
		{
			"head-bytes", "AYDER_HEAD_BYTES", units.FormatSize(int64(d.HeadMax)),
			size(&c.HeadBytesMax, headBytesMin, mib), "maximum request head size (431)",
		},
		{
			"head-fields", "AYDER_HEAD_FIELDS", strconv.Itoa(d.FieldsMax), number(&c.HeadFieldsMax, 8, 1000),
			"maximum header fields per request (431)",
		},
		{
			"body-bytes", "AYDER_BODY_BYTES", units.FormatSize(d.BodyMax),
			size(&c.BodyBytesMax, 64*kib, bodyBytesMax()),
			"maximum request body size (413); at most a quarter of a segment",
		},
		{
			"upload-bytes", "AYDER_UPLOAD_BYTES", units.FormatSize(256 * mib), size(&c.UploadBytes, mib, 1024*gib),
			"memory for all request bodies over 64 KiB in transit (503)",
		},
		{
			"head-timeout", "AYDER_HEAD_TIMEOUT_MS", "10s", duration(&c.HeadTimeout, second, hour),
			"time limit for receiving a request head (408)",
		},
		{
			"idle-timeout", "AYDER_IDLE_TIMEOUT_MS", "120s", duration(&c.IdleTimeout, second, 24*hour),
			"close a connection that is idle for this long",
		},
		{
			"stream-poll-timeout", "AYDER_STREAM_POLL_TIMEOUT_MS", "20s",
			duration(&c.StreamPollTimeout, time.Millisecond, 300*second),
			"how long a long poll of a durable stream waits for data",
		},
		{"conns", "AYDER_CONNS", "65536", number(&c.ConnsMax, 1, 10_000_000), "maximum concurrent connections"},
		{
			"output-bytes", "AYDER_OUTPUT_BYTES", units.FormatSize(netpoll.OutputMaxDefault),
			size(&c.OutputBytesMax, 64*kib, gib), "stop reading a connection that has this much unsent output",
		},
	}
}

func operation(c *Config) []setting {
	return []setting{
		{
			"server-timing", "AYDER_SERVER_TIMING", "true", boolean(&c.ServerTiming),
			"add a Server-Timing header to every response",
		},
		{
			"slow-after", "AYDER_SLOW_AFTER_MS", strconv.FormatInt(slow.AfterDefault.Milliseconds(), 10),
			duration(&c.SlowAfter, millisecond, hour),
			"a request that takes longer goes into the slow log, GET /admin/slow",
		},
		{
			"slow-problem-after", "AYDER_SLOW_PROBLEM_AFTER_MS", formatDuration(slow.ProblemAfterDefault),
			duration(&c.SlowProblemAfter, 0, hour),
			"a minute in which most requests take longer is a problem; 0: never",
		},
		{
			"log-level", "AYDER_LOG_LEVEL", "info", choice(&c.LogLevel, "debug", "info", "warn", "error"),
			"lowest level that is logged; audit lines always are",
		},
		{"log-format", "AYDER_LOG_FORMAT", "text", choice(&c.LogFormat, "text", "json"), "format of the log lines"},
		{
			"shutdown-timeout", "AYDER_SHUTDOWN_TIMEOUT_MS", "10s", duration(&c.ShutdownTimeout, 0, hour),
			"how long to wait for open requests at shutdown",
		},
		{
			"gc-percent", "AYDER_GC_PERCENT", "400", number(&c.GCPercent, 10, 10_000),
			"heap growth in percent that starts a garbage collection; by default more in a cluster",
		},
		{
			"memory-limit", "AYDER_MEMORY_LIMIT", "0", size(&c.MemoryLimit, 0, 1024*gib),
			"memory for the whole server, which other defaults follow; 0: the container's or machine's",
		},
	}
}
