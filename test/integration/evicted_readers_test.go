package integration

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	ayder "ayder/client"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The twins have the same messages. Message n is in partition n%3, and has a time of n milliseconds after startMs.
const (
	tieredTwin, plainTwin = "tiered", "plain"

	twinPartitions = 3
	twinFile       = 30 // messages that are evicted together
	twinEvicted    = 3 * twinFile
	twinMessages   = twinEvicted + twinFile
)

type twins struct {
	*servertest.Server
	t       *testing.T
	store   *servertest.FaultyStore
	startMs int64
	emptyID string // of a pattern's stream, from before the first message

	afterFirstFile broker.Fork
}

var tierArgs = []string{"--tier-to", servertest.TierDir}

func startTwins(t *testing.T) *twins {
	t.Parallel()
	s := servertest.New(t, servertest.Options{Args: tierArgs})
	store := s.UseFaultyTierStore()
	s.Start()
	w := fillTwins(t, s, store)
	w.restart()
	return w
}

func fillTwins(t *testing.T, s *servertest.Server, store *servertest.FaultyStore) *twins {
	w := &twins{Server: s, t: t, store: store, startMs: s.Now().UnixMilli()}
	w.do("POST", "/broker/topics", `{"name":%q,"partitions":%d}`, tieredTwin, twinPartitions)
	w.do("POST", "/broker/topics", `{"name":%q,"partitions":%d}`, plainTwin, twinPartitions)
	testkit.Must(t, w.reader("").lines("/broker/consume?pattern=*&offset=latest", wire.EventsType, "",
		func(line string) bool {
			id, is := strings.CutPrefix(line, "id: ")
			w.emptyID = id
			return !is
		}))
	s.Pass(time.Second)
	for first := 0; first < twinMessages; first += twinFile {
		for _, topic := range []string{tieredTwin, plainTwin} {
			for p := range twinPartitions {
				var lines strings.Builder
				for n := first + p; n < first+twinFile; n += twinPartitions {
					fmt.Fprintf(&lines, `{"key":"k%d","ts_ms":%d,"value":{"v":"msg-%03d"}}`+"\n",
						n%2, w.startMs+int64(n), n)
				}
				target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?envelope=1&partition=%d", topic, p)
				w.do("POST", target, "%s", lines.String())
			}
		}
		if first == 0 {
			w.afterFirstFile = w.forkNow()
		}
		if first < twinEvicted {
			s.Evict(t, tieredTwin)
		}
	}
	return w
}

func (w *twins) forkNow() broker.Fork {
	defer w.Pass(time.Second)
	return broker.Fork{Index: w.Broker().Applied(), TimeMs: w.Broker().NowMs()}
}

// restart empties the cache.
func (w *twins) restart() {
	testkit.Must(w.t, w.Kill())
	w.Start()
}

func (w *twins) do(method, target, body string, args ...any) *testkit.Response {
	w.t.Helper()
	c := w.Connect(w.t)
	defer c.Close()
	return new(c.MustDo(w.t, method, target, fmt.Sprintf(body, args...)))
}

func (w *twins) reader(topic string) *twinReader {
	return &twinReader{twins: w, addr: w.Addr, topic: topic}
}

// twinReader collects what one way of reading gives.
type twinReader struct {
	*twins
	addr, topic string
	got         []string
}

var (
	twinValue  = regexp.MustCompile(`msg-\d+`)
	twinGroups atomic.Int64
)

// open returns the response, or an error that has the body of a refusal. In target, T stands for the topic.
func (r *twinReader) open(method, target, body, accept, lastID string) (*http.Response, error) {
	target = strings.Replace(target, "/T", "/"+r.topic, 1)
	q, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+r.addr+target, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	q.SetBasicAuth("", "dev")
	q.Header.Set("Accept", accept)
	q.Header.Set("Last-Event-ID", lastID)
	q.Close = true
	a, err := http.DefaultClient.Do(q)
	if err != nil || a.StatusCode == http.StatusOK {
		return a, err
	}
	defer a.Body.Close()
	text, _ := io.ReadAll(a.Body)
	if strings.Contains(string(text), "tier_unavailable") && (a.StatusCode != 503 || a.Header["Retry-After"] == nil) {
		return nil, fmt.Errorf("status %d with the headers %v", a.StatusCode, a.Header)
	}
	return nil, errors.New(string(text))
}

