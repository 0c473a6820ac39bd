package clients

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// fleet is a member of the pattern * among many topics, behind a proxy that counts what it costs.
type fleet struct {
	*testing.T
	server *servertest.Server
	admin  *testkit.Client
	tokens string
	member *program
	onPoll func(*http.Request) // may be nil

	joins, series, awaitedCommits, heartbeats atomic.Int64
	newBytes                                  atomic.Int64 // of the pages that name a new topic
	heartbeatBytes                            atomic.Int64 // of the last
}

var fleetPrograms = [][]string{{"go"}, {python, "fleet.py"}, {"node", "fleet.mjs"}}

func eachFleet(t *testing.T, test func(*fleet)) {
	begin(t)
	for _, argv := range fleetPrograms {
		t.Run(argv[len(argv)-1], func(t *testing.T) {
			t.Parallel()
			f := newFleet(t)
			f.admin.MustDoMany(t, 300, "POST", func(i int) (string, string) {
				return "/broker/topics", fmt.Sprintf(`{"name":"a.%d","partitions":1}`, i)
			})
			f.startMember(argv, false)
			f.deliver("a.0", "begun")
			f.awaitCommits()
			test(f)
		})
	}
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{T: t, tokens: filepath.Join(t.TempDir(), "tokens")}
	f.grant("read/a.,read/b.")
	f.server = servertest.Start(t, servertest.Options{Args: []string{"--bearer-tokens-file", f.tokens}})
	f.admin = f.server.Connect(t)
	return f
}

func (f *fleet) startMember(argv []string, untilEnd bool) {
	proxy := f.startProxy()
	if argv[0] == "go" {
		f.member = startGoFleetMember(f.T, proxy, untilEnd)
		return
	}
	env := []string{"AYDER_SERVER=" + proxy, "AYDER_TOKEN=svc"}
	if untilEnd {
		env = append(env, "UNTIL_END=1")
	}
	f.member = start(f.T, env, argv...)
}

func startGoFleetMember(t *testing.T, server string, untilEnd bool) *program {
	commands, input := io.Pipe()
	p := &program{t: t, name: "go", input: input}
	c, err := client.New(server, client.Options{Token: "svc", OnWarning: func(err error) { fmt.Fprintln(&p.log, err) }})
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	p.run(func() error {
		group := client.Group{Name: "g", Pattern: "*", Session: 1500 * time.Millisecond, UntilEnd: untilEnd}
		for r, err := range c.Consume(t.Context(), group) {
			if err != nil {
				return err
			}
			fmt.Fprintln(p, "got", string(r.Value))
			if string(r.Value) == "wait" {
				_, _ = bufio.NewReader(commands).ReadString('\n')
			}
		}
		return nil
	})
	return p
}

func (f *fleet) grant(grants string) {
	testkit.Must(f, os.WriteFile(f.tokens, []byte("dev\nsvc@"+grants+";name=svc\n"), 0o600))
	if f.server != nil {
		f.server.Reload()
	}
}

func (f *fleet) startProxy() string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: f.server.Addr})
	proxy.FlushInterval, proxy.ErrorLog = -1, log.New(io.Discard, "", 0)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		counter := &countingWriter{ResponseWriter: w, newBytes: &f.newBytes}
		if f.onPoll != nil && path.Base(r.URL.Path) == "poll" {
			f.onPoll(r)
		}
		switch verb := path.Base(r.URL.Path); {
		case verb == "join": // So the member sends many heartbeats, but cannot expire.
			f.joins.Add(1)
			const join = `{"member":"%s","pattern":"*","session_ms":300000}`
			body := fmt.Sprintf(join, memberIn(r.Body))
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
		case verb == "poll" && r.URL.Query().Get("after") == "start":
			f.series.Add(1)
		case verb == "commit" && !r.URL.Query().Has("linger_ms"):
			f.awaitedCommits.Add(1)
		case verb == "heartbeat":
			defer f.heartbeats.Add(1)
			defer func() { f.heartbeatBytes.Store(counter.bytes) }()
		}
		proxy.ServeHTTP(counter, r)
	}))
	f.Cleanup(s.Close)
	return s.URL
}

func memberIn(body io.Reader) string {
	var join struct{ Member string }
	_ = json.NewDecoder(body).Decode(&join) // The server refuses an empty id.
	return join.Member
}

type countingWriter struct {
	http.ResponseWriter
	bytes    int64
	newBytes *atomic.Int64
}

func (w *countingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *countingWriter) Write(b []byte) (int, error) {
	w.bytes += int64(len(b))
	if bytes.Contains(b, []byte("a.new")) {
		w.newBytes.Add(int64(len(b)))
	}
	return w.ResponseWriter.Write(b)
}

func (f *fleet) create(topic string) {
	f.admin.MustDo(f, "POST", "/broker/topics", `{"name":"`+topic+`","partitions":1}`)
}

func (f *fleet) deliver(topic, text string) {
	f.Helper()
	f.admin.MustDo(f, "POST", "/broker/topics/"+topic+"/produce", text)
	f.member.await("got "+text, 1)
}

