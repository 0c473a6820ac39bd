//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

const stageWithin = time.Second

// timedChain is pipelines over orders and payments, each of which reads the one before as "before".
type timedChain struct {
	name    string
	queries []string
	due     func(ordered time.Time) []time.Time // when each stage has all that it needs for its row of an order
}

const (
	unpaidAfter = 40 * time.Second
	unpaid      = `SELECT o.id, p.id AS payment FROM orders o LEFT JOIN payments p
		ON p.id = o.id AND p._time BETWEEN o._time AND o._time + INTERVAL '40 seconds'`
	perSecond = "SELECT window_start, count(*) AS n FROM %s GROUP BY TUMBLE(_time, INTERVAL '1 second')"
)

func endOf(size time.Duration, t time.Time) time.Time { return t.Truncate(size).Add(size) }

func windowsOfWindows(name, by string) timedChain {
	const query = "SELECT window_start, sum(b.n) AS n FROM %%s b GROUP BY TUMBLE(b.%s, INTERVAL '%d seconds')"
	return timedChain{
		name,
		[]string{perSecond, fmt.Sprintf(query, by, 5), fmt.Sprintf(query, by, 10)},
		func(t time.Time) []time.Time {
			return []time.Time{endOf(time.Second, t), endOf(5*time.Second, t), endOf(10*time.Second, t)}
		},
	}
}

var timedChains = []timedChain{
	{
		"filtered",
		[]string{"SELECT * FROM %s WHERE id >= 0", perSecond},
		func(t time.Time) []time.Time { return []time.Time{t, endOf(time.Second, t)} },
	},
	windowsOfWindows("by_time", "_time"),
	windowsOfWindows("by_start", "window_start"),
	{
		"alerts",
		[]string{unpaid, "SELECT * FROM %s WHERE payment IS NULL", perSecond},
		func(t time.Time) []time.Time {
			t = t.Add(unpaidAfter)
			return []time.Time{t, t, endOf(time.Second, t)}
		},
	},
}

func TestEachStageOfAChainAddsUnderASecondAndAnIdleChainWritesNothing(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: time.Millisecond})
	s := w.main
	for _, topic := range []string{"orders", "payments"} {
		s.createTopic(topic, 8)
	}
	arrivals := map[string][]time.Time{} // of the rows, by topic
	for _, c := range timedChains {
		from := "orders"
		for i, query := range c.queries {
			name := fmt.Sprint(c.name, i+1)
			s.createTopic(name, 8)
			s.sql(fmt.Sprintf("CREATE PIPELINE %s INTO %[1]s AS %s", name, strings.Replace(query, "%s", from, 1)))
			from = name
			go func() {
				for _, err := range s.patient().Consume(ctx, client.Group{Name: name, Topics: []string{name}}) {
					w.must("reading "+name, err)
					arrivals[name] = append(arrivals[name], time.Now())
				}
			}()
		}
	}

	// The first order meets a topic of payments that has never had a message. The others find the chains idle. Each is
	// in another second of the longest window.
	for id := range 10 {
		time.Sleep(time.Until(endOf(10*time.Second, time.Now())) + time.Duration(id)*time.Second + rand.N(time.Second))
		_, err := s.admin().Produce(ctx, "orders", client.Message{Value: fmt.Appendf(nil, `{"id":%d}`, id)})
		testkit.Must(t, err)
		ordered := time.UnixMilli(msOf(s.sql("SELECT max(_time) AS at FROM orders")[0]["at"]))
		time.Sleep(unpaidAfter + 5*time.Second)
		for _, c := range timedChains {
			c.checkDelays(t, ordered, arrivals)
		}
		clear(arrivals)
		_, err = s.admin().Produce(ctx, "payments", client.Message{Value: []byte(`{"id":-1}`)})
		testkit.Must(t, err)
	}

	time.Sleep(time.Minute)
	index, writes := s.highestIndex(), s.durableWrites()
	time.Sleep(5 * time.Minute)
	if s.highestIndex() != index || s.durableWrites() != writes {
		t.Errorf("idle chains have made %d entries and %d synced writes",
			s.highestIndex()-index, s.durableWrites()-writes)
	}
}

// checkDelays allows a stage a second more than the one before has taken, which gives an alert two at most.
func (c timedChain) checkDelays(t *testing.T, ordered time.Time, arrivals map[string][]time.Time) {
	var before time.Duration
	for i, due := range c.due(ordered) {
		name := fmt.Sprint(c.name, i+1)
		if len(arrivals[name]) != 1 {
			t.Fatalf("%s has written %d rows for one order", name, len(arrivals[name]))
		}
		delay := arrivals[name][0].Sub(due)
		fmt.Println(name, "has written its row after", delay)
		if delay < 0 || delay >= before+stageWithin {
			t.Errorf("%s has taken %v, and the stage before it %v", name, delay, before)
		}
		before = delay
	}
}

// The window's input never runs dry, and has more times ahead of the clock than a pipeline remembers.
func TestAFastClockClosesWindowsBehindAFilter(t *testing.T) {
	s := newWorld(t, setup{nodes: 1}).main
	s.createTopic("orders", 8)
	s.sql("CREATE PIPELINE filtered INTO filtered AS SELECT * FROM orders WHERE id >= 0")
	s.sql("CREATE PIPELINE counts INTO counts AS " + fmt.Sprintf(perSecond, "filtered"))
	const seconds, period = 10, 20 * ms
	time.Sleep(time.Until(endOf(time.Second, time.Now())))
	for range seconds * time.Second / period {
		m := client.Message{Value: []byte(`{"id":1}`), Time: time.Now().Add(period)}
		_, err := s.admin().Produce(ctx, "orders", m)
		testkit.Must(t, err)
		time.Sleep(period)
	}
	if rows := s.sql("SELECT * FROM counts"); len(rows) < seconds/2 {
		t.Errorf("while the orders come, the rows are only %v", rows)
	}
	time.Sleep(5 * time.Second)
	if rows := s.sql("SELECT * FROM counts"); len(rows) != seconds { // the last order is the first of a further window
		t.Errorf("in the end, the rows are %v", rows)
	}
}
