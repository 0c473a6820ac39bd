package client

import (
	"context"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestPipeliningScenarios(t *testing.T) {
	text, err := os.ReadFile("testdata/pipelining.txt")
	mustSucceed(t, err)
	var p pipelining
	for i, line := range strings.Split(string(text), "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		number := func(i int) float64 {
			n, err := strconv.ParseFloat(words[i], 64)
			mustSucceed(t, err)
			return n
		}
		duration := func(i int) time.Duration { return time.Duration(number(i) * float64(time.Millisecond)) }
		at := func(i int) time.Time { return time.Unix(0, 0).Add(duration(i)) }
		check := func(got float64) {
			if math.Abs(got-number(len(words)-1)) > 1e-6 {
				t.Errorf("line %d: %s, but it is %v", i+1, line, got)
			}
		}
		switch words[0] {
		case "new":
			p = newPipelining(int(number(1)), 1000, duration(2))
		case "sent":
			p.sent(at(1))
		case "measured":
			p.measured(duration(1), words[2] == "oldest")
		case "stored":
			p.stored(duration(1))
		case "failed":
			p.failed()
		case "limit":
			check(float64(p.limit))
		case "stall":
			check(inMs(p.stallAfter()))
		case "delay":
			check(inMs(p.delay(at(1), int(number(2)), at(3), int(number(4)))))
		default:
			t.Fatalf("line %d: unknown step: %s", i+1, line)
		}
	}
}

func inMs(d time.Duration) float64 {
	if d == untilResponse {
		return math.Inf(1)
	}
	return d.Seconds() * 1000
}

// uplink leads to a server that stores each batch after the one that it names. Uploads share its bandwidth evenly.
type uplink struct {
	roundTrip atomic.Int64
	perSecond int64 // bytes; 0: no limit

	stored                    sync.Map // a *keyState by idempotency key
	uploading, bytes, batches atomic.Int64
}

func (l *uplink) run(t *testing.T, roundTrip time.Duration, test func(*testing.T, *Client)) {
	l.roundTrip.Store(int64(roundTrip))
	simulate(t, "a", Options{OnWarning: func(error) {}}, l.serve, test)
}

func (l *uplink) serve(r *http.Request) (*http.Response, error) {
	ctx, query := r.Context(), r.URL.Query()
	oneWay := time.Duration(l.roundTrip.Load() / 2)
	if !l.upload(ctx, r.ContentLength) || !sleep(ctx, oneWay) {
		return nil, ctx.Err()
	}
	if after := query.Get(afterParameter); after != "" {
		select {
		case <-l.keyState(after).done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if key := query.Get(keyParameter); key != "" {
		l.batches.Add(1)
		state := l.keyState(key)
		state.once.Do(func() { close(state.done) })
	}
	if !sleep(ctx, oneWay) {
		return nil, ctx.Err()
	}
	return respond(200, `{"durable":true}`)
}

type keyState struct {
	once sync.Once
	done chan struct{} // is closed once the batch is stored
}

func (l *uplink) keyState(key string) *keyState {
	state, _ := l.stored.LoadOrStore(key, &keyState{done: make(chan struct{})})
	return state.(*keyState)
}

func (l *uplink) upload(ctx context.Context, size int64) bool {
	l.uploading.Add(1)
	defer l.uploading.Add(-1)
	for size > 0 && l.perSecond > 0 {
		part := min(size, 16<<10)
		if !sleep(ctx, time.Duration(part*l.uploading.Load())*time.Second/time.Duration(l.perSecond)) {
			return false
		}
		l.bytes.Add(part)
		size -= part
	}
	return true
}

// sendBulk sends so many full batches and a little more, and returns how long that has taken.
func sendBulk(t *testing.T, p *Producer, batches int) time.Duration {
	m, began := Message{Value: make([]byte, 1000)}, time.Now()
	for range batches*(batchBytesDefault/m.lineSize()) + 10 {
		mustSucceed(t, p.Send(t.Context(), m))
	}
	mustSucceed(t, p.Close(t.Context()))
	return time.Since(began)
}

// sendSteadily returns the latencies of the second half of so many messages, sorted.
func sendSteadily(t *testing.T, p *Producer, count int, gap time.Duration) []time.Duration {
	took := make([]time.Duration, count)
	var waiting sync.WaitGroup
	for i := range count {
		began := time.Now()
		s, err := p.Submit(t.Context(), Message{Value: []byte("x")})
		mustSucceed(t, err)
		waiting.Go(func() {
			<-s.Done()
			took[i] = time.Since(began)
		})
		time.Sleep(gap)
	}
	waiting.Wait()
	mustSucceed(t, p.Flush(t.Context()))
	return slices.Sorted(slices.Values(took[count/2:]))
}

func TestADistantProducerKeepsItsPipelineFull(t *testing.T) {
	for _, roundTrip := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond} {
		var l uplink
		l.run(t, roundTrip, func(t *testing.T, c *Client) {
			p := c.NewProducer(t.Context(), "t", ProducerOptions{})
			if took := sendBulk(t, p, 40); took > 3*roundTrip+roundTrip/2 {
				t.Errorf("41 batches have taken %v, at a round trip of %v", took, roundTrip)
			}
		})
	}
}

func TestALinkWithLittleBandwidthCarriesLittleTwice(t *testing.T) {
	const batches = 60
	l := uplink{perSecond: 300e3}
	l.run(t, 50*time.Millisecond, func(t *testing.T, c *Client) {
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		sendSteadily(t, p, 1, 0) // It learns the round trip.
		sendBulk(t, p, batches)
		if sent := l.bytes.Load(); sent > batches*batchBytesDefault*12/10 {
			t.Errorf("%d batches have taken the bandwidth of %d", batches, sent/batchBytesDefault)
		}
	})
}

func TestANearServerGetsLargeBatches(t *testing.T) {
	var l uplink
	l.run(t, time.Millisecond, func(t *testing.T, c *Client) {
		sendSteadily(t, c.NewProducer(t.Context(), "t", ProducerOptions{}), 2000, time.Millisecond/20)
		if n := l.batches.Load(); n > 200 {
			t.Errorf("%d batches in 100 ms", n)
		}
	})
	// 30 MB a second. Its batches would leave every millisecond, with one or two messages for each of 16 partitions.
	var busy uplink
	busy.run(t, 4*time.Millisecond, func(t *testing.T, c *Client) {
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		for range 2000 {
			mustSucceed(t, p.Send(t.Context(), Message{Value: make([]byte, 1500)}))
			time.Sleep(time.Millisecond / 20)
		}
		mustSucceed(t, p.Close(t.Context()))
		if n := busy.batches.Load(); n > 35 {
			t.Errorf("%d batches of a busy producer in 100 ms", n)
		}
	})
}

// The round trip grows, as after a failover to a distant node.
func TestAMessageWaitsForAboutOneRoundTrip(t *testing.T) {
	var l uplink
	l.run(t, producerTrip/10, func(t *testing.T, c *Client) {
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		for _, roundTrip := range []time.Duration{producerTrip / 10, producerTrip} {
			l.roundTrip.Store(int64(roundTrip))
			took := sendSteadily(t, p, 4000, roundTrip/50)
			if p90 := took[len(took)*9/10]; p90 > roundTrip*11/10 {
				t.Errorf("the p90 is %v, at a round trip of %v", p90, roundTrip)
			}
		}
	})
}
