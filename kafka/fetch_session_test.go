package kafka_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const (
	fetchSessionIDNotFound   = 70
	invalidFetchSessionEpoch = 71
	fetchSessionTopicIDError = 106
)

// session is a consumer that names only the partitions whose offsets have changed, as Java's does.
type session struct {
	peer
	next  *kmsg.FetchRequest
	topic kmsg.FetchRequestTopic
	each  kmsg.FetchRequestTopicPartition // the limit and the leader epoch of every partition
	bytes int                             // of the last request and its answer
	began time.Time
}

// newSession prepares the first fetch, of so many partitions from offset 0.
func (p peer) newSession(topic string, partitions int32) *session {
	s := &session{peer: p, next: fetching(topic, 0, 0, 0), topic: kmsg.FetchRequestTopic{Topic: topic}}
	s.each = s.next.Topics[0].Partitions[0]
	s.next.Version = 12
	s.next.SessionEpoch = 0
	s.next.Topics = nil
	for i := range partitions {
		s.seek(i, 0)
	}
	return s
}

func (s *session) seek(partition int32, offset int64) {
	if len(s.next.Topics) == 0 {
		s.next.Topics = []kmsg.FetchRequestTopic{s.topic}
	}
	p := s.each
	p.Partition, p.FetchOffset = partition, offset
	s.next.Topics[0].Partitions = append(s.next.Topics[0].Partitions, p)
}

func (s *session) begin(waitMs int32) {
	s.next.MaxWaitMillis = waitMs
	s.began = time.Now()
	s.send(s.next)
}

// end describes each partition of the answer as "index: start to end values", and moves behind its records.
func (s *session) end() (told []string) {
	s.t.Helper()
	resp := receive[*kmsg.FetchResponse](s.peer, s.next)
	want(s.t, "the error of a fetch", resp.ErrorCode, 0)
	want(s.t, "it ended before its longest wait", time.Since(s.began) < time.Minute, true)
	s.bytes = len(encode(s.next)) + len(resp.AppendTo(nil))
	s.next.SessionID = resp.SessionID
	s.next.SessionEpoch++
	s.next.Topics, s.next.ForgottenTopics = nil, nil
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			text := fmt.Sprintf("%d: %d to %d", p.Partition, p.LogStartOffset, p.HighWatermark)
			if p.ErrorCode != 0 {
				text = fmt.Sprintf("%d: error %d", p.Partition, p.ErrorCode)
			}
			records := recordsOf(s.t, p.RecordBatches)
			for _, r := range records {
				text += " " + strings.TrimSpace(string(r.Value))
			}
			if len(records) > 0 {
				s.seek(p.Partition, records[len(records)-1].Offset+1)
			}
			told = append(told, text)
		}
	}
	return told
}

func (s *session) fetch(waitMs int32) []string {
	s.t.Helper()
	s.begin(waitMs)
	return s.end()
}

// hears compares an answer, in any order.
func (s *session) hears(what string, waitMs int32, told ...string) {
	s.t.Helper()
	want(s.t, what, fmt.Sprintf("%q", slices.Sorted(slices.Values(s.fetch(waitMs)))), fmt.Sprintf("%q", told))
}

// hearsSoon is hears for news that another loop may still have to announce, and that ends no wait.
func (s *session) hearsSoon(what string, told ...string) {
	s.t.Helper()
	var got []string
	testkit.Eventually(s.t, what, func() bool {
		got = append(got, s.fetch(0)...)
		return len(got) >= len(told)
	})
	want(s.t, what, fmt.Sprintf("%q", slices.Sorted(slices.Values(got))), fmt.Sprintf("%q", told))
}

