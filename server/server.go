// Package server puts a node together: the log and the engine with their checkpoints, the maintenance of the log,
// Raft in a cluster, and the front ends on their loops. It reads no flags, handles no signals and never exits, so a
// test can run whole nodes in its own process (package servertest).
//
// Open opens the store, the front ends and the listeners in that order, and Stop closes them in reverse, so a request
// never reaches a missing part.
package server

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strconv"
	"sync"
	"time"

	"ayder/api"
	"ayder/broker"
	"ayder/internal/auth"
	"ayder/internal/metrics"
	"ayder/internal/slow"
	"ayder/internal/uring"
	"ayder/kafka"
	"ayder/netpoll"
	"ayder/server/config"
)

// Server is one node. Its methods may be called from any goroutine.
type Server struct {
	o        Options
	cores    int // that the process may use
	secrets  *secrets
	slow     *slow.Log
	store    *store
	broker   *broker.Broker
	http     *api.Server
	kafka    *kafka.Server     // nil without a Kafka listener
	prepared *netpoll.Prepared // the loops, until they listen
	listener *netpoll.Server
	aborting sync.Mutex // held by Abort until Raft has stopped, which must be before the log closes
}

// Open recovers the node's state from its directory and binds its addresses. A cluster node also starts Raft. Clients
// wait until Serve is called, which must follow.
//
// What other servers would notice comes after all that can fail: the claim of a backup, Raft, and the first upload.
func Open(o Options) (*Server, error) {
	o.setDefaults()
	// Unlike NumCPU, GOMAXPROCS respects a container's CPU limit. It is read first, because BeforeReplay may raise it.
	s := &Server{o: o, cores: runtime.GOMAXPROCS(0)}
	c := &s.o.Config
	c.Fit(config.Machine{MemoryBytes: o.MemoryBytes, VolumeBytes: volumeBytes(o.FS, c.DataDir)})
	tokens, err := resolveConfig(&s.o)
	if err != nil {
		return nil, SettingsError{err}
	}
	exposition, err := metrics.NewExposition(metrics.Build{
		Version: o.Version, Revision: o.Revision, Ring: uring.Implementation(),
	}, !o.Simulated)
	if err != nil {
		return nil, err
	}
	if s.secrets, err = loadSecrets(&s.o, auth.NewHolder(tokens)); err != nil {
		return nil, err
	}
	s.slow = s.newSlowLog()
	place, err := openArchive(&s.o)
	if err != nil {
		return nil, err
	}
	if err := openTierStore(&s.o); err != nil {
		return nil, err
	}
	if err := s.prepareLoops(); err != nil {
		return nil, err
	}
	if o.BeforeReplay != nil {
		o.BeforeReplay(c)
	}
	err = restoreAndOpen(&s.o, place, func() error { return s.openParts(exposition) }, s.closeUnserved)
	if err != nil {
		if s.prepared != nil {
			s.prepared.Close()
		}
		return nil, err
	}
	keys := loadIssuerKeys(s.store, s.secrets.tokens)
	if cl := s.store.cluster; cl != nil {
		cl.issuerKeys = func() []byte { return keys.snapshots().encode() }
		if err := cl.start(s.store, s.broker, s.listener.Backend()); err != nil {
			return nil, errors.Join(err, s.closeUnserved())
		}
		s.secrets.nodes = cl.tls
	}
	s.secrets.warnOfExpiry()
	s.warnOfMemory()
	s.warnOfRunners()
	if place != nil && !s.store.startArchiving(place, s.broker, s.Abort) {
		return nil, s.closeUnserved()
	}
	s.store.startBackground(s.broker)
	if c.BearerTokensFile != "" { // Only a file can name issuers.
		s.store.tasks.Go(keys.run)
	}
	return s, nil
}

// prepareLoops fits the settings to the number of loops that the process can have now.
func (s *Server) prepareLoops() (err error) {
	c := &s.o.Config
	if s.prepared, err = netpoll.Prepare(s.networkOptions()); err == nil {
		c.Loops, c.Shards = s.prepared.Loops(), min(c.Shards, s.prepared.Loops())
	}
	return err
}

// openParts opens the store and the front ends, and binds the addresses. It changes nothing outside the data directory.
func (s *Server) openParts(exposition *metrics.Exposition) (err error) {
	if s.prepared == nil { // an earlier try has used the loops up
		if err := s.prepareLoops(); err != nil {
			return err
		}
	}
	if s.store, err = openStore(&s.o, s.slow); err != nil {
		return err
	}
	s.broker = broker.New(s.brokerOptions())
	s.secrets.tokensChanged = s.broker.TokensChanged
	s.store.memory.stored, s.store.memory.logIndex = s.storedBytes, s.store.log.IndexBytes
	s.store.maintenance.Unsent = s.secrets.links.Unsent
	s.broker.Cache().Limit = s.cacheLimit
	if router := s.secrets.router; router != nil {
		if err := router.Attach(s.broker); err != nil {
			return errors.Join(SettingsError{err}, s.store.close())
		}
	}
	s.http = api.NewServer(s.broker, s.apiOptions(exposition))
	s.listener, err = s.prepared.Listen(s.withKafka(s.http))
	s.prepared = nil
	if err != nil {
		return errors.Join(err, s.store.close())
	}
	return nil
}

