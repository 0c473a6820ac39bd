package server

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"time"

	"ayder/aof"
	"ayder/api"
	"ayder/api/plain"
	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/clock"
	"ayder/internal/metrics"
	"ayder/internal/slow"
	"ayder/internal/textfile"
	"ayder/kafka"
	"ayder/link"
	"ayder/netpoll"
	"ayder/push"
	"ayder/raftlog"
	"ayder/server/config"
	"ayder/tier"
)

// Options are a node's settings, and all that it takes from the process around it.
type Options struct {
	Config            config.Config // as parsed; Open resolves it
	Logger            *slog.Logger  // must not block, because loops and Raft use it
	Version, Revision string        // of the program

	// Fatal is called when a cluster node must not continue, because its disk failed or hangs. It ends the node at
	// once, so that another one takes over.
	Fatal func(error)
	// Restart ends a cluster node at once and opens it again, because its log must be replaced. If that works, the old
	// node must never reach its disk or the other nodes again. A program achieves that by not returning.
	Restart func() error
	// BeforeReplay is called once the number of loops is known, before the log is read. It may be nil.
	BeforeReplay func(c *config.Config)

	MemoryBytes int64 // see MachineMemory; 0: unknown
	// MemoryHeld is the bytes of the live heap and the stacks, for the metrics. Nil: that is unknown.
	MemoryHeld func() int64

	// The remaining fields are for tests. Their zero values stand for the machine and the usual pauses.
	FS             aof.FS
	OtherFS        aof.FS // has the files that the settings name outside the data directory; nil: FS
	Clock          clock.Clock
	Peers          Network
	RetentionPause time.Duration  // between checks of the retention policies
	BackupStore    objstore.Store // in place of the one that the settings name
	TierStore      objstore.Store // likewise
	TierFileBytes  int            // in place of the budget's share
	TierPlace      string         // for a file system without inodes; see tier.Options.Place
	SessionBytes   int            // in place of the budget's share
	PipelineBytes  int64          // likewise
	MemoryFull     func() bool    // makes the memory count as full, whatever is stored
	// Simulated keeps the server from reading its process and its machine: /proc and /sys, the limit of open files, and
	// the statistics of Go's runtime. They would differ between two runs with one seed.
	Simulated bool
	// LaterRelease has the node claim the next version of the node protocol, so that a cluster's version can rise.
	LaterRelease bool
	// See raftlog.Options for these two.
	RaftExtraTimeout func(leader string) time.Duration
	ClockSkew        func() time.Duration

	finishingRestore bool // the mark of an unfinished restore in the data directory is this start's own
}

func (o *Options) raftVersion() raftlog.Version {
	if o.LaterRelease {
		return raftlog.NewestVersion + 1
	}
	return raftlog.NewestVersion
}

// Network carries Raft's connections between nodes.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

type tcp struct{}

func (tcp) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (tcp) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (o *Options) setDefaults() {
	o.FS = cmp.Or(o.FS, aof.OS())
	o.OtherFS = cmp.Or(o.OtherFS, o.FS)
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.Peers = cmp.Or[Network](o.Peers, tcp{})
	if o.MemoryFull == nil {
		o.MemoryFull = func() bool { return false }
	}
	if o.MemoryHeld == nil {
		o.MemoryHeld = func() int64 { return 0 }
	}
}

// files are those of OtherFS.
func (o *Options) files() textfile.Files {
	return func(path string) (io.ReadCloser, error) { return aof.OpenReader(o.OtherFS, path) }
}

// SettingsError is an error of Open that only other settings can mend, so trying again is pointless.
type SettingsError struct{ Err error }

// Error returns the text of the cause.
func (e SettingsError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e SettingsError) Unwrap() error { return e.Err }

// resolveConfig checks the settings together, logs any warnings, and loads the tokens.
func resolveConfig(o *Options) (*auth.Tokens, error) {
	c, logger := &o.Config, o.Logger
	if err := c.ResolveWith(o.files()); err != nil {
		return nil, err
	}
	if err := checkFrame(c); err != nil {
		return nil, err
	}
	logSizes(c, logger)
	for _, w := range c.Warnings() {
		logger.Warn(w)
	}
	if c.DevMode() {
		logger.Warn("no tokens are configured: the token is \"dev\" and has full access", "listen", c.Listen)
	}
	return loadTokens(o.files(), c, logger)
}