func (p peer) produceTo(topic string, partition int32, all ...string) {
	p.t.Helper()
	req := producing(topic, values(all...))
	req.Topics[0].Partitions[0].Partition = partition
	want(p.t, "a write", ask[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[0].ErrorCode, 0)
}

func (s server) metric(t *testing.T, name string) int {
	t.Helper()
	_, rest, found := strings.Cut(string(s.Connect(t).MustDo(t, "GET", "/metrics", "").Body), "\nayder_kafka_"+name+" ")
	want(t, name+" is a metric", found, true)
	var n float64
	_, err := fmt.Sscan(rest, &n)
	testkit.Must(t, err)
	return int(n)
}

func TestASessionTellsOnlyOfChanges(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		p := dial(t, s.kafka)
		want(t, "creation", p.create("t", 4), 0)
		p.produceTo("t", 1, "a")
		c := dial(t, s.kafka).newSession("t", 3)
		c.hears("the first answer", 0, "0: 0 to 0", "1: 0 to 1 a", "2: 0 to 0")
		c.hears("no news", 0)

		c.begin(60_000)
		awaitMetric(t, s.Addr, "ayder_long_polls_waiting", 1)
		p.produceTo("t", 2, "b", "c")
		want(t, "a record during a wait", fmt.Sprint(c.end()), "[2: 0 to 2 b c]")
		c.next.Topics = nil
		c.hears("records that the client has not taken", 60_000, "2: 0 to 2 b c")
		p.produceTo("t", 0, "d")
		c.hears("a record between two fetches", 60_000, "0: 0 to 1 d")
		c.seek(1, 0)
		c.hears("a step back", 0, "1: 0 to 1 a")
		c.seek(3, 0)
		c.hears("another partition", 0, "3: 0 to 0")

		ask[*kmsg.DeleteRecordsResponse](p, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 2, Offset: 1}}},
		}})
		c.hearsSoon("a new start", "2: 1 to 2")
		c.seek(2, 0)
		c.hears("an offset that is gone", 60_000, "2: error 1")
		c.hears("the same again", 60_000, "2: error 1")
		c.seek(2, 2)
		c.hears("the end of the error", 0, "2: 1 to 2")

		c.next.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: []int32{0, 9}}}
		p.produceTo("t", 0, "e")
		c.hears("a forgotten partition", 0)
		want(t, "partitions", s.metric(t, "fetch_session_partitions"), 3)
		c.seek(0, 1)
		c.hears("its return", 0, "0: 0 to 2 e")

		c.next.MinBytes = 1000
		c.begin(60_000)
		awaitMetric(t, s.Addr, "ayder_long_polls_waiting", 1)
		p.produceTo("t", 3, fmt.Sprintf("%-600s", "f"))
		p.produceTo("t", 1, fmt.Sprintf("%-600s", "g"))
		want(t, "enough bytes", fmt.Sprint(slices.Sorted(slices.Values(c.end()))), "[1: 0 to 2 g 3: 0 to 1 f]")

		c.begin(60_000)
		testkit.Must(t, c.Conn.(*net.TCPConn).SetLinger(0)) // A client that only ends its side still gets its answer.
		testkit.Must(t, c.Close())
		awaitMetric(t, s.Addr, "ayder_kafka_fetch_sessions", 0)
		awaitMetric(t, s.Addr, "ayder_kafka_fetch_session_partitions", 0)
	})
}

func TestRequestsThatDoNotFitASession(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	c := p.newSession("t", 1)
	c.fetch(0)
	id := c.next.SessionID
	answer := func(p peer, version int16, id, epoch int32) string {
		resp := ask[*kmsg.FetchResponse](p, &kmsg.FetchRequest{Version: version, SessionID: id, SessionEpoch: epoch})
		return fmt.Sprint(resp.ErrorCode, resp.SessionID)
	}
	want(t, "another id", answer(p, 12, -id, 1), fmt.Sprint(fetchSessionIDNotFound, 0))
	want(t, "another connection", answer(dial(t, s.kafka), 12, id, 1), fmt.Sprint(fetchSessionIDNotFound, 0))
	want(t, "another epoch", answer(p, 12, id, 2), fmt.Sprint(invalidFetchSessionEpoch, 0))
	want(t, "ids in place of names", answer(p, 13, id, 1), fmt.Sprint(fetchSessionTopicIDError, 0))
	want(t, "a fetch without a session", answer(p, 12, 0, -1), "0 0")
	want(t, "the right epoch", answer(p, 12, id, 1), fmt.Sprint(0, id))
	want(t, "the end", answer(p, 12, id, -1), "0 0")
	want(t, "after it", answer(p, 12, id, 2), fmt.Sprint(fetchSessionIDNotFound, 0))
	p.newSession("t", 1).fetch(0)
	p.newSession("t", 1).fetch(0)
	want(t, "sessions of one connection", s.metric(t, "fetch_sessions"), 1)
}

