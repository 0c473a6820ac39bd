package servertest

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/internal/uring"
	"ayder/server"
	"ayder/server/config"
	"ayder/test/testkit"
	"ayder/test/testkit/simnet"
)

// Dir is the data directory on every node's disk.
const Dir = "data"

// defaults come before a test's own flags. A default segment would take 64 MiB of memory.
var defaults = append([]string{"--data-dir=" + Dir}, testkit.SmallLog...)

// retentionPause is a hundredth of the product's, like the other pauses.
const retentionPause = 2 * time.Second / hurry

// Options are a node's settings, as an operator would give them.
type Options struct {
	Backend string   // "uring", "evio" or empty for the server's own choice
	Args    []string // flags
	Env     []string // variables, NAME=value; the last value counts

	// ShortTimeouts keeps Raft's timeouts short even while a leader is healthy. It is for a test that waits for a
	// leader without a majority to step down, or for an election after a fault such as a disk that hangs. On a busy
	// machine it also brings elections that the test has not caused.
	ShortTimeouts bool
}

// Server is a machine: its disk, its address, and the node that runs on it, which can be started again after it has
// ended. Its methods may be called from any goroutine, but those that fail the test only from the test's own.
type Server struct {
	Options        // for the next start
	Addr    string // host:port of HTTP

	// LaterRelease makes the next start pass for a release with the next version of the node protocol.
	LaterRelease bool

	tb         testing.TB
	random     *rand.Rand // seeds its disks
	clock      *machineClock
	backupDisk atomic.Pointer[aoftest.MemFS]
	ownStore   atomic.Pointer[func() objstore.Store] // see SetBackupStore
	tier       *tierSite
	net        *simnet.Network // nil unless it is part of a cluster
	leaders    *leaderWatch
	member     member // what leaders is told of the next node
	raftAddr   string
	log        testkit.Output
	full       atomic.Bool // see SetMemoryFull

	mu      sync.Mutex // held while a node starts or ends
	disk    *aoftest.MemFS
	node    *node             // of the latest start
	clients []*testkit.Client // from Connect
	over    bool              // the test has ended, so nothing may start any more
}

// node is one run of a server.
type node struct {
	*server.Server
	logger   *slog.Logger
	host     *simnet.Host // nil unless it is part of a cluster
	stopping bool         // the test has asked it to stop; under Server.mu
	leaving  atomic.Bool  // it has asked to exit or to restart
	killed   atomic.Bool  // its end has begun

	isolated chan struct{} // closed when it has been killed, and nothing that it does can be noticed any more
	done     chan struct{} // closed when Serve has returned
	err      error         // of Serve; written before done is closed
}

// nodeOutput passes on what a node says until it is killed.
type nodeOutput struct {
	n   *node
	log *testkit.Output
}

