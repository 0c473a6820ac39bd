package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"ayder/aof"
	"ayder/api"
	"ayder/api/plain"
	"ayder/broker"
	"ayder/cmd/ayder/internal/config"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/metrics"
	"ayder/internal/uring"
	"ayder/netpoll"
	"ayder/raftlog"
)

// The serve command reads the settings, starts the server and handles signals. It opens the store, the HTTP front end
// and the listener in that order, and closes them in reverse, so a request never reaches a missing part. SIGTERM and
// SIGINT drain; SIGHUP reloads tokens and certificates (reload.go).

// hangups buffers a SIGHUP that arrives during startup until there is something to reload.
var hangups = make(chan os.Signal, 1)

// stopping is set by the first SIGTERM or SIGINT.
var stopping atomic.Bool

// serve runs a server until SIGTERM or SIGINT, and returns the exit status.
func serve(args []string) int {
	signal.Notify(hangups, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // whoever read our log may be gone: that must not end the server
	c, err := config.Parse(args, os.Getenv)
	if errors.Is(err, config.ErrHelp) {
		return report(config.Help(os.Stdout))
	}
	log := newLogQueue(&c, os.Stderr)
	defer log.flush()
	var tokens *auth.Tokens
	if err == nil {
		tokens, err = settle(&c, log.logger)
	}
	if err != nil {
		fmt.Fprintln(log, "ayder:", err)
		return exitSettings
	}
	if err := serveWith(&c, log, auth.NewHolder(tokens)); err != nil {
		fmt.Fprintln(log, "ayder:", err)
		return 1
	}
	return 0
}

// settle checks the settings together, logs any warnings, and loads the tokens.
func settle(c *config.Config, logger *slog.Logger) (*auth.Tokens, error) {
	links, unknown := config.Unused(os.Environ()) // first: a mistyped variable may be why the rest does not fit
	if len(links) > 0 {
		logger.Info("ignoring service link variables set by Kubernetes or Docker", "variables", links)
	}
	for _, w := range unknown {
		logger.Warn(w)
	}
	if err := c.Resolve(); err != nil {
		return nil, err
	}
	if err := checkFrame(c); err != nil {
		return nil, err
	}
	for _, w := range c.Warnings() {
		logger.Warn(w)
	}
	if c.DevMode() {
		logger.Warn("no tokens are configured: the token is \"dev\" and has full access", "listen", c.Listen)
	}
	return loadTokens(c, logger)
}

// serveWith sets up the loops, opens the store, which has one shard per loop, and then listens.
func serveWith(c *config.Config, log *logQueue, tokens *auth.Holder) error {
	logger := log.logger
	exposition, err := metrics.NewExposition(metrics.Build{
		Version: version, Revision: commit(), Ring: uring.Implementation(),
	})
	if err != nil {
		return err
	}
	held := &secrets{c: c, logger: logger, tokens: tokens}
	network, err := prepareNetwork(c, held)
	if err != nil {
		return err
	}
	c.Loops = network.Loops()
	cores := runtime.GOMAXPROCS(0) // unlike NumCPU it respects a container's CPU limit, until tuneRuntime raises it
	tuneRuntime(c, cores)
	st, err := openStore(c, logger)
	if err != nil {
		network.Close()
		return err
	}
	b, o := broker.New(brokerOptions(c, st, cores)), apiOptions(c, st, tokens, exposition)
	o.Proxy = newProxy(c, held)
	var listener *netpoll.Server
	o.Observe = func(s *metrics.Sample) {
		st.observe(s)
		observeNetwork(s, listener)
		s.Certificates = held.certificates()
	}
	listener, err = network.Listen(withKafka(api.NewServer(b, o), c, b, held))
	if err != nil {
		return errors.Join(err, st.close())
	}
	if st.cluster != nil {
		if err := st.startNode(c, b, log.flush); err != nil {
			return errors.Join(err, listener.Shutdown(context.Background()), st.close())
		}
		held.nodes = st.cluster.tls
	}
	held.warnOfExpiry()
	checkpoint := b.Checkpoint
	st.checkpointer.Store(&checkpoint)
	st.startReclaiming(b.KVSnapshots)
	handleSignals(c, held, func() { stop(c, logger, st, listener) })
	logger.Info("serving", "listen", listener.Addr().String(), "backend", listener.Backend(),
		"reason", listener.Reason(), "io_uring", uring.Implementation(),
		"loops", c.Loops, "cores", cores, "data", c.DataDir, "console", consoleURL(listener.Addr()))
	return errors.Join(listener.Serve(), st.close())
}

func prepareNetwork(c *config.Config, held *secrets) (_ *netpoll.Prepared, err error) {
	o := netpoll.Options{
		Addr: c.Listen, Backend: c.Backend, Loops: c.Loops, ConnsMax: c.ConnsMax, OutputMax: c.OutputBytesMax,
		InputMax: c.HeadBytesMax + int(c.BodyBytesMax), Logger: held.logger, OwnFiles: forwardConns(c),
		AltAddr: c.KafkaListen, AltTLSAddr: c.KafkaTLSListen,
	}
	if c.TLSCert != "" {
		if held.https, err = loadKeyPair(c.TLSCert, c.TLSKey); err != nil {
			return nil, err
		}
		o.TLSAddr, o.TLSConfig = c.TLSListen, held.https.config()
	}
	return netpoll.Prepare(o)
}

func apiOptions(c *config.Config, st *store, tokens *auth.Holder, e *metrics.Exposition) api.Options {
	return api.Options{
		Options: plain.Options{
			Exposition: e, Backup: st, Storage: st, CommitIsLast: c.CommitIs == "last", DevMode: c.DevMode(),
			Self: func() plain.Self { return st.self(c) },
		},
		HTTP: httpparse.Limits{
			RequestLineMax: c.RequestLineBytesMax, HeadMax: c.HeadBytesMax, FieldsMax: c.HeadFieldsMax,
			BodyMax: c.BodyBytesMax,
		},
		UploadBytes: c.UploadBytes, HeaderNs: int64(c.HeadTimeout), IdleNs: int64(c.IdleTimeout),
		LastCallNs:   int64(min(lastCall, c.ShutdownTimeout/4)),
		StreamPollNs: int64(c.StreamPollTimeout), OpenStreams: c.OpenStreams(),
		Tokens: tokens, ServerTiming: c.ServerTiming, CORSOrigin: c.CORSOrigin, LikeC: c.Compat == "c",
	}
}

func brokerOptions(c *config.Config, st *store, cores int) broker.Options {
	o := broker.Options{
		Engine: st.engine, Logger: st.logger,
		OpenLog: st.openLog, NewReader: st.newReader, LogErr: st.log.Err, Prepared: st.log.Prepared,
		Shortage: st.shortage, ShortBatchBytes: aof.ShortBatchBytes, FrameBytesMax: frameBytesMax(c),
		QueryWorkers: broker.QueryWorkersFor(cores), Background: background,
		CommitsInFlight: c.CommitsInFlight, CommitTimeoutNs: int64(c.CommitTimeout), BusyPollNs: busyPollNs(c, cores),
		AutoCreate: c.AutoCreate, DefaultPartitions: uint32(c.PartitionsDefault), GroupRetention: c.GroupRetention,
	}
	if c.Rocket {
		o.DefaultMode = engine.Rocket
	}
	if cl := st.cluster; cl != nil { // its node does not exist yet, so no method value may be taken
		o.Cluster, o.WriteDisks = cl, c.HA.WriteConcern
		o.ClockCorrection = func() time.Duration { return cl.ClockCorrection() }
		o.AllKnow = func(f raftlog.Feature) bool { return cl.AllKnow(f) }
		o.UnusedElsewhere = cl.unusedElsewhere
	}
	return o
}

// handleSignals drains on the first SIGTERM or SIGINT, and reloads tokens and certificates on SIGHUP. Further stop
// signals are ignored: a terminal and a supervisor may both send one, and SIGKILL is there for an immediate exit. It
// runs until the process exits, because an unhandled signal could kill the process while the log is being closed.
func handleSignals(c *config.Config, held *secrets, stop func()) {
	stops := make(chan os.Signal, 4)
	signal.Notify(stops, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		for range hangups {
			held.reload()
		}
	}()
	go func() {
		sig := <-stops
		stopping.Store(true)
		held.logger.Info("stopping: finishing open requests first",
			"signal", sig.String(), "timeout", c.ShutdownTimeout)
		go stop()
		for sig := range stops {
			held.logger.Info("already stopping: SIGKILL exits immediately and loses no write acknowledged as durable",
				"signal", sig.String())
		}
	}()
}

// stop shuts the server down. A cluster node first transfers leadership and drains its clients, which it can redirect
// for as long as raft runs. Requests that are still pending when raft stops are then answered, so the loops must still
// be running.
func stop(c *config.Config, logger *slog.Logger, st *store, listener *netpoll.Server) {
	if st.cluster != nil {
		st.cluster.handOver(c.ShutdownTimeout)
		ctx, cancel := context.WithTimeout(context.Background(), c.ShutdownTimeout/2)
		defer cancel()
		if err := listener.Drain(ctx); err != nil {
			logger.Info("stopping replication with connections still open", "error", err)
		}
		st.leave(c.ShutdownTimeout)
	}
	shutdown(c, logger, listener)
}

func shutdown(c *config.Config, logger *slog.Logger, s *netpoll.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), c.ShutdownTimeout)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		logger.Warn("connections were cut off at shutdown", "error", err)
	}
}