// twinPage has the fields of all responses.
type twinPage struct {
	Cursor, Page, Token string
	Truncated           bool
	NextOffset          uint64 `json:"next_offset"`
	Generation          uint64
	text                string
	header              http.Header
}

func (r *twinReader) page(method, target, body, accept string) (p twinPage, err error) {
	a, err := r.open(method, target, body, accept, "")
	if err != nil {
		return p, err
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	p.text, p.header = string(text), a.Header
	r.got = append(r.got, twinValue.FindAllString(p.text, -1)...)
	if strings.Contains(p.text, `"resets"`) {
		return p, fmt.Errorf("a reset: %s", text)
	}
	lines := strings.Split(strings.TrimSpace(p.text), "\n")
	_ = json.Unmarshal([]byte(lines[len(lines)-1]), &p) // Not all forms end with an object.
	return p, err
}

// pages requests what next makes of the last page, until there are so many messages.
func (r *twinReader) pages(count int, accept string, next func(last twinPage) string) (err error) {
	for p, n := (twinPage{}), 0; err == nil && len(r.got) < count; n++ {
		if n > 2*twinMessages {
			return fmt.Errorf("the pages do not come to an end: %s", p.text)
		}
		p, err = r.page("GET", next(p), "", accept)
	}
	return err
}

// lines visits those of a stream. If it ends with an error, that must not look like a whole export.
func (r *twinReader) lines(target, accept, lastID string, visit func(string) bool) error {
	a, err := r.open("GET", target, "", accept, lastID)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	var failure error
	in := bufio.NewScanner(a.Body)
	for in.Scan() {
		if line := in.Text(); strings.Contains(line, `"error"`) || line == "event: reset" {
			failure = cmp.Or(failure, errors.New(line))
		} else if !visit(line) {
			return failure
		}
	}
	if failure != nil && in.Err() == nil && strings.Contains(target, "until=end") {
		return errors.New("an export that has failed ends in good order")
	}
	return cmp.Or(failure, in.Err())
}

// stream reads so many messages, or with 0 up to the end.
func (r *twinReader) stream(count int, target, accept, lastID string) error {
	return r.lines(target, accept, lastID, func(line string) bool {
		r.got = append(r.got, twinValue.FindAllString(line, -1)...)
		return count == 0 || len(r.got) < count
	})
}

// join returns the target of the polls of a new group's member.
func (r *twinReader) join(more string) (string, error) {
	group := fmt.Sprint("/broker/groups/g", twinGroups.Add(1))
	body := fmt.Sprintf(`{"member":"m","topics":[%q],"session_ms":300000%s}`, r.topic, more)
	p, err := r.page("POST", group+"/join", body, "")
	return fmt.Sprintf("%s/poll?member=m&generation=%d", group, p.Generation), err
}

func (r *twinReader) poll(accept, more string) error {
	target, err := r.join("")
	if err != nil {
		return err
	}
	return r.pages(twinMessages, accept, func(p twinPage) string {
		return target + more + "&after=" + cmp.Or(p.Page, "start")
	})
}

// offsets notes the offsets that a response has under a name.
func (r *twinReader) offsets(name, method, target, body string) error {
	p, err := r.page(method, target, body, "")
	r.got = regexp.MustCompile(`"`+name+`":\d+`).FindAllString(p.text, -1)
	return err
}

// feedStream connects again when the stream ends, as a feed's client does.
func (r *twinReader) feedStream() error {
	feed, err := r.page("GET", "/feed/T", "", "")
	for err == nil && len(r.got) == 0 {
		err = r.stream(twinShare, "/feed/T/events?partition=1&cursor=_first&stream=y&token="+feed.Token, "", "")
	}
	return err
}

const twinShare = twinMessages / twinPartitions

// partitionPages reads partition 1 from offset 0 on.
func partitionPages(path, accept, more string) func(*twinReader) error {
	return func(r *twinReader) error {
		return r.pages(twinShare, accept, func(twinPage) string {
			return fmt.Sprintf("%soffset=%d&limit=7%s", path, len(r.got), more)
		})
	}
}

func twinStream(count int, target, accept string) func(*twinReader) error {
	return func(r *twinReader) error {
		return r.stream(count, strings.Replace(target, "=T", "="+r.topic, 1), accept, "")
	}
}

var twinReaders = []struct {
	name     string
	count    int
	anyOrder bool // across partitions
	read     func(*twinReader) error
}{
	{"partition", twinShare, false, partitionPages("/broker/consume/T/g/1?", "", "")},
	{"long poll", twinShare, false, partitionPages("/broker/consume/T/g/1?", "", "&wait_ms=20000")},
	{"binary pages", twinShare, false, partitionPages("/broker/consume/T/g/1?", wire.PageType, "&stream_ms=10")},
	{"CloudEvents", twinShare, false, partitionPages("/cloudevents/T?partition=1&", "", "")},
	{"key", twinShare / 2, false, func(r *twinReader) error {
		return r.pages(twinShare/2, "", func(p twinPage) string {
			return fmt.Sprint("/broker/consume/T/g/1?key=k0&wait_ms=20000&offset=", p.NextOffset)
		})
	}},
	{"partition from a time", 1, false, func(r *twinReader) error {
		_, err := r.page("GET", fmt.Sprint("/broker/consume/T/g/1?limit=1&from_ts_ms=", r.startMs+40), "", "")
		return err
	}},
	{"topic", twinMessages, false, func(r *twinReader) error { return r.topicPages(twinMessages, "", "") }},
	{"topic by key", twinMessages / 2, false, func(r *twinReader) error {
		return r.topicPages(twinMessages/2, "", "&key=k1")
	}},
	{"topic from a time", twinMessages - 40, false, func(r *twinReader) error {
		return r.topicPages(twinMessages-40, fmt.Sprint("&from_ts_ms=", r.startMs+40), "")
	}},
	{"polls", twinMessages, true, func(r *twinReader) error { return r.poll("", "&limit=7&wait_ms=20000") }},
	{"stream of polls", twinMessages, true, func(r *twinReader) error {
		return r.poll(wire.LinesType, "&stream_ms=10")
	}},
	{"partition's events", twinShare, false, twinStream(twinShare, "/broker/consume/T/g/1", wire.EventsType)},
	{"events of a key", twinShare / 2, false, twinStream(twinShare/2, "/broker/consume/T/g/1?key=k0", wire.EventsType)},
	{"stream of CloudEvents", twinShare, false, twinStream(twinShare, "/cloudevents/T?partition=1", wire.EventsType)},
	{"topic's events", twinMessages, false, twinStream(twinMessages, "/broker/consume/T/g", wire.EventsType)},
	{"pattern's events", twinMessages, true, twinStream(twinMessages, "/broker/consume?pattern=T*", wire.EventsType)},
	{"pattern resumed", twinMessages, true, func(r *twinReader) error {
		return r.stream(twinMessages, "/broker/consume?pattern="+r.topic+"*", wire.EventsType, r.emptyID)
	}},
	{"partition's export", twinShare, false, twinStream(0, "/broker/consume/T/g/1?until=end", "")},
	{"topic's export", twinMessages, false, twinStream(0, "/broker/consume/T/g?until=end", "")},
	{"pattern's export", twinMessages, true, twinStream(0, "/broker/consume?pattern=T*&until=end", "")},
	{"feed", twinShare, false, func(r *twinReader) error {
		feed, err := r.page("GET", "/feed/T", "", "")
		return cmp.Or(err, r.pages(twinShare, "", func(p twinPage) string {
			return "/feed/T/events?partition=1&token=" + feed.Token + "&cursor=" + cmp.Or(p.Cursor, "_first")
		}))
	}},
	{"feed's stream", twinShare, false, (*twinReader).feedStream},
	{"feed of version 1", 2, false, func(r *twinReader) error {
		_, err := r.page("GET", "/feed/T?n=3&cursor0=_first&cursor1=_first&pagesizehint=2", "", "")
		return err
	}},
	{"reset to a time", twinPartitions, false, func(r *twinReader) error {
		return r.offsets("committed_offset", "POST", fmt.Sprintf("/broker/groups/g%d/reset", twinGroups.Add(1)),
			fmt.Sprintf(`{"topic":%q,"to":{"ts_ms":%d}}`, r.topic, r.startMs+40))
	}},
	{"offsets at a time", twinPartitions, false, func(r *twinReader) error {
		return r.offsets("offset_at_time", "GET", fmt.Sprint("/broker/topics/T?from_ts_ms=", r.startMs+40), "")
	}},
}

func (r *twinReader) topicPages(count int, first, each string) error {
	return r.pages(count, "", func(p twinPage) string {
		if p.Cursor == "" {
			return "/broker/consume/T/g?limit=7" + each + first
		}
		return "/broker/consume/T/g?limit=7" + each + "&cursor=" + p.Cursor
	})
}

// byPartition sorts messages by partition, and keeps their order in each.
func byPartition(values []string, partitions int) []string {
	partition := func(value string) int {
		n, _ := strconv.Atoi(strings.TrimPrefix(value, "msg-"))
		return n % partitions
	}
	slices.SortStableFunc(values, func(a, b string) int { return partition(a) - partition(b) })
	return values
}

// runReaders has all readers read both twins through a node. On the tiered one they must fail with a code, if there is
// one, and have skipped nothing before.
func (w *twins) runReaders(addr, code string) {
	var running sync.WaitGroup
	for _, c := range twinReaders {
		running.Go(func() {
			plain, tiered := w.reader(plainTwin), w.reader(tieredTwin)
			plain.addr, tiered.addr = addr, addr
			if err := c.read(plain); err != nil || len(plain.got) != c.count {
				w.t.Errorf("%s, untiered: %d of %d: %v, %v", c.name, len(plain.got), c.count, plain.got, err)
				return
			}
			err := c.read(tiered)
			if c.anyOrder {
				byPartition(plain.got, twinPartitions)
				byPartition(tiered.got, twinPartitions)
			}
			switch {
			case code == "" && (err != nil || !slices.Equal(tiered.got, plain.got)):
				w.t.Errorf("%s: %v, %v; want %v", c.name, tiered.got, err, plain.got)
			case code != "" && (err == nil || !strings.Contains(err.Error(), code) || len(tiered.got) > 0):
				w.t.Errorf("%s: %v, %v; want nothing but %s", c.name, tiered.got, err, code)
			}
		})
	}
	running.Wait()
}

// heal returns once a node reads all partitions again.
func (w *twins) heal(addr string) {
	w.store.Heal()
	testkit.Eventually(w.t, "the store is read again", func() bool {
		r := w.reader(tieredTwin)
		r.addr = addr
		w.Pass(time.Second)
		return r.stream(0, "/broker/consume/T/g?until=end", "", "") == nil
	})
}

// prolongOutage lets time pass once a node's store fails, so that exports and queries stop waiting for it.
func prolongOutage(s *servertest.Server) (stop func()) {
	var stopped atomic.Bool
	var passing sync.WaitGroup
	passing.Go(func() {
		for !stopped.Load() && s.TierReader().Stats().Failing == "" {
			time.Sleep(time.Millisecond)
		}
		if !stopped.Load() {
			s.Pass(time.Minute)
		}
	})
	return func() {
		stopped.Store(true)
		passing.Wait()
	}
}

func TestExportsAndQueriesWaitOutAShortFailure(t *testing.T) {
	w := startTwins(t)
	w.store.Fail()
	const sql = "SELECT v FROM " + tieredTwin
	// On a busy machine its time can be up before it has a worker.
	testkit.Eventually(t, "a query whose time is up names the store", func() bool {
		_, err := w.reader("").page("POST", "/broker/sql?timeout_ms=100", sql, "")
		if err == nil {
			t.Fatal("a query has succeeded without the store")
		}
		return strings.Contains(err.Error(), "tier_unavailable")
	})
	reads := map[string]func(*twinReader) error{
		"partition": twinStream(0, "/broker/consume/T/g/1?until=end", ""),
		"topic":     twinStream(0, "/broker/consume/T/g?until=end", ""),
		"pattern":   twinStream(0, "/broker/consume?pattern=T*&until=end", ""),
		"query": func(r *twinReader) error {
			_, err := r.page("POST", "/broker/sql", sql, "")
			return err
		},
	}
	var running sync.WaitGroup
	var ended atomic.Int64
	for name, read := range reads {
		running.Go(func() {
			defer ended.Add(1)
			r, want := w.reader(tieredTwin), twinMessages
			if name == "partition" {
				want = twinShare
			}
			if err := read(r); err != nil || len(r.got) != want {
				t.Errorf("%s: %d messages, %v", name, len(r.got), err)
			}
		})
	}
	testkit.Eventually(t, "all wait", func() bool {
		return w.TierReader().Stats().Waiting+int(ended.Load()) == len(reads)
	})
	w.store.Heal()
	running.Wait()
}

func TestQueriesThatWaitOutAFailureLeaveRoomForLocalOnes(t *testing.T) {
	w := startTwins(t)
	w.store.Fail()
	const queries = 24 // more than have workers and stand-ins
	var running sync.WaitGroup
	var ended atomic.Int64
	for i := range queries {
		running.Go(func() {
			defer ended.Add(1)
			_, _ = w.reader("").page("POST", "/broker/sql", "SELECT v FROM "+tieredTwin, "")
		})
		testkit.Eventually(t, "it waits, or has ended", func() bool {
			return w.TierReader().Stats().Waiting+int(ended.Load()) > i
		})
	}
	r := w.reader("")
	if _, err := r.page("POST", "/broker/sql?timeout_ms=10000", "SELECT v FROM "+plainTwin, ""); err != nil {
		t.Error(err)
	}
	if ended.Load() == 0 || ended.Load() == queries {
		t.Errorf("%d queries have ended before the store is back", ended.Load())
	}
	w.store.Heal()
	running.Wait()
}

func TestReadersOfEvictedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*servertest.FaultyStore)
		code  string
	}{
		"healthy": {(*servertest.FaultyStore).Heal, ""},
		"down":    {(*servertest.FaultyStore).Fail, "tier_unavailable"},
		"frozen":  {(*servertest.FaultyStore).Freeze, "tier_unavailable"},
		"missing": {(*servertest.FaultyStore).LoseFiles, "storage_damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "down" {
				testkit.Slow(t)
			}
			w := startTwins(t)
			c.fault(w.store)
			stop := prolongOutage(w.Server)
			w.runReaders(w.Addr, c.code)
			stop()
			w.heal(w.Addr)
			w.runReaders(w.Addr, "")
		})
	}
}