func TestOneMessageCostsASessionTheSameWithManyPartitions(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	cost := func(partitions int32) (bytes, looks int) {
		topic := fmt.Sprintf("t%04d", partitions)
		want(t, "creation", p.create(topic, partitions), 0)
		p.produceTo(topic, 7, "v")
		c := dial(t, s.kafka).newSession(topic, partitions)
		want(t, "partitions of the first answer", len(c.fetch(0)), int(partitions))
		testkit.Eventually(t, "a fetch looks at only some partitions", func() bool { // now and then it takes all
			before := s.metric(t, "fetch_partitions_total")
			c.begin(60_000)
			awaitMetric(t, s.Addr, "ayder_long_polls_waiting", 1)
			p.produceTo(topic, 0, "v")
			want(t, "partitions of the answer", len(c.end()), 1)
			bytes, looks = c.bytes, s.metric(t, "fetch_partitions_total")-before
			return looks < int(partitions)
		})
		t.Logf("%d partitions: %d bytes, %d looks", partitions, bytes, looks)
		return bytes, looks
	}
	fewBytes, fewLooks := cost(8)
	bytes, looks := cost(1024)
	want(t, "bytes", bytes, fewBytes)
	want(t, "looks at a partition", looks, fewLooks)
}

func TestPartitionsOfASessionTakeTurns(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	want(t, "creation", p.create("t", 3), 0)
	ask[*kmsg.ProduceResponse](p, producing("t", values("a", "d"), values("b", "e"), values("c", "f")))
	c := p.newSession("t", 3)
	c.next.MaxBytes = 1
	got := ""
	for range 6 {
		for _, told := range c.fetch(0) {
			got += strings.TrimSpace(told[len("0: 0 to 2"):])
		}
	}
	want(t, "the order of the records", got, "abcdef")
}

func TestASessionReadsABacklog(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		p := dial(t, s.kafka)
		req := p.withBacklog()
		req.Version, req.SessionEpoch = 13, 0
		for parts := req.Topics[0].Partitions; parts[0].FetchOffset < backlogBatches*backlogBatch; req.SessionEpoch++ {
			resp := ask[*kmsg.FetchResponse](p, req)
			want(t, "it is the same session", req.SessionID == 0 || resp.SessionID == req.SessionID, true)
			req.SessionID = resp.SessionID
			for _, got := range resp.Topics[0].Partitions {
				asked := &parts[got.Partition]
				for _, r := range recordsOf(t, got.RecordBatches) {
					want(t, "value", string(r.Value), backlogValue(asked.Partition, asked.FetchOffset))
					asked.FetchOffset++
				}
			}
		}
		want(t, "topics after the end", len(ask[*kmsg.FetchResponse](p, req).Topics), 0)
	})
}

func TestASessionHearsThatItsTopicIsGone(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	byName := dial(t, s.kafka).newSession("t", 1)
	byName.hears("a topic that is not there yet", 60_000, "0: error 3")
	want(t, "creation", p.create("t", 1), 0)
	p.produceTo("t", 0, "a")
	byID, inEpoch := dial(t, s.kafka).newSession("", 0), dial(t, s.kafka).newSession("t", 0)
	byID.next.Version, byID.topic.TopicID = 13, p.idOf("t")
	inEpoch.each.CurrentLeaderEpoch = p.leaderEpoch()
	byID.seek(0, 0)
	inEpoch.seek(0, 0)
	for _, c := range []*session{byName, byID, inEpoch} {
		c.hears("a record", 0, "0: 0 to 1 a")
		c.hears("no news", 0)
	}
	s.Connect(t).MustDo(t, "DELETE", "/broker/topics/t", "")
	want(t, "the next creation", p.create("t", 1), 0)
	p.produceTo("t", 0, "A", "B")

	byID.hears("the old id", 60_000, "0: error 100")
	byID.hears("the same again", 60_000, "0: error 100")
	inEpoch.hears("the deletion", 60_000, "0: error 3")
	inEpoch.hears("the old epoch", 60_000, "0: error 74")
	byName.hears("the deletion", 60_000, "0: error 3")
	byName.seek(0, 0)
	byName.hears("the new topic", 0, "0: 0 to 2 A B")
	byName.hears("no news", 0)
	byName.begin(60_000)
	awaitMetric(t, s.Addr, "ayder_long_polls_waiting", 1)
	p.produceTo("t", 0, "C")
	want(t, "its next record", fmt.Sprint(byName.end()), "[0: 0 to 3 C]")
}

