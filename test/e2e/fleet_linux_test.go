package e2e

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const fleetSize, fleetPartitions = 300, 1024

// fleet is background producers with default settings, each with its own client. They send four messages a second.
type fleet struct {
	*testing.T
	addrs    []string
	running  sync.WaitGroup
	ending   atomic.Bool
	bursts   atomic.Int64 // that each is to have sent
	flushes  atomic.Int64 // likewise
	flushed  atomic.Int64 // by all together
	accepted [fleetSize]int
}

func startFleet(t *testing.T, addrs ...string) *fleet {
	if files, err := proc.RaiseFiles(8192); err != nil || files < 8192 {
		t.Skipf("only %d files may be open: %v", files, err)
	}
	f := &fleet{T: t, addrs: addrs}
	body := fmt.Appendf(nil, `{"name":"t","partitions":%d}`, fleetPartitions)
	create := client.Request{Method: "POST", Path: "/broker/topics", Body: body, Idempotent: true}
	testkit.Must(t, f.connect().DoJSON(t.Context(), create, nil))
	t.Cleanup(f.running.Wait)
	for n := range fleetSize {
		p := f.connect().NewProducer(t.Context(), "t", client.ProducerOptions{})
		f.running.Go(func() {
			if err := f.produce(n, p); err != nil && !t.Failed() {
				t.Errorf("producer %d: %v", n, err)
			}
		})
	}
	f.awaitFlush()
	return f
}

func (f *fleet) connect() *client.Client {
	o := client.Options{Token: "dev", RetryFor: testkit.HangGuard, OnWarning: func(error) {}}
	c, err := client.New(strings.Join(f.addrs, ","), o)
	testkit.Must(f, err)
	return c
}

func (f *fleet) produce(n int, p *client.Producer) error {
	const gap, burst = 250 * time.Millisecond, 500
	time.Sleep(gap * time.Duration(n) / fleetSize)
	for bursts, flushes := int64(0), int64(0); !f.ending.Load(); time.Sleep(gap) {
		count := 1
		if bursts < f.bursts.Load() {
			count, bursts = burst, bursts+1
		}
		for range count {
			text := fmt.Append(nil, n, f.accepted[n])
			if err := p.Send(f.Context(), client.Message{Key: text, Value: text}); err != nil {
				return err
			}
			f.accepted[n]++
		}
		if flushes < f.flushes.Load() {
			if err := p.Flush(f.Context()); err != nil {
				return err
			}
			flushes++
			f.flushed.Add(1)
		}
	}
	return p.Flush(f.Context())
}

// awaitFlush waits until every producer has caught up. All the while, new clients must get into these servers.
func (f *fleet) awaitFlush(servers ...*proc.Server) {
	want := f.flushes.Add(1) * fleetSize
	testkit.Eventually(f, "all producers have flushed", func() bool {
		for _, s := range servers {
			testkit.Must(f, f.tryNewClient(s))
		}
		time.Sleep(50 * time.Millisecond)
		return f.flushed.Load() == want || f.Failed()
	})
}

func (f *fleet) tryNewClient(s *proc.Server) error {
	c := s.Connect(f)
	defer c.Close()
	r, err := c.Do("GET", "/broker/topics?limit=1", nil)
	if err != nil || strings.Contains(string(r.Body), "limit of connections") {
		return fmt.Errorf("a new client gets %s, %v", &r, err)
	}
	return nil
}

// stall stops a server for 4 s, in which each producer also sends a burst for hundreds of partitions.
func (f *fleet) stall(s *proc.Server) {
	testkit.Must(f, s.Signal(syscall.SIGSTOP))
	f.bursts.Add(1)
	time.Sleep(4 * time.Second)
}

func (f *fleet) pause(s *proc.Server) {
	f.stall(s)
	testkit.Must(f, s.Signal(syscall.SIGCONT))
	f.awaitFlush(s)
	f.Logf("after a pause: %d connections, %d sessions",
		gaugeOf(f.T, s.Addr, "ayder_http_connections"), gaugeOf(f.T, s.Addr, "ayder_sessions"))
}

// finish demands that every accepted message is stored once, and in its producer's order within its partition.
func (f *fleet) finish() {
	f.ending.Store(true)
	f.running.Wait()
	var stored [fleetSize]int
	c, total := f.connect(), 0
	for partition := range fleetPartitions {
		var next [fleetSize]int
		for page := (testkit.Page{Count: 1}); page.Count > 0; {
			path := fmt.Sprintf("/broker/consume/t/g/%d?consistency=leader&limit=1000&offset=%d", partition, page.Next)
			page = testkit.Page{}
			testkit.Must(f, c.DoJSON(f.Context(), client.Request{Path: path}, &page))
			for _, m := range page.Messages {
				var n, i int
				if _, err := fmt.Sscan(*m.Value, &n, &i); err != nil || i < next[n] {
					f.Fatalf("partition %d has %q after that producer's message %d", partition, *m.Value, next[n]-1)
				}
				next[n] = i + 1
				stored[n]++
			}
			total += page.Count
		}
	}
	if stored != f.accepted {
		f.Errorf("the producers have accepted\n%v\nand stored\n%v", f.accepted, stored)
	}
	f.Logf("%d messages are stored", total)
}

var smallServer = proc.Options{Args: []string{"--memory-limit=128MiB"}}

func TestAFleetRidesOutPausesAndARestart(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	proc.NotEmulated(t, "too slow")
	s := proc.Run(t, smallServer)
	f := startFleet(t, s.Addr)
	f.pause(s)
	f.pause(s)
	f.stall(s)
	testkit.Must(t, s.Kill())
	f.awaitFlush(s.Again(t))
	f.finish()
}

func TestAFleetRidesOutAFailover(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	proc.NotEmulated(t, "too slow")
	c := cluster.Run(t, 3, smallServer)
	f := startFleet(t, c.Addrs()...)
	leader := c.Leader()
	others := c.Others(leader)
	f.stall(leader.Process())
	f.awaitFlush(others[0].Process(), others[1].Process())
	testkit.Must(t, leader.Process().Signal(syscall.SIGCONT))
	f.awaitFlush(leader.Process())

	leader = c.Leader()
	f.bursts.Add(1)
	time.Sleep(200 * time.Millisecond) // so that the bursts are in flight
	c.Crash(leader)
	others = c.Others(leader)
	f.awaitFlush(others[0].Process(), others[1].Process())
	c.Start(leader)
	f.awaitFlush(leader.Process())
	f.finish()
}