func TestReadersOfEvictedMessagesThroughAFollower(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{Args: tierArgs})
	store := c.Machine(c.Nodes[0]).UseFaultyTierStore()
	c.Start(c.Nodes...)
	w := fillTwins(t, c.Machine(c.Leader()), store)
	follower := c.Machine(c.Follower())
	testkit.Eventually(t, "the follower has all", func() bool {
		return follower.Broker().Applied() >= w.Broker().Applied()
	})
	store.Fail()
	stop, stopLeader := prolongOutage(follower), prolongOutage(w.Server) // a follower may forward
	w.runReaders(follower.Addr, "tier_unavailable")
	stop()
	stopLeader()
	w.heal(w.Addr)
	w.heal(follower.Addr)
	w.runReaders(follower.Addr, "")
}

// The store answers nothing, and the reads of it have yet to time out or have done so: the local messages come anyway.
func TestLocalPartitionsDoNotWaitForEvictedOnes(t *testing.T) {
	w := startTwins(t)
	w.do("POST", "/broker/delete-before", `{"topic":%q,"partition":1,"before_offset":%d}`,
		tieredTwin, twinEvicted/twinPartitions)
	const local = twinFile / twinPartitions
	w.store.Freeze()
	polls, events := w.reader(tieredTwin), w.reader(tieredTwin)
	target, err := polls.join("")
	testkit.Must(t, err)
	p, err := polls.page("GET", target+"&after=start", "", "")
	if err != nil || len(polls.got) != local || !p.Truncated {
		t.Errorf("the poll: %s, %v", p.text, err)
	}
	if err := events.stream(local, "/broker/consume?pattern=tiered*", wire.EventsType, ""); err != nil {
		t.Errorf("the pattern: %v, %v", events.got, err)
	}

	// Nor do the evicted ones starve, although every page finds a new local message.
	w.heal(w.Addr)
	w.restart()
	polls = w.reader(tieredTwin)
	target, err = polls.join("")
	testkit.Must(t, err)
	p = twinPage{}
	testkit.Eventually(t, "all partitions are read", func() bool {
		w.do("POST", "/broker/topics/tiered/produce?partition=1", "more")
		p, err = polls.page("GET", target+"&after="+cmp.Or(p.Page, "start"), "", "")
		testkit.Must(t, err)
		return len(polls.got) == 2*twinShare+local
	})
}

