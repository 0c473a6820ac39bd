//go:build sim

package simulation

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/test/testkit"
)

// In these tests only the lines take time, so each wait is a number of round trips.
const trip = 10 * ms

func request(method, target, body string) string {
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\nContent-Length: %d\r\n\r\n%s",
		method, target, len(body), body)
}

var (
	produceRequest = request("POST", "/broker/topics/t/produce?partition=0", "x")
	putRequest     = request("PUT", "/kv/n/a", "x")
	leaderRead     = request("GET", "/kv/n/a?consistency=leader", "")
	atomicRequest  = request("POST", "/broker/atomic", `{"ops":[{"produce":{"topic":"t","partition":0,"value":"x"}},`+
		`{"produce":{"topic":"t","partition":1,"value":"x"}},{"produce":{"topic":"t","partition":2,"value":"x"}}]}`)
)

func TestRoundTrips(t *testing.T)           { checkRoundTrips(t) }
func TestRoundTripsWithShards(t *testing.T) { checkRoundTrips(t, severalShards...) }

func checkRoundTrips(t *testing.T, flags ...string) {
	w := newWorld(t, setup{nodes: 3, roundTrip: trip, flags: flags})
	w.main.createTopic("t", 4)
	leader := w.main.leader()
	follower := w.main.others(leader)[0]
	for _, c := range []struct {
		what, request string
		pipelined     int
		atLeader      int // round trips
		atFollower    int
	}{
		{"a produce", produceRequest, 1, 2, 3},
		{"a put", putRequest, 1, 2, 3},
		{"an atomic request", atomicRequest, 1, 2, 3},
		{"a read with consistency=leader", leaderRead, 1, 1, 2},
		// A follower forwards pipelined requests one at a time, and only simple writes overlap on one connection.
		{"five pipelined produces", produceRequest, 5, 2, 1 + 5*2},
		{"five pipelined puts", putRequest, 5, 2, 1 + 5*2},
		{"five pipelined atomic requests", atomicRequest, 5, 1 + 5, 1 + 5*2},
	} {
		for n, want := range map[*node]int{leader: c.atLeader, follower: c.atFollower} {
			if took := n.lastWait(c.request, c.pipelined); took != time.Duration(want)*trip {
				t.Errorf("%s at %s takes %v, and not %d round trips", c.what, n.name, took, want)
			}
		}
	}
}

func TestARouteAddsOneRoundTrip(t *testing.T) {
	w := newWorld(t, setup{nodes: 1, roundTrip: trip, routed: true})
	w.centre = w.newSite("centre", centrePort, 1)
	w.main.createTopic("far.t", 1)
	if took := w.main.leader().lastWait(request("POST", "/broker/topics/far.t/produce", "x"), 1); took != 2*trip {
		t.Errorf("a write through a route takes %v", took)
	}
}

// lastWait sends requests on one connection, a little apart, and returns how long all answers take from when the first
// was sent, less those pauses. It does so until connections are made and the window has grown.
func (n *node) lastWait(request string, pipelined int) (took time.Duration) {
	const apart = 100 * time.Microsecond
	conn, err := net.Dial("tcp", n.addr())
	testkit.Must(n.w, err)
	defer conn.Close()
	answers := bufio.NewReader(conn)
	for range 10 {
		time.Sleep(time.Second / 2)
		began := time.Now()
		for range pipelined {
			_, err := io.WriteString(conn, request)
			testkit.Must(n.w, err)
			time.Sleep(apart)
		}
		for range pipelined {
			answer, err := http.ReadResponse(answers, nil)
			testkit.Must(n.w, err)
			if body, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode >= http.StatusMultipleChoices {
				n.w.Fatalf("%s: %s, %v", request, body, err)
			}
		}
		took = time.Since(began).Truncate(ms)
	}
	return took
}

func TestKafkasFiveBatchesOverlap(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: trip})
	w.main.createTopic("t", 1)
	c, err := w.main.kafkaClient(kgo.ProducerLinger(0))
	testkit.Must(t, err)
	var took waits
	for range 10 { // until the window has grown
		time.Sleep(time.Second / 2)
		var batches sync.WaitGroup
		took = nil
		for range 5 {
			batches.Go(func() {
				began := time.Now()
				testkit.Must(t, c.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr())
				took = append(took, time.Since(began))
			})
			time.Sleep(ms)
		}
		batches.Wait()
	}
	if slices.Max(took) != 2*trip {
		t.Errorf("the batches take %v", took)
	}
}
