package config

import (
	"strconv"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/httpparse"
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
// --help. Defaults are texts, parsed like any other value, so that there is one notation; a test parses every one of
// them. A limit or default of another package is read from there; a number written here is the server's own choice.
func table(c *Config) []group {
	return []group{
		{"Listening", listening(c)},
		{"Access", access(c)},
		{"Storage", storage(c)},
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
			"(or -p) port of HTTP, in place of the one in --listen; without both, RF_HTTP_PORT or PORT",
		},
		{
			"tls-listen", "AYDER_TLS_LISTEN", "", text(&c.TLSListen),
			"HTTPS address, host:port; default :1443 if there is a certificate",
		},
		{"tls-cert", "RF_TLS_CERT", "", path(&c.TLSCert), "file with the PEM certificate chain"},
		{"tls-key", "RF_TLS_KEY", "", path(&c.TLSKey), "file with the PEM private key"},
		{
			"kafka-listen", "AYDER_KAFKA_LISTEN", "", text(&c.KafkaListen),
			"address for Kafka clients, host:port; off by default",
		},
		{
			"kafka-advertise", "AYDER_KAFKA_ADVERTISE", "", text(&c.KafkaAdvertise),
			"host:port that Kafka's clients are told to connect to, if not that of --kafka-listen",
		},
		{
			"kafka-tls-listen", "AYDER_KAFKA_TLS_LISTEN", "", text(&c.KafkaTLSListen),
			"host:port of Kafka's protocol over TLS, with the certificate of HTTPS",
		},
		{
			"kafka-tls-advertise", "AYDER_KAFKA_TLS_ADVERTISE", "", text(&c.KafkaTLSAdvertise),
			"like --kafka-advertise, for --kafka-tls-listen",
		},
		{
			"backend", "AYDER_BACKEND", netpoll.BackendAuto,
			choice(&c.Backend, netpoll.BackendAuto, netpoll.BackendUring, netpoll.BackendEvio),
			"how sockets are served; auto: io_uring where the kernel allows it",
		},
		{
			"loops", "AYDER_LOOPS", "0", number(&c.Loops, 0, 1024),
			"(or --workers) event loops, at most " + strconv.Itoa(loopsMax) +
				"; 0: one fewer than the cores, at least one",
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
			"", "RF_BEARER_TOKENS", "", secret(&c.BearerTokens),
			"tokens, t1@role[+role…][/prefix]:t2:…; roles read, write, admin",
		},
		{
			"bearer-tokens-file", "RF_BEARER_TOKENS_FILE", "", path(&c.BearerTokensFile),
			"file with one token per line, read again on SIGHUP",
		},
	}
}

func storage(c *Config) []setting {
	return []setting{
		{"data-dir", "AYDER_DATA_DIR", "./data", path(&c.DataDir), "directory of the log, made if it is missing"},
		{
			"segment-bytes", "AYDER_SEGMENT_BYTES", units.FormatSize(aof.SegmentBytesDefault),
			size(&c.SegmentBytes, 4*mib, aof.SegmentBytesMax), "size of one log segment, zero-filled ahead of use",
		},
		{
			"tail-bytes", "AYDER_TAIL_BYTES", units.FormatSize(aof.TailBytesDefault), size(&c.TailBytes, mib, 1024*gib),
			"newest part of the log that is kept in memory",
		},
		{
			"commits-in-flight", "AYDER_COMMITS_IN_FLIGHT", "2", number(&c.CommitsInFlight, 1, 64),
			"maximum concurrent commits; in a cluster, per loop",
		},
		{
			"commit-timeout", "RF_COMMIT_TIMEOUT_MS", "5000", duration(&c.CommitTimeout, millisecond, hour),
			"longest wait for a commit before 504, and for room in one before 503",
		},
	}
}

func topics(c *Config) []setting {
	d := engine.DefaultConfig()
	return []setting{
		{
			"auto-create", "AYDER_AUTO_CREATE", "true", boolean(&c.AutoCreate),
			"producing to an unknown topic creates it",
		},
		{
			"partitions", "AYDER_PARTITIONS", "8", number(&c.PartitionsDefault, 1, engine.TopicPartitionsMax),
			"partitions of a topic created without a number",
		},
		{
			"rocket", "RF_ROCKET", "false", boolean(&c.Rocket),
			"topics created without a mode keep their messages in memory only",
		},
		{
			"rocket-bytes", "AYDER_ROCKET_BYTES", units.FormatSize(d.RocketBytesMax),
			size(&c.RocketBytes, mib, 1024*gib), "memory of all such topics together; the oldest messages go first",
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
			"group-retention", "AYDER_GROUP_RETENTION_MS", "840h", duration(&c.GroupRetention, 0, 3650*24*hour),
			"how long a group that nobody uses keeps its offsets; 0: forever",
		},
		{
			"commit-is", "RF_COMMIT_IS", "next", choice(&c.CommitIs, "next", "last"),
			"a commit's offset is the next to read, or the last that was processed",
		},
		{
			"compat", "RF_COMPAT", "off", choice(&c.Compat, "off", "c"),
			"c: answer as the C program does; metrics need no token, and --commit-is defaults to last",
		},
	}
}