func TestDeletingEvictedMessages(t *testing.T) {
	w := startTwins(t)
	freed := func(topic string, offset int) uint64 {
		var a struct {
			Bytes uint64 `json:"freed_bytes"`
		}
		const body = `{"topic":%q,"partition":0,"before_offset":%d}`
		testkit.Must(t, w.do("POST", "/broker/delete-before", body, topic, offset).JSON(&a))
		return a.Bytes
	}
	const file = twinFile / twinPartitions
	w.store.Fail()
	if got, want := freed(tieredTwin, file), freed(plainTwin, file); got != want || got == 0 {
		t.Errorf("up to a file's end: %d bytes, want %d", got, want)
	}
	// What cannot be counted now is counted with the next deletion.
	if got, want := freed(tieredTwin, file+3)+freed(tieredTwin, 2*file), freed(plainTwin, 2*file); got != want {
		t.Errorf("without the store: %d bytes, want %d", got, want)
	}
	w.heal(w.Addr)
	if got, want := freed(tieredTwin, 2*file+3), freed(plainTwin, 2*file+3); got != want {
		t.Errorf("within a file: %d bytes, want %d", got, want)
	}
	w.restart()
	w.store.Fail()
	if got, want := freed(tieredTwin, 3*file+3), freed(plainTwin, 3*file+3); got != want {
		t.Errorf("into the local messages: %d bytes, want %d", got, want)
	}
}

