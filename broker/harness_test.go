package broker

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/congestion"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/internal/uring"
	"ayder/netpoll"
	"ayder/raftlog"
	"ayder/test/testkit"
)

// fixture is a broker on real loops, with a log in memory and no protocol.
type fixture struct {
	*Broker
	t   *testing.T
	log *brokertest.Log
}

// noFrontend runs a broker's loops. Nobody connects.
type noFrontend struct {
	netpoll.Handler
	broker *Broker
}

func (h noFrontend) Start(n *netpoll.Loop)    { n.Context = h.broker.Start(n, h, metrics.NewCounters(1)) }
func (h noFrontend) Stop(*netpoll.Loop)       { h.broker.Stop() }
func (noFrontend) BeforeWait(n *netpoll.Loop) { n.Context.(*Loop).EndTurn() }
func (noFrontend) Open(c *netpoll.Conn)       { c.Abort() }
func (noFrontend) Close(*netpoll.Conn, error) {}
func (noFrontend) TermEnded()                 {}
func (noFrontend) Removed()                   {}

// leadingCluster is one that this node always leads.
type leadingCluster struct {
	Cluster
	status raftlog.Status
}

func (c *leadingCluster) Status() *raftlog.Status { return &c.status }
func (*leadingCluster) Leading() bool             { return true }
func (*leadingCluster) Leased() bool              { return true }

func newFixture(t *testing.T, loops int, change ...func(*Options)) *fixture {
	t.Helper()
	if err := uring.Probe(); loops > 1 && err != nil {
		t.Skip("several loops need io_uring: ", err)
	}
	log := new(brokertest.Log)
	o := Options{
		Engine: engine.New(engine.Config{Shards: loops}), Logger: slog.New(slog.DiscardHandler),
		OpenLog:       func(l *netpoll.Loop, _ func()) (Log, error) { return log.Writer(l), nil },
		NewReader:     func() Reader { return log },
		FrameBytesMax: 16 << 20, Window: congestion.New(2, 2), CommitTimeoutNs: int64(2 * testkit.HangGuard),
		Loops: loops, AutoCreate: true, DefaultPartitions: 1, QueryWorkers: 1,
	}
	for _, c := range change {
		c(&o)
	}
	f := &fixture{New(o), t, log}
	listen := netpoll.Options{Addr: "127.0.0.1:0", Backend: "auto", Loops: loops, Logger: o.Logger}
	server, err := netpoll.Listen(listen, noFrontend{broker: f.Broker})
	testkit.Must(f.t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve() }()
	t.Cleanup(func() { testkit.Must(f.t, errors.Join(server.Shutdown(context.Background()), <-served)) })
	f.BeginTerm()
	return f
}

// hold has commits wait for log.Release.
func (f *fixture) hold() { f.log.Set(func(l *brokertest.Log) { l.Hold = true }) }

func (f *fixture) awaitCommits(n int) {
	f.t.Helper()
	testkit.Eventually(f.t, "commits to be held", func() bool { return f.log.Commits() == n })
}

func (f *fixture) call() *Call {
	c, cancel := f.loops[0].NewCall(Request{Access: LeaderOnly})
	f.t.Cleanup(cancel)
	return c
}

// begin makes a call on another goroutine.
func (f *fixture) begin(do func(*Call) error) <-chan error {
	c, result := f.call(), make(chan error, 1)
	go func() { result <- do(c) }()
	return result
}

// on runs do on the loop that owns a stream, and waits for it.
func (f *fixture) on(s record.Stream, do func(*Loop)) { f.onLoops([]*Loop{f.owner(s)}, do) }

// write runs an operation as a front end would, and returns what becomes of its batch.
func (f *fixture) write(s record.Stream, operation func(*Loop) (*record.Batch, error)) <-chan error {
	result := make(chan error, 1)
	task := &stepTask{call: f.call(), done: func(err error) { result <- err }, step: func(l *Loop) (command, error) {
		b, err := operation(l)
		return command{batch: b}, err
	}}
	f.on(s, func(l *Loop) { l.Run(task) })
	return result
}

func (f *fixture) create(name string, partitions uint32) *engine.Topic {
	f.t.Helper()
	_, _, err := f.call().CreateTopic(engine.TopicSpec{Name: name, Partitions: partitions})
	testkit.Must(f.t, err)
	return f.Engine().Topic([]byte(name))
}

func (f *fixture) append(p *engine.Partition, values ...string) <-chan error {
	return f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		to, err := l.Appender(len(values), len(strings.Join(values, ""))+len(values)*record.RecordHeaderBytes, p)
		if err == nil {
			_, err = to.AppendAll(p, len(values), nil, engine.ProduceOptions{}, func(i int) *record.Record {
				m := &record.Record{Value: []byte(values[i])}
				to.Stamp(m)
				return m
			})
		}
		return to.Batch(), err
	})
}

// read returns the values of a stream in [from, end), which are whole sections.
func (f *fixture) read(s record.Stream, from, end uint64) (values []string) {
	f.t.Helper()
	var err error
	f.on(s, func(l *Loop) {
		_, err = l.Reader().Read(s, from, end, false, func(section record.Section) bool {
			var m record.Record
			for it := section.Records(); it.Read(&m); {
				values = append(values, string(m.Value))
			}
			return true
		})
	})
	testkit.Must(f.t, err)
	return values
}

// joinAs joins group g for topic t, with a session that outlasts the test.
func joinAs(id string) func(*Call) error {
	return func(c *Call) error {
		_, err := c.Join("g", member(id))
		return err
	}
}

func member(id string) engine.Member {
	return engine.Member{ID: id, Topics: []string{"t"}, SessionMs: 300_000}
}

func (f *fixture) isMember(id string) (is bool) {
	f.on(Catalogue, func(l *Loop) { is = l.members.find(&Request{}, "g", id).Member != nil })
	return is
}