func TestASessionFollowsItsTokensRights(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(file, []byte("root\nreader@read\n"), 0o600))
	s := run(t, servertest.Options{Args: []string{"--bearer-tokens-file", file}})
	reload := func(reader string) {
		testkit.Must(t, os.WriteFile(file, []byte("root\n"+reader), 0o600))
		s.Reload()
	}
	root, c := dial(t, s.kafka), dial(t, s.kafka).newSession("t", 2)
	want(t, "logins", root.logIn("root")+c.logIn("reader"), 0)
	want(t, "creation", root.create("t", 2), 0)
	c.hears("the first answer", 0, "0: 0 to 0", "1: 0 to 0")
	c.begin(60_000)
	reload("reader@read/shop.")
	root.produceTo("t", 0, "a")
	want(t, "a lost right", fmt.Sprint(slices.Sorted(slices.Values(c.end()))), "[0: error 29 1: error 29]")
	reload("reader@read")
	c.hears("the right again", 0, "0: 0 to 1 a", "1: 0 to 0")
	reload("")
	c.begin(0)
	c.wantEnd("a token that is gone")
}

func TestSessionsHaveAShareOfTheMemory(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{"--memory-limit", "128MiB"}})
	begin := func(partitions int32) *session {
		c := dial(t, s.kafka).newSession("t", partitions)
		want(t, "partitions of the answer", len(c.fetch(0)), int(partitions))
		return c
	}
	want(t, "the id of one that is too large", begin(3000).next.SessionID, 0)
	first, small := begin(2600), begin(8)
	want(t, "two that fit have ids", first.next.SessionID != 0 && small.next.SessionID != 0, true)
	want(t, "the id of one that finds no room", begin(1000).next.SessionID, 0)
	for i := range int32(1000) {
		small.seek(i, 0)
	}
	want(t, "one that grows", ask[*kmsg.FetchResponse](small.peer, small.next).ErrorCode, fetchSessionIDNotFound)
	want(t, "refusals", s.metric(t, "fetch_sessions_refused_total"), 3)
	testkit.Must(t, first.Close())
	awaitMetric(t, s.Addr, "ayder_kafka_fetch_sessions", 0)
	want(t, "there is room again", begin(2600).next.SessionID != 0, true)
}

func TestSessionsInACluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{})
	round := 0
	var waiting []*session
	var pair []*cluster.Node
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		round++
		topic, follower := fmt.Sprint("t", round), c.Others(leader)[0]
		c.Produce(topic, 0, []byte("a"))
		c.MustAllHold(topic, 0, [][]byte{[]byte("a")})
		pair = []*cluster.Node{leader, follower}
		waiting = []*session{c.dial(leader).newSession(topic, 1), c.dial(follower).newSession(topic, 1)}
		waiting[1].next.Rack = follower.ID
		var got []string
		for _, s := range waiting {
			got = slices.Concat(got, s.fetch(60_000), s.fetch(0))
			s.begin(60_000)
		}
		c.Produce(topic, 0, []byte("b"))
		for _, s := range waiting {
			got = slices.Concat(got, s.end(), s.fetch(0))
		}
		return differs("the answers", fmt.Sprint(got), "[0: 0 to 1 a 0: 0 to 1 a 0: 0 to 2 b 0: 0 to 2 b]")
	})
	for i, s := range waiting {
		s.begin(60_000)
		c.Isolate(pair[i])
	}
	for _, s := range waiting {
		want(t, "a node that is cut off", fmt.Sprint(s.end()), "[0: error 6]")
	}
}