func (o nodeOutput) Write(p []byte) (int, error) {
	if closed(o.n.isolated) {
		return len(p), nil
	}
	return o.log.Write(p)
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// New prepares a machine with an empty disk, and starts nothing. Whatever runs on it is killed when the test ends.
func New(tb testing.TB, o Options) *Server {
	tb.Helper()
	s := newServer(tb, &testClock{}, nil, newLeaderWatch())
	addr, err := testkit.FreeAddr()
	testkit.Must(tb, err)
	s.Options, s.Addr = o, addr
	return s
}

func newServer(tb testing.TB, clock *testClock, network *simnet.Network, h *leaderWatch) *Server {
	tb.Helper()
	random := testkit.Random(tb)
	s := &Server{
		tb: tb, random: random, clock: &machineClock{testClock: clock}, net: network, leaders: h,
		disk: aoftest.NewMemFS(random.Uint64()), tier: &tierSite{},
	}
	s.SetBackupDisk(newBackupDisk(random.Uint64()))
	tb.Cleanup(func() {
		s.mu.Lock()
		s.over = true
		s.mu.Unlock()
		if err := s.Kill(); err != nil {
			tb.Error(err)
		}
		if tb.Failed() {
			testkit.ShowLog(tb, cmp.Or(s.member.id, "the server")+" on "+s.Addr, s.Log())
		}
		// Package testing keeps this function until the last parallel test has ended, and with it the server.
		s.mu.Lock()
		defer s.mu.Unlock()
		s.node, s.disk = nil, aoftest.NewMemFS(0)
		s.SetBackupDisk(s.disk)
		s.ownStore.Store(nil)
		s.tier.forget()
		s.log.Reset()
	})
	return s
}

// Start starts a single node on an empty disk, and waits until it is ready.
func Start(tb testing.TB, o Options) *Server {
	tb.Helper()
	s := New(tb, o)
	s.Start()
	return s
}

// Backends are those that work on this machine: evio always, and io_uring where the kernel allows it.
func Backends() []string {
	if uring.Probe() != nil {
		return []string{"evio"}
	}
	return []string{"uring", "evio"}
}

// Start starts a node on what the disk holds, and waits until it is ready, or lacks nothing but disk space.
func (s *Server) Start() {
	s.tb.Helper()
	testkit.Must(s.tb, s.Launch())
	testkit.Eventually(s.tb, "the server is ready", func() bool { return !s.Alive() || testkit.Ready(s.Addr) })
	if !s.Alive() {
		s.tb.Fatal("the server has ended")
	}
}

// Launch starts a node and does not wait. Its error is the one that the program would print.
func (s *Server) Launch() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.Reset()
	return s.launch()
}

func (s *Server) launch() error {
	if s.over || s.alive() {
		return errors.New("the server is running already, or the test has ended")
	}
	c, err := s.parse()
	if err != nil {
		return err
	}
	n, level := &node{isolated: make(chan struct{}), done: make(chan struct{})}, slog.LevelInfo
	_ = level.UnmarshalText([]byte(c.LogLevel)) // Parse has checked it
	n.logger = slog.New(slog.NewTextHandler(nodeOutput{n, &s.log}, &slog.HandlerOptions{Level: level}))
	o := server.Options{
		Config: c, Logger: n.logger, Version: "test", FS: s.disk, Clock: s.clock, RetentionPause: retentionPause,
		Fatal: func(err error) { s.exit(n, err) }, Restart: func() error { return s.restart(n) },
		MemoryFull: s.full.Load, ClockSkew: s.clock.skew, OtherFS: aof.OS(), Simulated: simulated,
		LaterRelease: s.LaterRelease, TierPlace: fmt.Sprintf("%p", s),
	}
	if c.Backup.To != "" {
		store, err := s.backupStore(&c.Backup)
		if err != nil {
			return server.SettingsError{Err: err}
		}
		o.BackupStore = nodeStore{store, n}
	}
	if o.TierStore, o.TierFileBytes, err = s.tierOptions(&c, n); err != nil {
		return server.SettingsError{Err: err}
	}
	if !s.ShortTimeouts {
		o.RaftExtraTimeout = func(leader string) time.Duration { return s.leaders.extraTimeout(n, leader) }
	}
	if s.net != nil {
		n.host = s.net.Boot(machineOf(s.raftAddr))
		o.Peers = peers{n.host}
	}
	s.leaders.add(n, s.member)
	if n.Server, err = server.Open(o); err != nil {
		s.leaders.remove(n)
		return err
	}
	s.node = n
	go func() {
		defer close(n.done)
		defer s.leaders.remove(n)
		n.err = n.Serve()
	}()
	return nil
}

func (s *Server) parse() (config.Config, error) {
	args := slices.Concat(defaults, []string{"--listen=" + s.Addr, "--shards=" + testkit.Shards()})
	if loops := testkit.LoopsFlag(); loops != nil {
		args = append(args, strings.Join(loops, "="))
	}
	args = append(slices.DeleteFunc(args, s.overrides), s.Args...) // a flag that is given twice gets a warning
	if s.Backend != "" {
		args = append(args, "--backend", s.Backend)
	}
	c, err := config.Parse(args, func(name string) (value string) {
		for _, v := range s.Env {
			if rest, ok := strings.CutPrefix(v, name+"="); ok {
				value = rest
			}
		}
		return value
	})
	if resolved := c; err == nil && !s.overrides("--shards") && resolved.Resolve() == nil {
		c.Shards = resolved.Shards // more shards than loops would get one too
	}
	return c, err
}