// A search that has failed must not be remembered, or its readers would be sent back too far.
func TestForksAmongEvictedMessages(t *testing.T) {
	w := startTwins(t)
	recent := w.forkNow()
	w.do("POST", "/broker/topics/tiered/produce?partition=0", "later")
	c, cancel := w.Broker().OwnCall()
	defer cancel()
	p := w.Broker().Engine().Topic([]byte(tieredTwin)).Partition(0)
	w.store.Fail()
	if end, err := c.ForkOffset(p, recent); end != twinShare || err != nil {
		t.Errorf("a fork among the local messages: %d, %v", end, err)
	}
	if end, err := c.ForkOffset(p, w.afterFirstFile); !errors.Is(err, problem.TierUnavailable) {
		t.Errorf("without the store: %d, %v", end, err)
	}
	w.heal(w.Addr)
	if end, err := c.ForkOffset(p, w.afterFirstFile); end != twinFile/twinPartitions || err != nil {
		t.Errorf("with the store: %d, %v", end, err)
	}
}

func TestLinksOfEvictedMessages(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, spec := range map[string]string{"push": pushLink, "pull": pullLink} {
		t.Run(name, func(t *testing.T) {
			r := startLink(t, spec, tierArgs...)
			source := r.source.machines[0]
			store := source.UseFaultyTierStore()
			r.source.backup() // a restart
			r.send("a b")
			source.Evict(t, "from")
			r.send("c")
			store.Fail()
			r.define("")
			r.awaitReason("tier")
			store.Heal()
			destination := r.centre
			if r.source == r.centre {
				destination = r.edge
			}
			testkit.Eventually(t, "the link goes on", func() bool {
				r.edge.machines[0].Pass(time.Second)
				return len(destination.messages("to")) > 0
			})
			destination.awaitWords("to", "a b c")

			// A link that keeps up needs no store to check its position.
			source.Evict(t, "from")
			store.Fail()
			r.send("d")
			destination.awaitWords("to", "a b c d")
		})
	}
}

