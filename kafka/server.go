package kafka

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/internal/audit"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/metrics"
	"ayder/internal/warn"
	"ayder/netpoll"
)

// Options are the settings of the Kafka front end.
type Options struct {
	Plain, TLS, Internal Listener // netpoll's AltAddr, AltTLSAddr and Alt2Addr
	// Relay has the leader's ServeRelayed serve a request, and blocks. Only a follower calls it.
	Relay func(ctx context.Context, request []byte) ([]byte, error)
	// Election is how long a node waits for a leader before it sends its clients elsewhere.
	Election time.Duration
	// JoinDelay is how long a group without members waits for more after the first has joined.
	JoinDelay time.Duration
	// Session is how long a member with group.protocol=consumer may be silent.
	Session time.Duration
	// Rack is the one whose consumers this node serves as a follower.
	Rack string
	// CompressedFetch has consumers get compressed batches as they are stored.
	CompressedFetch bool

	Tokens        *auth.Holder
	TrustLoopback bool // clients on this machine may do everything without a token

	BatchBytesMax int           // of a record batch, uncompressed
	HeadTimeout   time.Duration // for a new connection to authenticate, and for a request to arrive
	Logger        *slog.Logger
	RefusedWrites *warn.Topics // shared with the list of problems
}

// Server is a netpoll.Handler that speaks Kafka's protocol, on loops that another front end runs: see netpoll.Split.
type Server struct {
	options  Options
	broker   *broker.Broker
	loops    []*loop
	started  sync.WaitGroup // of the loops
	groups   coordinator
	resets   offsetResets
	readers  readerStarts
	epochs   epochCache
	lanes    map[laneKey]*broker.Lane // of the requests that only read
	checkers chan struct{}            // a slot for each goroutine that checks a large Produce
	forwards chan struct{}            // and for each request on its way to the leader

	sessionMemory *budget.Semaphore // of fetch sessions
	shortFetches  *broker.Lane      // so that they do not wait for those of replays

	audit         *audit.Log
	refusals      warn.Refusals
	forwarded     atomic.Uint64 // the leader's commit index after a forwarded request; 0 once it is applied here
	followerPicks atomic.Uint64 // connections that a follower was picked for, on any loop

	replicas atomic.Pointer[replicas] // never changed, only replaced, by any loop
}

// NewServer returns a server for the loops of b.
func NewServer(b *broker.Broker, o Options) *Server {
	checkers := runtime.GOMAXPROCS(0)
	if memory := b.Options().Memory; memory.Small() { // each holds a decoder and a decompressed batch
		checkers = min(checkers, memory.Share(smallCheckersMax))
	}
	s := &Server{
		options: o, broker: b, audit: audit.NewLog(o.Logger),
		checkers: make(chan struct{}, checkers), forwards: make(chan struct{}, forwardsMax),
	}
	s.groups.attach(b, o)
	s.replicas.Store(new(replicas))
	s.lanes, s.shortFetches = newLanes(b), b.NewLane()
	s.sessionMemory = budget.NewSemaphore(b.Options().Memory.Share(sessionsBytesMax))
	s.started.Add(b.Loops())
	for range b.Loops() {
		s.loops = append(s.loops, &loop{server: s, conns: map[*conn]struct{}{}, stats: newStats()})
	}
	return s
}

// Start joins a loop that the broker runs on. It waits for the others: the first request may need any of them.
func (s *Server) Start(n *netpoll.Loop) {
	l := s.loops[n.Index()]
	l.net, l.broker = n, s.broker.Attach(n, l)
	s.started.Done()
	s.started.Wait()
}

// Open greets a connection.
func (s *Server) Open(n *netpoll.Conn) {
	l := s.loops[n.Loop().Index()]
	c := &conn{net: n, loop: l, listener: listenerOf(n)}
	n.Context, l.conns[c] = c, struct{}{}
	n.LimitOutput(budget.SmallBytes) // or pipelined small answers, which need no memory, would pile up
	l.stats.Conns[c.listener].Add(1)
	c.admit()
	n.SetDeadline(l.net.Now() + int64(s.options.HeadTimeout))
	if l.draining {
		l.closeAllSoon()
	}
}

// Data is shown what came in.
func (s *Server) Data(n *netpoll.Conn, buf []byte) int { return n.Context.(*conn).data(buf) }

// Timeout ends a connection that is silent or too slow.
func (s *Server) Timeout(n *netpoll.Conn) { n.Context.(*conn).timeout() }

// Close forgets a connection. Its pending responses find it gone.
func (s *Server) Close(n *netpoll.Conn, _ error) { n.Context.(*conn).closed() }

// Writable does nothing: input is shown again by itself.
func (s *Server) Writable(*netpoll.Conn) {}

// BeforeWait ends the connections once the server stops.
func (s *Server) BeforeWait(n *netpoll.Loop) {
	if l := s.loops[n.Index()]; n.Draining() && !l.draining {
		l.drain()
	}
}

// Stop leaves the broker to the other front end.
func (s *Server) Stop(*netpoll.Loop) { s.audit.Flush() }

// loop is the Kafka side of one event loop. Only that loop's thread touches it.
type loop struct {
	server *Server
	net    *netpoll.Loop
	broker *broker.Loop

	conns    map[*conn]struct{}
	draining bool
	closeAll broker.Timer // while it is draining
	stats    *metrics.KafkaStats

	produces []*produce           // for reuse
	produced kmsg.ProduceResponse // the answer being rendered
	records  []byte               // of the Fetch being answered
}

// TermEnded implements broker.Frontend.
func (l *loop) TermEnded() {
	for c := range l.conns {
		if c.fetch != nil {
			c.fetch.wake()
		}
	}
}

// Removed implements broker.Frontend.
func (l *loop) Removed() { l.TermEnded() }

// drain answers whoever waits and closes all connections. Kafka's clients connect again by themselves. But if a new
// connection ends without a response, franz-go takes that for a missing login or TLS, and fails its records. So such a
// connection may first make one request.
func (l *loop) drain() {
	l.draining = true
	l.server.groups.close()
	l.TermEnded()
	for c := range l.conns {
		c.closeIfDraining()
	}
	l.closeAllSoon()
}

func (c *conn) closeIfDraining() {
	if c.loop.draining && c.used {
		c.net.CloseWhenSent()
	}
}

func (l *loop) closeAllSoon() {
	l.broker.SetTimer(&l.closeAll, l.net.Now()+int64(firstRequestWait), func(int64) {
		for c := range l.conns {
			c.net.CloseWhenSent()
		}
	})
}