// overrides reports whether the test gives the flag of arg itself.
func (s *Server) overrides(arg string) bool {
	flag, _, _ := strings.Cut(arg, "=")
	return slices.ContainsFunc(s.Args, func(own string) bool { return own == flag || strings.HasPrefix(own, flag+"=") })
}

// Alive reports whether a node is running. One that restarts itself counts as running throughout.
func (s *Server) Alive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alive()
}

func (s *Server) alive() bool { return s.node != nil && !closed(s.node.done) }

// Connect opens a connection that is closed when the node is stopped, or when the test ends. An idle connection would
// hold up a stop for seconds; a test of that uses testkit.Connect.
func (s *Server) Connect(tb testing.TB) *testkit.Client {
	tb.Helper()
	c := testkit.Connect(tb, s.Addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, c)
	return c
}

// Log is the end of what the node has said since the test last started it.
func (s *Server) Log() string { return s.log.String() }

// Disk is the machine's disk. Kill and PowerCut replace it by what is left of it, so ask again after those. A test
// that makes it hang (MemFS.Pace) must let the writes go before the node can end.
func (s *Server) Disk() *aoftest.MemFS {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disk
}

// SetDisk gives a machine on which nothing runs another disk: an empty one, or the Clone of an earlier or another one.
func (s *Server) SetDisk(disk *aoftest.MemFS) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disk = disk
}

// LoadDir gives a machine on which nothing runs a new disk, with a copy of a data directory.
func (s *Server) LoadDir(dir fs.FS) {
	s.tb.Helper()
	disk := aoftest.NewMemFS(s.random.Uint64())
	files, err := fs.ReadDir(dir, ".")
	testkit.Must(s.tb, err)
	for _, f := range files {
		content, err := fs.ReadFile(dir, f.Name())
		testkit.Must(s.tb, err)
		disk.Put(path.Join(Dir, f.Name()), content)
	}
	s.SetDisk(disk)
}

// SetMemoryFull makes the node's memory count as full, whatever is stored, or ends that.
func (s *Server) SetMemoryFull(full bool) { s.full.Store(full) }

// Now is the time on the machine's wall clock.
func (s *Server) Now() time.Time { return s.clock.Now() }

// SetClock sets the wall clock, forwards or back, and does nothing else, as a time server would. In a cluster, the
// other machines' clocks move by as much.
func (s *Server) SetClock(t time.Time) { s.clock.set.Add(int64(t.Sub(s.Now().Round(0)))) }

// SkewClock puts this machine's wall clock ahead of those of its cluster by d, or behind them if d is negative.
func (s *Server) SkewClock(d time.Duration) { s.clock.ahead.Store(int64(d)) }

// Pass lets time pass at once. It sets the wall clock forward, and returns when the timers and the background work
// that were due meanwhile have run. What those have begun to write may still be on its way to the disk.
func (s *Server) Pass(d time.Duration) { pass(d, s.clock.testClock, s) }

// HoldBackground has the background work run only within Pass from now on, on all nodes that share the clock. A run
// that has begun is finished first.
func (s *Server) HoldBackground() {
	s.clock.held.Store(true)
	s.clock.catchUp(0)
}

func pass(d time.Duration, clock *testClock, servers ...*Server) {
	clock.passed.Add(int64(d))
	for _, s := range servers {
		if n := s.running(); n != nil {
			n.Advance(d)
		}
	}
	clock.catchUp(d)
}

// running returns the node, or nil if none runs.
func (s *Server) running() *node {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.alive() {
		return nil
	}
	return s.node
}

// Reload does what SIGHUP does, and returns when it is done.
func (s *Server) Reload() { s.running().Reload() }

// Broker is that of the running node, for a look at what it holds, such as memory.
func (s *Server) Broker() *broker.Broker { return s.running().Broker() }