// receiveBuffersMin take in what a connection may send in one turn.
const receiveBuffersMin = 128

// loopsPerSparedOwner is how many loops must feed a shard for its owner to be the limit.
const loopsPerSparedOwner = 5

// sparedLoops is how many owners take no new connections. Where loops wait for a core, that would only add wake-ups.
func sparedLoops(c *config.Config, cores int) int {
	if c.Loops < loopsPerSparedOwner*c.Shards || c.Loops > cores {
		return 0
	}
	return c.Shards
}

func (s *Server) networkOptions() netpoll.Options {
	c := &s.o.Config
	o := netpoll.Options{
		Addr: c.Listen, Backend: c.Backend, Loops: c.Loops, ConnsMax: c.ConnsMax, OutputMax: c.OutputBytesMax,
		InputMax: c.HeadBytesMax + int(api.EnvelopeBytesMax(c.BodyBytesMax, c.HeadBytesMax)), Logger: s.o.Logger,
		OwnFiles: forwardConns(&s.o) + routedConns(&s.o) + 2*pushRequests(&s.o),
		AltAddr:  c.Kafka.Listen, AltTLSAddr: c.KafkaTLS.Listen, Alt2Addr: c.KafkaInternal.Listen,
		ConnsReserve:   api.ConnsReserve,
		Spared:         sparedLoops(c, s.cores),
		PoolBytes:      c.Budget().Share(netpoll.PoolBytesDefault),
		ReceiveBuffers: max(c.Budget().Share(netpoll.ReceiveBuffers), receiveBuffersMin),
		OnStall:        s.onStall, StallNs: slow.StallNs(c.SlowAfter),
	}
	if s.secrets.https != nil {
		o.TLSAddr = c.TLSListen
		o.TLSConfig = s.secrets.https.config()
		o.NotTLS = api.NotTLS()
	}
	return o
}

func (s *Server) brokerOptions() broker.Options {
	c := &s.o.Config
	st := s.store
	cores := s.cores
	o := broker.Options{
		Engine: st.engine, Loops: c.Loops, Logger: s.o.Logger, Clock: s.o.Clock, RetentionNs: int64(s.o.RetentionPause),
		OpenLog: st.openLog, NewReader: st.newReader, LogErr: st.log.Err, Prepared: st.log.ReadyForWrites,
		ReadCost: st.log.ReadCost, Remote: st.remote,
		Slow: s.slow, NoInodes: st.log.OutOfInodes,
		Shortage: st.shortage, ShortBatchBytes: aof.ShortBatchBytes, FrameBytesMax: frameBytesMax(c),
		QueryWorkers: broker.QueryWorkersFor(cores), Cores: cores, Background: background,
		Window: st.window(), CommitTimeoutNs: int64(c.CommitTimeout), BusyPollNs: busyPollNs(s.o.root(), c, cores),
		AutoCreate: c.AutoCreate, DefaultPartitions: uint32(c.PartitionsDefault), GroupRetention: c.GroupRetention,
		Recovered: st.checkpoints.newest.Load(), Memory: c.Budget(), MemoryFull: st.memoryFull,
		PipelineBytes: cmp.Or(s.o.PipelineBytes, c.PipelineBytes()),
		ClockNotes:    st.loadClockNotes(), KeepClockNotes: st.keepClockNotes, UploadBytes: c.UploadBytes,
		TagTopics: s.servesKafka(), RestoredTo: st.restoredTo(), CompressBatches: c.CompressBatches != "off",
		RunnersFit: broker.RunnersFor(c.HeapBytes()), ExplainMemory: s.explainMemory, Version: s.o.raftVersion(),
		IndexBytes: s.indexLimit, FullForMessages: st.memory.fullForMessages,
	}
	o.Runners = map[string]broker.RunFunc{
		broker.ScheduleKind: broker.RunSchedule, push.Kind: s.secrets.push.Run, link.Kind: s.secrets.links.Run,
		tier.Kind: st.tiers.Run,
	}
	if c.HeapBytes() > 0 {
		o.QueryBytes = s.queryLimit
	}
	o.Creators = s.secrets.tokens
	o.Needs, o.OnApplied = s.secrets.links.Needs, st.tiers.Wake
	if router := s.secrets.router; router != nil {
		o.CheckHome = router.CheckHome
	}
	if c.Rocket {
		o.DefaultMode = engine.Rocket
	}
	if cl := st.cluster; cl != nil { // its node does not exist yet, so no method value may be taken
		o.Cluster, o.WriteDisks = cl, c.HA.WriteConcern
		o.ClockCorrection = func() time.Duration { return cl.ClockCorrection() }
		o.UnusedElsewhere = cl.unusedElsewhere
	}
	return o
}