// afterFailedRead heals the store once a reader has met its fault.
func (w *twins) afterFailedRead() {
	before := w.store.Reads()
	w.store.Fail()
	go func() {
		for w.store.Reads() == before && w.t.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(10 * time.Millisecond) // The read that was counted has yet to see the fault.
		w.store.Heal()
	}()
}

func TestClientsOutlastTheStore(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	same := func(w *twins, args ...string) {
		w.t.Helper()
		want := twinValue.FindAllString(clitest.Must(w.t, w.Addr, "", "consume", plainTwin), -1)
		got := twinValue.FindAllString(clitest.Must(w.t, w.Addr, "", append([]string{"consume"}, args...)...), -1)
		got, want = byPartition(got, twinPartitions), byPartition(want, twinPartitions)
		if len(want) != twinMessages || !slices.Equal(got, want) {
			w.t.Errorf("consume %v: %v, want %v", args, got, want)
		}
	}
	t.Run("library", func(t *testing.T) {
		w := startTwins(t)
		w.store.Fail()
		var retried atomic.Bool
		c, err := ayder.New(w.Addr, ayder.Options{Token: "dev", RetryFor: time.Hour, OnRetry: func(err error) {
			retried.Store(errors.Is(err, ayder.Code("tier_unavailable")))
			w.store.Heal()
		}})
		testkit.Must(t, err)
		defer c.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for record, err := range c.Read(ctx, tieredTwin, ayder.Position{}) {
			if err != nil || record.Offset != 0 || !retried.Load() {
				t.Errorf("offset %d, %v; retried: %v", record.Offset, err, retried.Load())
			}
			break
		}
	})
	t.Run("consume", func(t *testing.T) {
		w := startTwins(t)
		w.afterFailedRead()
		same(w, tieredTwin)
	})
	t.Run("consume in a group", func(t *testing.T) {
		w := startTwins(t)
		w.afterFailedRead()
		same(w, tieredTwin, "--group", "g")
	})
	t.Run("move", func(t *testing.T) {
		w := startTwins(t)
		w.afterFailedRead()
		clitest.Must(t, w.Addr, "", "topic", "move", tieredTwin, "moved", "--leave-behind")
		w.store.Fail()
		same(w, "moved")
	})
}

