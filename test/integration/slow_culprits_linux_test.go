package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/slow"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// find returns the newest entry that matches.
func (n slowNode) find(match func(slow.Entry) bool) (slow.Entry, error) {
	entries := n.report().Slow
	for _, e := range entries {
		if match(e) {
			return e, nil
		}
	}
	return slow.Entry{}, fmt.Errorf("no such entry in %+v", entries)
}

func (n slowNode) await(what string, match func(slow.Entry) bool) {
	n.Helper()
	testkit.Eventually(n, what, func() bool {
		_, err := n.find(match)
		return err == nil
	})
}

// repeatUntilNamed plants a culprit as often as it takes, because a busy machine keeps adding causes of its own.
func repeatUntilNamed(t *testing.T, plant func() error) {
	t.Helper()
	var err error
	if !testkit.Within(testkit.HangGuard, func() bool {
		err = plant()
		return err == nil
	}) {
		t.Fatal(err)
	}
}

// holdDisk makes the writes hang until the returned function is called. The channel tells that one has begun.
func holdDisk(s *servertest.Server) (begun <-chan struct{}, release func()) {
	writing, released := make(chan struct{}, 1), make(chan struct{})
	s.Disk().Pace(func(int) {
		select {
		case writing <- struct{}{}:
		default:
		}
		<-released
	})
	return writing, func() {
		s.Disk().Pace(nil)
		close(released)
	}
}

func TestAnImportIsNamedToThoseWhoMaySeeIt(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	tokens := servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev:looks@read:own@read/t:far@read/z"}}
	s := servertest.Start(t, withPlainBatches(tokens))
	small, large := newSlowNode(t, s), newSlowNode(t, s)
	lines := strings.Repeat(`{"line":"`+strings.Repeat("x", 200)+`"}`+"\n", 1000)
	large.client.MustDo(t, "POST", "/broker/topics/imports/produce-ndjson?partition=0", "1")
	var found slow.Entry
	repeatUntilNamed(t, func() (err error) {
		withSlowDisks(func() {
			large.send("POST", "/broker/topics/imports/produce-ndjson?partition=0", lines)
			small.produce()
			small.produce()
			large.receive()
		}, s)
		found, err = small.find(func(e slow.Entry) bool { return e.Topic == "t" && e.FilledBy.Topic == "imports" })
		return err
	})
	if found.Token != "#1@read+write+admin" || found.RequestBytes != 1 || found.FilledBy.Bytes < 200_000 {
		t.Errorf("got %+v", found)
	}
	if !strings.Contains(s.Log(), "filled_by=imports") {
		t.Errorf("the server's log does not name the import:\n%s", s.Log())
	}
	for token, want := range map[string][]string{
		"dev": {`"imports"`, `"topic":"t"`, `"token"`, `_bytes"`}, "looks": {`"imports"`, `"topic":"t"`, `_bytes"`},
		"own": {`"topic":"t"`, `_bytes"`}, "far": nil,
	} {
		c := s.Connect(t)
		c.Header = "Host: x\r\nAuthorization: Bearer " + token + "\r\n"
		seen := string(c.MustDo(t, "GET", "/admin/slow", "").Body)
		seen += string(c.MustDo(t, "GET", "/admin/history", "").Body)
		var got []string
		for _, name := range []string{`"imports"`, `"topic":"t"`, `"token"`, `_bytes"`} {
			if strings.Contains(seen, name) {
				got = append(got, name)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s sees %s, want %s", token, got, want)
		}
	}
}

func TestSlowLogCountsAWriteWhoseClientHasLeft(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--loops=1", "--shards=1"}})
	n := newSlowNode(t, s)
	repeatUntilNamed(t, func() error { // the loop may see the commit before the reset
		begun, release := holdDisk(s)
		gone := s.Connect(t)
		testkit.Must(t, gone.Send(gone.AppendRequest(nil, "POST", "/kv/a/b", []byte("gave up"))))
		<-begun
		testkit.Must(t, gone.Conn.SetLinger(0))
		gone.Close()
		time.Sleep(5 * slow.AfterDefault)
		release()
		n.produce()
		_, err := n.find(func(e slow.Entry) bool { return e.RequestBytes == len("gave up") && e.ResponseBytes == 0 })
		return err
	})
}

func TestSlowReadersAreNamedOverHTTPAndKafka(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	o := servertest.Options{}
	addr := listenForKafka(t, &o.Args)
	n := newSlowNode(t, servertest.Start(t, o))
	for range 2 {
		n.client.MustDo(t, "POST", produceTo, strings.Repeat("x", 450_000))
	}
	reader, kafka := n.server.Connect(t), dialKafka(t, addr)
	testkit.Must(t, reader.Conn.SetReadBuffer(32<<10))
	testkit.Must(t, kafka.SetReadBuffer(32<<10))
	fetch := fetchAt(0, 0)
	repeatUntilNamed(t, func() error {
		testkit.Must(t, reader.Send(reader.AppendRequest(nil, "GET", "/broker/consume/t/g/0?offset=0", nil)))
		_, err := kafka.Write(kafkawire.Encode(fetch))
		testkit.Must(t, err)
		time.Sleep(5 * plantedStall)
		_, err = reader.Receive("GET")
		testkit.Must(t, err)
		_, err = kafkawire.Receive[*kmsg.FetchResponse](kafka, fetch)
		testkit.Must(t, err)
		for _, route := range []string{"GET /broker/consume/", "Kafka Fetch"} {
			if _, err := n.find(func(e slow.Entry) bool {
				return strings.HasPrefix(e.Route, route) && e.Cause == "client" && e.Topic == "t" &&
					e.ResponseBytes > 450_000 && e.Stages.SendUs > 100_000
			}); err != nil {
				return fmt.Errorf("%s: %w", route, err)
			}
		}
		return nil
	})
	withSlowDisks(func() {
		_, err := kafkawire.Ask[*kmsg.ProduceResponse](kafka, kafkaProduce(-1))
		testkit.Must(t, err)
	}, n.server)
	n.await("a Produce with its topic and size", func(e slow.Entry) bool {
		return e.Route == "Kafka Produce" && e.Topic == "t" && e.RequestBytes > 0
	})
}

// This test is not parallel. Under the race detector, other tests in the process hold up the leader for longer than
// the follower's disk does, so the follower would not be the cause.
func TestTheSlowFollowerIsNamed(t *testing.T) {
	testkit.Slow(t)
	c := servertest.StartCluster(t, 3, servertest.Options{})
	repeatUntilNamed(t, func() error {
		first := c.Leader()
		leader, late := newSlowNode(t, c.Machine(first)), c.Others(first)[1]
		withSlowDisks(func() { leader.client.MustDo(t, "POST", produceTo+"&concern=sync-all", "x") }, c.Machine(late))
		_, err := leader.find(func(e slow.Entry) bool { return e.Cause == "follower" && e.Follower == late.ID })
		return err
	})
}
