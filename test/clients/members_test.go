package clients

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// memberPrograms are those of one language for the tests of this file. Each language adds itself in a file of its own.
type memberPrograms struct {
	// misbehave starts the program of a misbehaviour.
	misbehave func(t *testing.T, name, server, topic string) *program
	// example returns the command of the example "pool" or "relay". It may be nil.
	example func(t *testing.T, name string) []string
}

var memberLanguages = map[string]memberPrograms{}

// A misbehaviour is something that ordinary programs do to their loops. The topic has one partition, whose values are
// the numbers from 0 on. The group is of-TOPIC. A program prints "done N" when it has finished with a message.
type misbehaviour struct {
	name      string
	messages  int
	done      []int // each exactly once; nil: all
	committed int
	warns     string
}

var misbehaviours = []misbehaviour{
	// Batches of 5 until the end, with a wait of a minute. The body throws at the second, that is caught outside the
	// loop, and the program loops over the same consumer again.
	{name: "throw", messages: 12, committed: 12},
	// Until the end, each loop over the same consumer handles three records, and breaks before it handles a fourth.
	{name: "break", messages: 11, committed: 11},
	// The loop is cancelled while it waits for a sixth message. The program does not close the consumer.
	{name: "cancel", messages: 5, committed: 5},
	// Each record has a task of its own, with at most 5 unfinished. That of 7 waits until 11 others are done, and
	// fails. The program ends when its loop has ended with that error.
	{name: "pool", messages: 20, done: []int{0, 1, 2, 3, 4, 5, 6, 8, 9, 10, 11}, committed: 7},
	// Until the end, with a hand-over of 100 ms, it keeps records until it has four, and finishes those backwards.
	{name: "keep", messages: 10, done: []int{0, 1, 2, 3, 4, 5, 6, 7}, committed: 8, warns: "not done"},
	// Until the end. Record 1 takes 2.1 seconds, which makes its page stale.
	{name: "slow", messages: 6, committed: 6},
	// It reads behind a proxy that buffers, and stops after the value "end", which it does not print.
	{name: "buffered"},
	// It also reads the empty TOPIC-quiet. A record takes a millisecond, and at number 1,000 the program produces a
	// message there. When that comes, it prints "quiet", and breaks.
	{name: "backlog", messages: 30_000},
}

func TestBadlyBehavedMembers(t *testing.T) {
	begin(t)
	s := servertest.Start(t, servertest.Options{})
	admin := connectAdmin(t, s.Addr)
	var running sync.WaitGroup // They mostly wait.
	for language, programs := range memberLanguages {
		for _, m := range misbehaviours {
			running.Go(func() {
				t.Run(language+"/"+m.name, func(t *testing.T) {
					m.run(numbered{t, admin, s.Addr, language + "-" + m.name}, programs)
				})
			})
		}
	}
	running.Wait()
}

func (m misbehaviour) run(n numbered, programs memberPrograms) {
	n.create(n.topic)
	n.produce(0, m.messages)
	var p *program
	switch m.name {
	case "buffered":
		front, polls := buffering(n.T, n.server)
		p = programs.misbehave(n.T, m.name, front, n.topic)
		testkit.Eventually(n.T, "it notices the proxy", func() bool {
			n.produce(m.messages, m.messages+1)
			m.messages++
			p.await("done", m.messages)
			return polls.Load() > 2
		})
		_, err := n.admin.Produce(n.Context(), n.topic, client.Message{Value: []byte("end")})
		testkit.Must(n.T, err)
		m.committed = m.messages + 1
	case "backlog":
		n.create(n.topic + "-quiet")
		p = programs.misbehave(n.T, m.name, "http://"+n.server, n.topic)
		p.await("quiet", 1)
		m.messages = len(p.lines("done"))
		m.committed = m.messages
		if m.messages > 6000 {
			n.Errorf("the quiet topic has waited for %d records", m.messages-1000)
		}
	default:
		p = programs.misbehave(n.T, m.name, "http://"+n.server, n.topic)
	}
	p.finish()
	m.judge(n, p)
}

func (m misbehaviour) judge(n numbered, p *program) {
	var done []int
	for _, line := range p.lines("done") {
		number, _ := strconv.Atoi(line)
		done = append(done, number)
	}
	slices.Sort(done)
	if m.done == nil {
		for number := range m.messages {
			m.done = append(m.done, number)
		}
	}
	if !slices.Equal(done, m.done) || !strings.Contains(p.log.String(), m.warns) {
		n.Errorf("it has finished %.300s, and warned %q", fmt.Sprint(done), &p.log)
	}
	if committed, members := n.describe("of-" + n.topic); committed != m.committed || len(members) > 0 {
		n.Errorf("the group is at %d, want %d; its members are %v", committed, m.committed, members)
	}
}

// buffering returns the URL of a proxy that holds each response until its end. It counts the polls that ask for no
// stream after one that has.
func buffering(t *testing.T, server string) (url string, polls *atomic.Int32) {
	var streamed atomic.Bool
	polls = new(atomic.Int32)
	return reverseproxy.Start(t, server, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Has("stream_ms") {
			streamed.Store(true)
		} else if strings.HasSuffix(r.URL.Path, "/poll") && streamed.Load() {
			polls.Add(1)
		}
		whole := httptest.NewRecorder()
		server.ServeHTTP(whole, r)
		w.Header().Set("Content-Type", whole.Header().Get("Content-Type"))
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Bytes())
	}), polls
}

// numbered is a topic of one partition, whose values are their offsets.
type numbered struct {
	*testing.T
	admin         *client.Client
	server, topic string
}