// tuneRuntime gives every loop its own processor, in addition to those for background work, so a loop that returns from
// the kernel always finds one free. A cluster node gets one more for the log's writes, which spends most of its time in
// the kernel. Another is for the threads of queries and pipelines, which hold on to theirs while the kernel runs other
// threads. The collector has almost nothing to do.
func tuneRuntime(c *config.Config, cores int) {
	inKernel := c.Loops
	if c.HA != nil {
		inKernel++
	}
	runtime.GOMAXPROCS(inKernel + 1 + max(2, cores))
	debug.SetGCPercent(c.GCPercent)
	go paceCollector(c.GCPercent)
	if c.MemoryLimit > 0 {
		debug.SetMemoryLimit(c.MemoryLimit)
	}
}

func observeNetwork(s *metrics.Sample, n *netpoll.Server) {
	s.Backend, s.BackendReason = n.Backend(), n.Reason()
	for _, l := range n.Loops() {
		st := l.Stats()
		s.Network.Conns += uint64(st.Conns)
		s.Network.ConnsAccepted += uint64(st.Accepted)
		s.Network.ConnsRefused += uint64(st.Refused)
		s.Network.BytesReceived += uint64(st.BytesIn)
		s.Network.BytesSent += uint64(st.BytesOut)
	}
}

// lastCall is how long idle connections stay open for one more request at shutdown. Most active clients send something
// within it, and it is short enough for an operator.
const lastCall = time.Second

// checkpointTimeout bounds the wait for the loops when a checkpoint is made.
const checkpointTimeout = time.Minute