// shutdownLinger is how long idle connections stay open for one more request at shutdown. Most active clients send
// something within it, and it is short enough for an operator.
const shutdownLinger = time.Second

// followerApplyTime is how long a follower may need to apply a write, once the leader has told it of the commit.
const followerApplyTime = 100 * time.Millisecond

func (s *Server) apiOptions(e *metrics.Exposition) api.Options {
	c := &s.o.Config
	return api.Options{
		Options: plain.Options{
			Exposition: e, Backup: s.store, Storage: s.store, Self: s.self, Observe: s.observe,
			CommitIsLast: c.CommitIs == "last", DevMode: c.DevMode(), Push: s.secrets.push, Links: s.secrets.links,
			Tiers: s.store.tiers, TierReads: s.store.remote.Stats,
			Router: s.secrets.router, Erase: s.store.erase, Edges: s.secrets.edges,
			Problems: s.problems, Host: s.checkHost, Peers: s.newPeers(),
			CheckDirectory: s.store.log.CheckDirectory,
		},
		HTTP: httpparse.Limits{
			RequestLineMax: c.RequestLineBytesMax, HeadMax: c.HeadBytesMax, FieldsMax: c.HeadFieldsMax,
			BodyMax: c.BodyBytesMax,
		},
		HeaderNs: int64(c.HeadTimeout), IdleNs: int64(c.IdleTimeout),
		LastCallNs:   int64(min(shutdownLinger, c.ShutdownTimeout/4)),
		ElectionNs:   int64(c.RaftHeartbeat + c.RaftElection),
		CatchUpNs:    int64(followerApplyTime + 2*c.RaftCommitTimeout),
		StreamPollNs: int64(c.StreamPollTimeout), OpenStreams: c.OpenStreams(), Proxy: newProxy(&s.o, s.secrets),
		Tokens: s.secrets.tokens, ServerTiming: c.ServerTiming, CORSOrigin: c.CORSOrigin, LikeC: c.Compat == "c",
	}
}

func (s *Server) servesKafka() bool {
	c := &s.o.Config
	return c.Kafka.Listen+c.KafkaTLS.Listen+c.KafkaInternal.Listen != ""
}

// withKafka adds the Kafka front end to the HTTP front end's loops, if a Kafka listener is configured.
func (s *Server) withKafka(http *api.Server) netpoll.Handler {
	c := &s.o.Config
	if !s.servesKafka() {
		kafka.Coordinate(s.broker)
		return http
	}
	for name, l := range c.KafkaListeners() {
		if l.Listen != "" {
			s.o.Logger.Info("serving Kafka's protocol", "listener", name, "listen", l.Listen, "advertise", l.Advertise)
		}
	}
	listener := func(l config.KafkaListener) kafka.Listener {
		return kafka.Listener{Advertise: l.Advertise, Anonymous: []byte(l.Anonymous)}
	}
	cl := s.store.cluster
	s.kafka = kafka.NewServer(s.broker, kafka.Options{
		Plain: listener(c.Kafka), TLS: listener(c.KafkaTLS), Internal: listener(c.KafkaInternal),
		Election: c.RaftHeartbeat + c.RaftElection,
		Relay:    func(ctx context.Context, request []byte) ([]byte, error) { return cl.Relay(ctx, request) },
		Tokens:   s.secrets.tokens, TrustLoopback: c.DevMode(), Logger: s.o.Logger,
		BatchBytesMax: int(c.BodyBytesMax), HeadTimeout: c.HeadTimeout, CompressedFetch: c.KafkaCompressedFetch,
		JoinDelay: c.KafkaJoinDelay, Session: c.KafkaSession, Rack: c.KafkaRack, RefusedWrites: http.RefusedWrites(),
	})
	if cl != nil {
		cl.relayed = s.kafka.ServeRelayed
	}
	return netpoll.Split(http, s.kafka)
}
