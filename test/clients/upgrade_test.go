package clients

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// The scenario runs while the last release is upgraded node by node, and through a failover after that. Some responses
// to writes are lost all the time. While a node is replaced all are, so each program has a call that is stored before
// that step, and retried after it.
func TestOldReleaseIsUpgradedUnderTheScenario(t *testing.T) {
	older, newer := proc.V08.Binary(t), proc.Binary(t)
	begin(t)
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	var losses lostResponses
	var fronts []*httptest.Server
	for _, n := range c.Nodes {
		proxy, front := newFront(t, n.Addr())
		proxy.ModifyResponse = losses.lose
		front.Start()
		fronts = append(fronts, front)
	}
	s := startScenario(t, c, fronts...)
	finishWriters := startWriters(t, c, fronts)
	for _, n := range c.Nodes {
		s.survive("upgraded", func() {
			losses.loseAllDuring(t, func() {
				c.Stop(n)
				n.Options.Bin = newer
				c.Start(n)
				c.Lead(n)
			})
		})
	}
	s.survive("killed", func() {
		losses.loseAllDuring(t, func() {
			c.Crash(c.Leader())
			c.Leader()
		})
		s.say("join")
	})
	finishWriters()
	s.judge()
}

// lostResponses loses every tenth response to a write that has been stored, or all of them.
type lostResponses struct {
	count atomic.Int64
	all   atomic.Pointer[sync.Map] // has the targets that have lost one since; nil while only some are lost
}

func (l *lostResponses) lose(r *http.Response) error {
	dir, call := path.Split(r.Request.URL.Path)
	if r.StatusCode != http.StatusOK || (call != "atomic" && !strings.HasPrefix(call, "produce")) {
		return nil
	}
	if all := l.all.Load(); all != nil {
		all.Store(path.Base(dir), true)
	} else if l.count.Add(1)%10 != 0 {
		return nil
	}
	return io.ErrUnexpectedEOF
}

func (l *lostResponses) loseAllDuring(t *testing.T, step func()) {
	var lost sync.Map
	l.all.Store(&lost)
	defer l.all.Store(nil)
	for topic := range languages {
		testkit.Eventually(t, topic+" loses a response", func() bool {
			_, ok := lost.Load(topic)
			return ok
		})
	}
	step()
}

// startWriters adds what the scenario's programs lack: calls that share a client, batches for several partitions, and
// atomic writes. Calling finish stops them, and checks that the topic has each message once.
func startWriters(t *testing.T, c *cluster.Fixture, fronts []*httptest.Server) (finish func()) {
	const topic = "writers"
	const partitions, writers = 4, 6
	api, err := client.New(strings.Join(urlsOf(fronts), ","), client.Options{Token: "dev", RetryFor: testkit.HangGuard})
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	testkit.Must(t, api.CreateTopic(t.Context(), topic, partitions))
	var sent atomic.Int64
	next := func() client.Message {
		n := fmt.Append(nil, sent.Add(1))
		return client.Message{Key: n, Value: n}
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	errs := make([]error, writers)
	for i := range writers {
		running.Go(func() {
			for ; errs[i] == nil && !stopped.Load(); time.Sleep(20 * time.Millisecond) {
				switch i % 3 {
				case 0:
					_, errs[i] = api.Produce(t.Context(), topic, next())
				case 1:
					_, errs[i] = api.ProduceBatch(t.Context(), topic, []client.Message{next(), next(), next()})
				default:
					_, errs[i] = api.Atomic(t.Context(), []client.Op{client.ProduceOp(topic, next())})
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		running.Wait()
		testkit.Must(t, errors.Join(errs...))
		described, err := api.DescribeTopic(t.Context(), topic)
		testkit.Must(t, err)
		stored := map[string]bool{}
		for partition, r := range described.Ranges {
			for _, value := range c.Holds(c.Leader(), topic, partition, int(r.Next)) {
				if stored[string(value)] {
					t.Errorf("message %s is stored twice", value)
				}
				stored[string(value)] = true
			}
		}
		if len(stored) != int(sent.Load()) {
			t.Errorf("%d of %d messages are stored", len(stored), sent.Load())
		}
	}
}