func (n numbered) create(topic string) {
	testkit.Must(n.T, n.admin.CreateTopic(n.Context(), topic, 1))
}

func (n numbered) produce(from, to int) {
	var messages []client.Message
	for number := from; number < to; number++ {
		messages = append(messages, client.Message{Value: fmt.Append(nil, number)})
	}
	_, err := n.admin.ProduceBatch(n.Context(), n.topic, messages)
	testkit.Must(n.T, err)
}

func (n numbered) describe(name string) (committed int, members []string) {
	var group struct {
		Members    []struct{ Member string }
		Partitions []struct {
			Topic  string
			Offset int `json:"committed_offset"`
		}
	}
	_ = n.admin.DoJSON(n.Context(), client.Request{Path: "/broker/groups/" + name}, &group) // It may not exist yet.
	for _, p := range group.Partitions {
		if p.Topic == n.topic {
			committed = p.Offset
		}
	}
	for _, m := range group.Members {
		members = append(members, m.Member)
	}
	return committed, members
}

// destination is where an example takes the numbers. At one number it fails, and at a later one it hangs once.
type destination struct {
	failAt, hangAt int
	failed, hung   atomic.Bool
	keepsFailing   atomic.Bool // until the first run has ended
}

// admits is for a request with the numbers up to last. One that hangs lasts until its program is killed.
func (d *destination) admits(w http.ResponseWriter, r *http.Request, last int) bool {
	switch {
	case last >= d.failAt && (!d.failed.Swap(true) || d.keepsFailing.Load()):
		http.Error(w, `{"error":"disk_full"}`, http.StatusInsufficientStorage)
	case last >= d.hangAt && !d.hung.Swap(true):
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	default:
		return true
	}
	return false
}

// The first run meets a failure, the second is killed while a request hangs, and the third does the rest.
func TestThePoolAndTheRelayLoseNothing(t *testing.T) {
	begin(t)
	examples := map[string]func(numbered, *destination) exampleRun{"pool": poolOf, "relay": relayOf}
	for language, programs := range memberLanguages {
		for name, prepare := range examples {
			if programs.example == nil {
				continue
			}
			t.Run(language+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := servertest.Start(t, servertest.Options{})
				n, d := numbered{t, connectAdmin(t, s.Addr), s.Addr, "t"}, new(destination)
				n.create(n.topic)
				prepare(n, d).check(n, d, name, programs.example(t, name))
			})
		}
	}
}

type exampleRun struct {
	count       int
	server, arg string // the latter follows the topic
	arrived     func() map[string]bool
}

func poolOf(n numbered, d *destination) exampleRun {
	d.failAt, d.hangAt = 20, 1100 // The first run cannot get more than 1,000 beyond its failure.
	var mu sync.Mutex
	arrived := map[string]bool{}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		value, _ := io.ReadAll(r.Body)
		if number, _ := strconv.Atoi(string(value)); d.admits(w, r, number) {
			mu.Lock()
			defer mu.Unlock()
			arrived[string(value)] = true
		}
	}))
	n.Cleanup(site.Close)
	return exampleRun{1150, "http://" + n.server, site.URL, func() map[string]bool {
		mu.Lock()
		defer mu.Unlock()
		return maps.Clone(arrived)
	}}
}

func relayOf(n numbered, d *destination) exampleRun {
	d.failAt, d.hangAt = 500, 1000
	d.keepsFailing.Store(true) // A producer tries a refused batch again if an earlier one was under way.
	n.create("copy")
	front := reverseproxy.Start(n.T, n.server, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if committed, _ := n.describe("relay"); !strings.Contains(r.URL.Path, "/produce") || d.admits(w, r, committed) {
			server.ServeHTTP(w, r)
		}
	})
	return exampleRun{2000, front, "copy", func() map[string]bool {
		arrived := map[string]bool{}
		for r, err := range n.admin.ReadFrom(n.Context(), client.Reader{Topic: "copy", UntilEnd: true}) {
			testkit.Must(n.T, err)
			arrived[string(r.Value)] = true
		}
		return arrived
	}}
}

func (e exampleRun) check(n numbered, d *destination, group string, argv []string) {
	n.produce(0, e.count)
	run := func() *program {
		return start(n.T, []string{"AYDER_SERVER=" + e.server}, slices.Concat(argv, []string{n.topic, e.arg})...)
	}
	p := run()
	testkit.Eventually(n.T, "the failure ends it", func() bool { return p.result.Load() != nil })
	if *p.result.Load() == nil || !d.failed.Load() {
		n.Fatalf("it has ended with %v: %s", *p.result.Load(), &p.log)
	}
	d.keepsFailing.Store(false)

	p = run()
	testkit.Eventually(n.T, "a request hangs", d.hung.Load)
	time.Sleep(300 * time.Millisecond) // A wrong commit would be made by now.
	testkit.Must(n.T, p.process.Kill())
	_, members := n.describe(group)
	for _, m := range members { // The next run need not wait for the end of the session.
		leave := fmt.Appendf(nil, `{"member":%q}`, m)
		_, _ = testkit.Ask(n.server, "POST", "/broker/groups/"+group+"/leave", leave)
	}

	p = run()
	testkit.Eventually(n.T, "all is committed", func() bool {
		committed, _ := n.describe(group)
		return committed == e.count
	})
	testkit.Must(n.T, p.process.Signal(os.Interrupt))
	p.finish()
	if arrived := e.arrived(); len(arrived) != e.count {
		n.Errorf("%d of %d messages have arrived", len(arrived), e.count)
	}
}