func (f *fleet) awaitGroup(what string, holds func(description string) bool) {
	f.Helper()
	testkit.Eventually(f, what, func() bool {
		return holds(string(f.admin.MustDo(f, "GET", "/broker/groups/g", "").Body))
	})
}

func (f *fleet) awaitCommits() {
	f.Helper()
	f.awaitGroup("all is committed", func(text string) bool {
		return strings.Count(text, `"lag":`) == strings.Count(text, `"lag":0`)
	})
}

func TestNewAndDeletedTopicsDoNotInterruptAMember(t *testing.T) {
	eachFleet(t, func(f *fleet) {
		const topics = 4
		series, commits := f.series.Load(), f.awaitedCommits.Load()
		want := []string{"begun"}
		for i := range topics {
			name := fmt.Sprint("a.new", i)
			f.create(name)
			f.deliver(name, name)
			f.deliver("a.1", fmt.Sprint("beside", i))
			f.admin.MustDo(f, "DELETE", fmt.Sprint("/broker/topics/a.", 100+i), "")
			want = append(want, name, fmt.Sprint("beside", i))
		}
		if each := f.newBytes.Load() / topics; each == 0 || each > 1000 {
			f.Errorf("a new topic takes %d bytes", each)
		}

		// The new topic of a name is read and committed from its beginning.
		f.deliver("a.new0", "old")
		f.admin.MustDo(f, "DELETE", "/broker/topics/a.new0", "")
		f.create("a.new0")
		f.deliver("a.new0", "recreated")
		f.awaitCommits()
		if !strings.Contains(f.member.log.String(), "a.new0") {
			f.Error("the member does not report that a topic was created again")
		}
		if s, c := f.series.Load()-series, f.awaitedCommits.Load()-commits; s > 0 || c > 0 {
			f.Errorf("the member has begun %d series, and waited for %d commits", s, c)
		}

		// A heartbeat hears of a new topic while the program has a record.
		began := time.Now()
		f.deliver("a.2", "wait")
		f.create("a.late")
		f.awaitGroup("the group has it", func(text string) bool { return strings.Contains(text, "a.late") })
		beats := f.heartbeats.Load()
		testkit.Eventually(f, "two heartbeats", func() bool { return f.heartbeats.Load() >= beats+2 })
		f.member.say("")
		f.deliver("a.late", "late")
		const staleAfter = 2 * time.Second // A library drops older pages for that reason alone.
		if f.series.Load() > series && time.Since(began) < staleAfter {
			f.Error("a heartbeat has made the member drop its series")
		}
		got, want := f.member.lines("got"), append(want, "old", "recreated", "wait", "late")
		if !slices.Equal(got, want) || f.heartbeatBytes.Load() > 300 {
			f.Errorf("the member has got %v, and a heartbeat of %d bytes", got, f.heartbeatBytes.Load())
		}
	})
}

func TestAMemberFollowsTheTenantsOfItsToken(t *testing.T) {
	eachFleet(t, func(f *fleet) {
		joins := f.joins.Load()
		f.create("b.1")
		f.create("c.1")
		f.grant("read/a.,read/b.,read/c.")
		f.deliver("c.1", "added")
		if f.joins.Load() > joins {
			f.Error("a new tenant has made the member join again")
		}

		f.deliver("b.1", "wait") // So it has something to commit there.
		f.grant("read/a.,read/c.")
		f.admin.MustDo(f, "POST", "/broker/topics/b.1/produce", "secret")
		f.member.say("")
		f.deliver("a.1", "stays")
		f.grant("read/c.")
		f.deliver("c.1", "last")
		f.awaitGroup("the last message is committed", func(text string) bool {
			return strings.Contains(text, `"committed_offset":2`)
		})
		if len(f.member.lines("got secret")) > 0 {
			f.Error("the member has read what its token may not")
		}
	})
}

func TestUntilEndDoesNotWaitForADeletedTopic(t *testing.T) {
	begin(t)
	for _, argv := range fleetPrograms {
		t.Run(argv[len(argv)-1], func(t *testing.T) {
			t.Parallel()
			const messages = 100
			f := newFleet(t)
			fill := func(topic string) {
				f.admin.MustDoMany(t, messages, "POST", func(int) (string, string) {
					return "/broker/topics/" + topic + "/produce", topic
				})
			}
			f.create("a.busy")
			f.create("a.gone")
			fill("a.gone")
			changed := make(chan struct{})
			f.onPoll = func(r *http.Request) { // Pages are small, and the second waits for the change.
				q := r.URL.Query()
				q.Set("limit", "2")
				r.URL.RawQuery = q.Encode()
				if q.Get("after") != "start" {
					select {
					case <-changed:
					case <-r.Context().Done():
					}
				}
			}
			f.startMember(argv, true)
			f.member.await("got a.gone", 1)
			f.admin.MustDo(t, "DELETE", "/broker/topics/a.gone", "")
			f.create("a.late")
			f.awaitGroup("the group follows", func(text string) bool { return strings.Contains(text, "a.late") })
			fill("a.busy")
			close(changed)
			f.member.finish()
			if len(f.member.lines("got a.busy")) == messages {
				t.Error("the loop has read on for as long as there were new messages")
			}
		})
	}
}