func cluster(c *Config) []setting {
	d := raftlog.DefaultOptions()
	return []setting{
		{haSwitch, "RF_HA_ENABLED", "false", boolean(&c.HAEnabled), "this node is part of a cluster"},
		{"ha-node-id", "RF_HA_NODE_ID", "", text(&c.HANodeID), "which of the nodes this one is"},
		{
			"ha-nodes", "RF_HA_NODES", "", text(&c.HANodes),
			"id:host:raft_port:priority[:http_port[:https_port]],…; http_port: raft_port+1; [IPv6]",
		},
		{
			"ha-bootstrap-leader", "RF_HA_BOOTSTRAP_LEADER", "false", boolean(&c.HABootstrapLeader),
			"create the cluster at the first start; set it on one node only",
		},
		{
			"ha-forward", "RF_HA_FORWARD", "true", boolean(&c.HAForward),
			"a follower forwards writes to the leader; false: it redirects (307)",
		},
		{
			"ha-write-concern", "RF_HA_WRITE_CONCERN", "", text(&c.HAWriteConcern),
			"nodes that must store a write: 1 the leader, N all; default a majority",
		},
		{
			"ha-dedicated-worker", "RF_HA_DEDICATED_WORKER", "false", boolean(&c.HADedicatedWorker),
			"accepted and ignored: replication never runs on the event loops",
		},
		{"ha-tls", "RF_HA_TLS", "false", boolean(&c.HATLS), "mutual TLS between the nodes"},
		{"ha-tls-ca", "RF_HA_TLS_CA", "", path(&c.HATLSCA), "file with the PEM certificate of the cluster's authority"},
		{"ha-tls-cert", "RF_HA_TLS_CERT", "", path(&c.HATLSCert), "file with the PEM certificate chain of this node"},
		{"ha-tls-key", "RF_HA_TLS_KEY", "", path(&c.HATLSKey), "file with the PEM private key of this node"},
		{
			"raft-leader-sync", "AYDER_RAFT_LEADER_SYNC", "parallel", choice(&c.RaftLeaderSync, "parallel", "serial"),
			"the leader syncs while it replicates, or before",
		},
		{
			"raft-heartbeat-ms", "AYDER_RAFT_HEARTBEAT_MS", formatDuration(d.Heartbeat),
			duration(&c.RaftHeartbeat, raftTimeoutMin, hour), "start an election after this long without a heartbeat",
		},
		{
			"raft-election-ms", "AYDER_RAFT_ELECTION_MS", formatDuration(d.Election),
			duration(&c.RaftElection, raftTimeoutMin, hour), "longest time of one election",
		},
		{
			"raft-lease-ms", "AYDER_RAFT_LEASE_MS", formatDuration(d.Lease),
			duration(&c.RaftLease, raftTimeoutMin, hour), "a leader without a majority for this long steps down",
		},
		{
			"raft-commit-timeout-ms", "AYDER_RAFT_COMMIT_TIMEOUT_MS", formatDuration(d.CommitTimeout),
			duration(&c.RaftCommitTimeout, millisecond, hour), "longest time until idle followers learn of a commit",
		},
		{
			"raft-priority-hold-ms", "AYDER_RAFT_PRIORITY_HOLD_MS", formatDuration(d.PriorityHold),
			duration(&c.RaftPriorityHold, 0, 24*hour),
			"a node of higher priority takes over once healthy for this long; 0: the default",
		},
	}
}

func limits(c *Config) []setting {
	d := httpparse.DefaultLimits()
	return []setting{
		{
			"request-line-bytes", "AYDER_REQUEST_LINE_BYTES", units.FormatSize(int64(d.RequestLineMax)),
			size(&c.RequestLineBytesMax, 512, mib), "longest request line (414)",
		},
		{
			"head-bytes", "AYDER_HEAD_BYTES", units.FormatSize(int64(d.HeadMax)),
			size(&c.HeadBytesMax, headBytesMin, mib), "longest request head (431)",
		},
		{
			"head-fields", "AYDER_HEAD_FIELDS", strconv.Itoa(d.FieldsMax), number(&c.HeadFieldsMax, 8, 1000),
			"most header fields of a request (431)",
		},
		{
			"body-bytes", "AYDER_BODY_BYTES", units.FormatSize(d.BodyMax),
			size(&c.BodyBytesMax, 64*kib, bodyBytesMax()), "longest request body (413)",
		},
		{
			"upload-bytes", "AYDER_UPLOAD_BYTES", units.FormatSize(256 * mib), size(&c.UploadBytes, mib, 1024*gib),
			"memory for all request bodies over 64 KiB in transit (503)",
		},
		{
			"head-timeout", "AYDER_HEAD_TIMEOUT_MS", "10s", duration(&c.HeadTimeout, second, hour),
			"longest time for a request's head to arrive (408)",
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
		{"conns", "AYDER_CONNS", "65536", number(&c.ConnsMax, 1, 10_000_000), "connections at the same time"},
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
			"every answer carries a Server-Timing field",
		},
		{
			"log-level", "AYDER_LOG_LEVEL", "info", choice(&c.LogLevel, "debug", "info", "warn", "error"),
			"lowest level that is logged",
		},
		{"log-format", "AYDER_LOG_FORMAT", "text", choice(&c.LogFormat, "text", "json"), "format of the log lines"},
		{
			"shutdown-timeout", "AYDER_SHUTDOWN_TIMEOUT_MS", "10s", duration(&c.ShutdownTimeout, 0, hour),
			"longest wait for open requests at shutdown",
		},
		{
			"gc-percent", "AYDER_GC_PERCENT", "400", number(&c.GCPercent, 10, 10_000),
			"heap growth in percent that starts a garbage collection",
		},
		{
			"memory-limit", "AYDER_MEMORY_LIMIT", "0", size(&c.MemoryLimit, 0, 1024*gib),
			"soft limit of the Go heap; 0: none",
		},
	}
}