// closeUnserved undoes openParts.
func (s *Server) closeUnserved() error {
	err := s.listener.Shutdown(context.Background())
	s.broker.Abandon()
	return errors.Join(err, s.store.close())
}

// Serve answers clients until the node has stopped, and then closes the log. Call it once.
func (s *Server) Serve() error {
	c, l := &s.o.Config, s.listener
	s.o.Logger.Info("serving", "listen", l.Addr().String(), "backend", l.Backend(),
		"reason", l.Reason(), "io_uring", uring.Implementation(),
		"loops", c.Loops, "shards", c.Shards, "cores", s.cores,
		"data", c.DataDir, "console", consoleURL(l.Addr()))
	serving, stop := context.WithCancel(context.Background())
	go s.secrets.watch(serving)
	go s.slow.Run(serving)
	go s.secrets.edges.Run(serving, s.broker)
	if router := s.secrets.router; router != nil {
		go router.Run(serving)
	}
	err := l.Serve()
	stop()
	s.broker.Abandon() // the node may have been stopped before its loops began
	s.broker.CloseCaches()
	s.aborting.Lock()
	defer s.aborting.Unlock()
	return errors.Join(err, s.store.close())
}

// Reload reads the tokens, certificates, remotes, routes and key again, and logs what became of each.
func (s *Server) Reload() { s.secrets.reload() }

// Stop finishes the open requests and makes Serve return. A cluster node first transfers leadership and drains its
// clients, which it can redirect for as long as Raft runs. Requests that are still pending when Raft stops are then
// answered, so the loops must still be running.
func (s *Server) Stop() {
	timeout := s.o.Config.ShutdownTimeout
	s.store.stopping.Store(true)
	s.store.remote.Stop()
	s.secrets.links.Drain()
	if err := within(timeout, s.secrets.push.Drain); err != nil { // while this node can still commit
		s.o.Logger.Warn("pushes were cut off at shutdown", "error", err)
	}
	if err := within(timeout/8, s.secrets.edges.Flush); err != nil {
		s.o.Logger.Info("the last contacts of edges were not stored", "error", err)
	}
	if cl := s.store.cluster; cl != nil {
		s.http.BeginStop()
		cl.transferLeadership(timeout)
		if err := within(timeout/2, s.listener.Drain); err != nil {
			s.o.Logger.Info("stopping replication with connections still open", "error", err)
		}
		cl.stop(timeout)
		s.store.Checkpoint(cl.Applied()) // now, because stopped loops may have missed the last commits
	}
	if err := within(timeout, s.listener.Shutdown); err != nil {
		s.o.Logger.Warn("connections were cut off at shutdown", "error", err)
	}
}

// Abort is Stop without any courtesy, for a node that must acknowledge nothing more. It cuts all clients off, and
// returns as soon as none can be answered. Serve returns later, once the writes in flight have ended.
func (s *Server) Abort() {
	if !s.aborting.TryLock() {
		return // the loops have ended, and Serve is closing the log
	}
	s.store.remote.Stop()
	go func() { _ = within(0, s.listener.Shutdown) }() // its error says that connections were cut off
	_ = s.listener.Drain(context.Background())
	go func() {
		defer s.aborting.Unlock()
		if cl := s.store.cluster; cl != nil {
			cl.stop(s.o.Config.ShutdownTimeout)
		}
	}()
}

// Advance does the work that the loops would have done within d, for a test that has set the clock forward by that.
func (s *Server) Advance(d time.Duration) { s.broker.AdvanceTimers(d) }

// within calls f with a context that ends after the timeout.
func within(timeout time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return f(ctx)
}

// consoleURL is where a browser on this machine finds the console of a server that listens at addr.
func consoleURL(addr net.Addr) string {
	host := addr.String()
	if tcp, is := addr.(*net.TCPAddr); is && (tcp.IP == nil || tcp.IP.IsUnspecified()) {
		host = net.JoinHostPort("localhost", strconv.Itoa(tcp.Port))
	}
	return "http://" + host + "/console"
}

// Broker is for tests that look at what the node holds.
func (s *Server) Broker() *broker.Broker { return s.broker }