// A small machine's cache has room for some 60 row groups. More are merged all the same, and are
// not downloaded again for every page.
func TestManyEvictedPartitionsAreMergedByTime(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const valueBytes = 2000
	for partitions, each := range map[int]int{40: 300, 100: 150} { // 120 messages make a row group
		s := servertest.Start(t, servertest.Options{Args: append([]string{"--memory-limit=128MiB"}, tierArgs...)})
		w := &twins{Server: s, t: t, startMs: s.Now().UnixMilli()}
		w.do("POST", "/broker/topics", `{"name":"t","partitions":%d}`, partitions)
		want, random := make([]string, partitions*each), testkit.Random(t)
		for p := range partitions {
			var lines strings.Builder
			for n := p; n < len(want); n += partitions {
				want[n] = fmt.Sprintf("msg-%05d", n)
				fmt.Fprintf(&lines, `{"ts_ms":%d,"value":"%s `, w.startMs+int64(n), want[n])
				for range valueBytes / 16 {
					fmt.Fprintf(&lines, "%016x", random.Uint64())
				}
				lines.WriteString("\"}\n")
			}
			w.do("POST", fmt.Sprint("/broker/topics/t/produce-ndjson?envelope=1&partition=", p), "%s", lines.String())
		}
		s.Evict(t, "t")
		stored := s.Broker().Engine().Manifest(s.Broker().Engine().Topic([]byte("t")).ID()).Bytes
		for name, read := range map[string]func(*twinReader) error{
			"pages": func(r *twinReader) error {
				return r.pages(len(want), "", func(p twinPage) string {
					return "/broker/consume/T/g?limit=200&" + strings.TrimSuffix("cursor="+p.Cursor, "cursor=")
				})
			},
			"export":  twinStream(0, "/broker/consume/T/g?until=end", ""),
			"pattern": twinStream(0, "/broker/consume?pattern=T*&until=end", ""),
		} {
			w.restart()
			r, inOrder := w.reader("t"), slices.Clone(want)
			err := read(r)
			if name == "pattern" || (name == "export" && partitions > 64) { // These take turns without tiering too.
				byPartition(r.got, partitions)
				byPartition(inOrder, partitions)
			}
			downloadsMost := 1.4
			if name == "pages" && partitions > 64 {
				downloadsMost = 8 // Once for each page would be 60 times.
			}
			downloads := float64(s.TierReader().Stats().Bytes) / float64(stored)
			t.Logf("%s of %d partitions: downloaded %.2f times", name, partitions, downloads)
			if same := slices.Equal(r.got, inOrder); err != nil || !same || downloads > downloadsMost {
				t.Errorf("%s of %d partitions: %v; the right messages: %v; downloaded %.1f times",
					name, partitions, err, same, downloads)
			}
		}
	}
}
