package integration

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/broker"
	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// moveSite is a server that a test of moves talks to. It outlasts the server's restarts.
type moveSite struct {
	t    *testing.T
	addr func() string
}

func startMoveSite(t *testing.T, args ...string) (moveSite, *servertest.Server) {
	s := servertest.Start(t, servertest.Options{Args: append(args, "--partitions=1")})
	return moveSite{t, func() string { return s.Addr }}, s
}

func (s moveSite) ask(method, path, body string) (status int, answer map[string]any) {
	s.t.Helper()
	request, err := http.NewRequest(method, "http://"+s.addr()+"/broker"+path, strings.NewReader(body))
	testkit.Must(s.t, err)
	request.Header.Set("Authorization", "Bearer dev")
	request.Close = true
	response, err := http.DefaultTransport.RoundTrip(request)
	testkit.Must(s.t, err)
	defer response.Body.Close()
	testkit.Must(s.t, json.NewDecoder(response.Body).Decode(&answer))
	return response.StatusCode, answer
}

func (s moveSite) must(method, path, body string) map[string]any {
	s.t.Helper()
	status, answer := s.ask(method, path, body)
	if status >= 300 {
		s.t.Fatalf("%s %s: %v", method, path, answer)
	}
	return answer
}

// send produces each word as a message, whose key is its first letter.
func (s moveSite) send(topic string, partition int, words string) {
	s.t.Helper()
	var lines string
	for word := range strings.FieldsSeq(words) {
		lines += fmt.Sprintf(`{"key":%q,"value":%q}`+"\n", word[:1], word)
	}
	s.must("POST", fmt.Sprintf("/topics/%s/produce-ndjson?envelope=1&partition=%d", topic, partition), lines)
}

func (s moveSite) commit(topic, group string, offset int) {
	s.t.Helper()
	s.must("POST", "/commit", fmt.Sprintf(`{"topic":%q,"group":%q,"partition":0,"offset":%d}`, topic, group, offset))
}

// unread returns the values that a group has yet to read.
func (s moveSite) unread(topic, group string, partition int) string {
	s.t.Helper()
	var words []string
	for _, m := range s.must("GET", fmt.Sprintf("/consume/%s/%s/%d", topic, group, partition), "")["messages"].([]any) {
		words = append(words, m.(map[string]any)["value"].(string))
	}
	return strings.Join(words, " ")
}

func (s moveSite) expectUnread(topic, group string, partition int, want string) {
	s.t.Helper()
	if got := s.unread(topic, group, partition); got != want {
		s.t.Fatalf("%s has %q left in %s/%d, want %q", group, got, topic, partition, want)
	}
}

func (s moveSite) expectRefusal(method, path, body, part string) {
	s.t.Helper()
	if status, answer := s.ask(method, path, body); status != 409 || !strings.Contains(fmt.Sprint(answer), part) {
		s.t.Fatalf("%s %s: %d %v, want 409 and %q", method, path, status, answer, part)
	}
}

func (s moveSite) move(code int, part string, args ...string) {
	s.t.Helper()
	out, got := clitest.Run(s.t, s.addr(), "", append([]string{"topic", "move"}, args...)...)
	if got != code || !strings.Contains(out, part) {
		s.t.Fatalf("move %v: exit status %d, want %d and %q: %s", args, got, code, part, out)
	}
}

// watched returns the URL of a proxy of the site.
func (s moveSite) watched(handle reverseproxy.Handler) string {
	return reverseproxy.Start(s.t, s.addr(), handle)
}

// The command is killed before each of its requests, and after it. After it, both servers also lose power.
func TestAMoveIsInterruptedAtEveryRequest(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	from, fromServer := startMoveSite(t)
	to, toServer := startMoveSite(t)
	var mu sync.Mutex
	var left int // halves of requests until the kill
	var kill func()
	around := func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		mu.Lock()
		defer mu.Unlock()
		left -= 2
		if left >= 0 {
			server.ServeHTTP(w, r)
			return
		}
		if left == -1 {
			server.ServeHTTP(httptest.NewRecorder(), r)
		}
		kill()
		w.WriteHeader(http.StatusBadGateway)
	}
	fromURL, toURL := from.watched(around), to.watched(around)
	position := strings.Repeat("7", 256) // the longest
	for n, done := 0, false; !done; n++ {
		topic, want := fmt.Sprint("t", n), "c d"
		from.must("POST", "/topics", `{"name":"`+topic+`","partitions":2,"ttl_ms":3600000}`)
		from.send(topic, 0, "a b c d")
		from.must("POST", "/topics/"+topic+"/produce-ndjson?partition=1&writer=w&to="+position, "1")
		from.must("POST", "/delete-before", `{"topic":"`+topic+`","partition":0,"before_offset":1}`)
		from.must("PUT", "/queues/"+topic+"/q", `{"start":"latest","max_attempts":3}`)
		from.commit(topic, "g", 2)
		args := []string{"topic", "move", topic, "--server", fromURL, "--to-server", toURL}

		ctx, cancel := context.WithCancel(t.Context())
		mu.Lock()
		left, kill = n, cancel
		mu.Unlock()
		streams := cli.Streams{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}
		code := cli.Run(ctx, args, func(string) string { return "" }, streams)
		if done = code == 0; !done && ctx.Err() == nil {
			t.Fatalf("exit status %d before the kill at %d", code, n)
		}
		cancel()
		mu.Lock()
		left = 1 << 30
		mu.Unlock()
		for _, s := range []*servertest.Server{fromServer, toServer} {
			if n%2 == 1 {
				testkit.Must(t, s.PowerCut())
				s.Start()
			}
		}
		if status, answer := from.ask("POST", "/topics/"+topic+"/produce?partition=0", "e"); status == 200 {
			want += " e"
		} else if answer["error"] != "topic_closed" {
			t.Fatal(answer)
		}
		clitest.Must(t, fromURL, "", "topic", "move", topic, "--to-server", toURL, "--leave-behind")

		to.expectUnread(topic, "new", 0, "b "+want)
		to.expectUnread(topic, "new", 1, "1")
		to.expectUnread(topic, "g", 0, want)
		writers := to.must("GET", "/topics/"+topic+"/writers", "")["writers"].([]any)
		queue := to.must("GET", "/queues/"+topic+"/q", "")
		got := fmt.Sprint(len(writers), writers[0].(map[string]any)["position"], " ", queue["waiting"],
			queue["settings"].(map[string]any)["max_attempts"], to.must("GET", "/topics/"+topic, "")["ttl_ms"])
		if got != "1"+position+" 0 3 3.6e+06" {
			t.Fatalf("killed at %d: writers, queue and retention are %s", n, got)
		}
		to.send(topic, 0, "f")
		from.expectRefusal("POST", "/topics/"+topic+"/produce", "f", "has moved to "+topic+" at "+toURL)
		from.must("DELETE", "/topics/"+topic, "")
		to.must("DELETE", "/topics/"+topic, "")
		if done && n < 40 {
			t.Fatalf("the move took only %d requests", n/2)
		}
	}
}

func TestAMoveKeepsSettingsAndMessages(t *testing.T) {
	t.Parallel()
	from, fromServer := startMoveSite(t)
	to, toServer := startMoveSite(t)
	to.must("POST", "/retention", `{"topic":"*","max_bytes":1}`)
	from.must("POST", "/topics", `{"name":"t","partitions":2,"ttl_ms":3600000,"compact":true}`)
	from.must("POST", "/topics/t/compaction", `{"min_lag_ms":9000000,"dirty_ratio":0.25}`)
	from.must("POST", "/retention", `{"topic":"t","partition":1,"max_bytes":5000000}`)
	from.must("POST", "/topics/t/produce-ndjson?envelope=1&partition=0",
		`{"key":"a","value_b64":"/wA=","ts_ms":7,"headers":{"h":"v"}}`+"\n"+`{"key":"b","null":true}`)
	testkit.Must(t, fromServer.Broker().AsLeader(func(c *broker.Call) error {
		return configureAsKafka(c, "t", "max.message.bytes=1000\n", "g", "kept")
	}))
	from.move(0, `"copied":2`, "t", "--to-server", to.addr())

	want, got := from.must("GET", "/topics/t/move", ""), to.must("GET", "/topics/t/move", "")
	settings := want["settings"].(map[string]any)
	settings["max_bytes"] = float64(1<<53 - 1) // or the other server's default would delete everything
	settings["default_retention"] = map[string]any{"ttl_ms": 0.0, "max_bytes": 1.0}
	if !reflect.DeepEqual(got["settings"], settings) {
		t.Errorf("got %v, want %v", got["settings"], settings)
	}
	if configs := toServer.Broker().Engine().Topic([]byte("t")).Configs(); !strings.Contains(string(configs), "=1000") {
		t.Errorf("the configs are %q", configs)
	}
	fields := map[string]string{"/consume/t/new/0": "messages", "/topics/t/move?partition=0": "offsets"}
	for path, field := range fields {
		want, got := from.must("GET", path, "")[field], to.must("GET", path, "")[field]
		if want == nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestAMoveKeepsTheLimitsOfAPatternAndSaysThatItStays(t *testing.T) {
	t.Parallel()
	from, _ := startMoveSite(t)
	to, _ := startMoveSite(t)
	from.must("POST", "/retention", `{"pattern":"o.*","ttl_ms":3600000}`)
	from.send("o.eu", 0, "a")
	from.move(0, "retention by pattern does not move, and differs", "o.eu", "--to-server", to.addr())
	if ttl := to.must("GET", "/topics/o.eu", "")["ttl_ms"]; ttl != 3600000.0 {
		t.Errorf("the new topic's ttl_ms is %v", ttl)
	}
}

// configureAsKafka does what only Kafka's clients can: it sets configs, and commits with metadata.
func configureAsKafka(c *broker.Call, topic string, configs engine.Configs, group, metadata string) error {
	err := c.ConfigureTopic(topic, false, func(spec *engine.TopicSpec) (none engine.RetentionUpdate, _ error) {
		spec.Configs = configs
		return none, nil
	})
	offsets := map[*engine.Partition]broker.Committed{
		c.Engine.Topic([]byte(topic)).Partition(0): {Offset: 1, Metadata: metadata},
	}
	_, failed := c.SetOffsets([]byte(group), offsets, func() error { return nil })
	return cmp.Or(err, failed)
}

// Compaction takes messages out before the copy is made, and others after it.
func TestAMoveFindsAGroupsPlaceAmongHoles(t *testing.T) {
	t.Parallel()
	from, server := startMoveSite(t)
	to, _ := startMoveSite(t)
	from.must("POST", "/topics", `{"name":"t","compact":true}`)
	from.must("POST", "/topics/t/compaction", `{"max_lag_ms":1}`)
	compact := func(want string) {
		testkit.Eventually(t, "compaction", func() bool {
			server.Pass(time.Hour)
			clitest.Must(t, from.addr(), "", "erase")
			return from.unread("t", "new", 0) == want
		})
	}
	from.send("t", 0, "a1 b1 c1 x1 x2 x3 d1 e1")
	from.commit("t", "g", 2)
	compact("a1 b1 c1 x3 d1 e1")
	var refuse atomic.Bool
	refuse.Store(true)
	proxy := from.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == "POST" && strings.HasSuffix(r.URL.Path, "/move") && refuse.Load() {
			w.WriteHeader(http.StatusForbidden)
		} else {
			server.ServeHTTP(w, r)
		}
	})
	if out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "--to-server", to.addr()); code == 0 {
		t.Fatal(out)
	}
	from.send("t", 0, "a2 d2")
	compact("b1 c1 x3 e1 a2 d2")
	from.must("POST", "/topics/t/compaction", `{"compact":false}`) // or the copy may lose d1 before it is read
	from.move(0, `"copied":2`, "t", "--to-server", to.addr())
	to.expectUnread("t", "g", 0, "c1 x3 d1 e1 a2 d2")
	to.expectUnread("t", "new", 0, "b1 c1 x3 d1 e1 a2 d2")
}

func TestLinksGoOnWithAMovedTopic(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "a. a", servertest.Options{Args: []string{"--partitions=1"}})
	centre := moveSite{t, func() string { return r.Clusters["main"].Addrs()[0] }}
	token, remotes := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "remotes")
	testkit.Must(t, os.WriteFile(token, []byte("dev"), 0o600))
	testkit.Must(t, os.WriteFile(remotes, []byte("centre http://"+centre.addr()+" token-file="+token), 0o600))
	edge, _ := startMoveSite(t, "--remotes-file="+remotes)
	point := func(topic string) {
		for name, spec := range map[string]string{"up": `"push":"out","into":%q`, "down": `"pull":%q,"into":"in"`} {
			edge.ask("DELETE", "/links/"+name, "")
			edge.must("PUT", "/links/"+name, `{"remote":"centre",`+fmt.Sprintf(spec, topic)+`}`)
		}
	}
	await := func(want string) {
		t.Helper()
		last := want[strings.LastIndex(want, " "):]
		testkit.Eventually(t, want, func() bool { return strings.HasSuffix(edge.unread("in", "g", 0), last) })
		edge.expectUnread("in", "g", 0, want)
	}
	centre.must("POST", "/topics", `{"name":"orders"}`)
	point("orders")
	edge.send("out", 0, "a b")
	await("a b")
	edge.must("DELETE", "/links/down", "")
	edge.send("out", 0, "c")
	testkit.Eventually(t, "c", func() bool { return centre.unread("orders", "g", 0) == "a b c" })
	centre.must("POST", "/delete-before", `{"topic":"orders","partition":0,"before_offset":1}`)

	centre.move(0, `"copied":2`, "orders", "a.first")
	edge.send("out", 0, "d")
	testkit.Eventually(t, "the reason", func() bool {
		return strings.Contains(fmt.Sprint(edge.must("GET", "/links/up", "")), "has moved to a.first")
	})
	centre.must("POST", "/delete-before", `{"topic":"a.first","partition":0,"before_offset":1}`)
	centre.move(0, `"copied":1`, "a.first", "a.orders")
	point("a.orders")
	await("a b c d")
	centre.expectUnread("a.orders", "g", 0, "c d")
}

func TestAMoveRefusesOrSaysWhatItLeaves(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a b")
	s.send("taken", 0, "x")
	s.must("POST", "/topics", `{"name":"fast","mode":"rocket"}`)
	s.must("PUT", "/queues/t/q", `{"ordered":true}`)
	s.must("PUT", "/schedules/nightly", `{"cron":"@yearly","topic":"t"}`)
	s.must("POST", "/pipelines", `{"name":"p","query":{"source":{"topic":"taken"}},"into":"t"}`)
	testkit.Eventually(t, "a row", func() bool { return s.must("GET", "/pipelines/p", "")["lag"] == 0.0 })
	s.must("POST", "/topics", `{"name":"table","compact":true}`)
	s.must("POST", "/sql", `CREATE PIPELINE j INTO joined AS SELECT l.x FROM taken JOIN TABLE "table" l ON l._key = k`)
	s.move(5, "pipeline j joins it as a table", "table", "u")
	s.move(2, "new name", "t")
	s.move(4, "does not exist", "missing", "u")
	s.move(1, "rocket", "fast", "u")
	s.move(5, "same topic", "t", "--to-server", s.addr())
	s.move(5, "exists already", "t", "taken")
	for _, part := range []string{"nothing was changed", "unfinished jobs", "schedule nightly", "pipeline p"} {
		s.move(5, part, "t", "u")
	}
	if status, answer := s.ask("GET", "/topics/u", ""); status != 404 {
		t.Fatal(answer)
	}
	s.move(0, "q is paused", "t", "u", "--leave-behind")
	s.move(0, "unfinished jobs", "t", "u")
	s.move(5, "has moved to u already", "t", "v")
	s.move(5, "has finished", "t", "u", "--abort")
	if jobs := s.must("POST", "/queues/t/q/take", "")["messages"].([]any); len(jobs) == 0 {
		t.Error("the old topic's jobs cannot be finished")
	}
	s.send("taken", 0, `{}`)
	testkit.Eventually(t, "the pipeline's reason", func() bool {
		return strings.Contains(fmt.Sprint(s.must("GET", "/pipelines/p", "")), "has moved to u")
	})
}

func TestBothTopicsOfAMoveAreClosedUntilItIsAborted(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t, "--loops=4")
	s.send("t", 0, "a")
	proxy := s.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Has("partition") {
			w.WriteHeader(http.StatusForbidden)
		} else {
			server.ServeHTTP(w, r)
		}
	})
	if out, _ := clitest.Run(t, proxy, "", "topic", "move", "t", "u"); !strings.Contains(out, "t may be closed") {
		t.Fatal(out)
	}
	for topic, why := range map[string]string{"t": "has moved to u", "u": "still being moved"} {
		for _, command := range []string{"topic describe " + topic, "cluster status"} {
			if out, _ := clitest.Run(t, s.addr(), "", strings.Fields(command)...); !strings.Contains(out, why) {
				t.Errorf("%s does not say %q: %s", command, why, out)
			}
		}
		for path, body := range map[string]string{
			"/topics/T/produce":                    "b",
			"/topics/T/produce-ndjson?partition=0": "1",
			"/topics/T/link-open":                  `{"link":"l","history":"h","partitions":1}`,
			"/commit":                              `{"topic":"T","group":"g","partition":0,"offset":1}`,
			"/groups/g/commit":                     `{"offsets":[{"topic":"T","partition":0,"offset":1}]}`,
			"/groups/g/reset":                      `{"topic":"T","to":"latest"}`,
			"/atomic":                              `{"ops":[{"produce":{"topic":"T","value":"b"}}]}`,
		} {
			s.expectRefusal("POST", strings.ReplaceAll(path, "T", topic), strings.ReplaceAll(body, "T", topic), why)
		}
	}
	s.expectRefusal("POST", "/queues/u/q/take", "", "still being moved")
	s.move(0, "", "t", "u", "--abort")
	s.send("t", 0, "b")
	s.move(0, `"copied":2`, "t", "u")
	const late = `{"link":"ayder-move","history":"h","partitions":1}`
	s.expectRefusal("POST", "/topics/u/link-open", late, "move_conflict")
}

// meanwhile returns the address of a proxy of the site, which calls f before the first request that has part in its
// method, path and body.
func (s moveSite) meanwhile(part string, f func()) string {
	var once sync.Once
	return s.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		if strings.Contains(r.Method+" "+r.URL.Path+" "+string(body), part) {
			once.Do(f)
		}
		server.ServeHTTP(w, r)
	})
}

func TestATopicMovesToOnlyOnePlace(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a")
	proxy := s.meanwhile(`"step":"close"`, func() { clitest.Run(t, s.addr(), "", "topic", "move", "t", "v") })
	if out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "u"); code != 5 {
		t.Fatalf("exit status %d: %s", code, out)
	}
	s.move(5, "has moved to v already", "t", "u")
	s.expectRefusal("POST", "/topics/u/produce", "b", "still being moved")
	s.move(0, "", "t", "u", "--abort")
	s.expectRefusal("POST", "/topics/t/produce", "b", "has moved to v")
	if status, answer := s.ask("GET", "/topics/u", ""); status != 404 {
		t.Fatal(answer)
	}
	s.move(0, `"copied":0`, "t", "v", "--to-server", s.addr()) // another address of the same copy
}

func TestAnOvertakenMoveCancelsNoNewJobs(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a")
	s.must("PUT", "/queues/t/q", `{"start":"latest"}`)
	proxy := s.meanwhile(`"queue":"q"`, func() {
		s.must("PUT", "/queues/u/q", "") // as an early worker does, with the finished job
		s.move(0, "", "t", "u")
		s.send("u", 0, "b")
	})
	out, _ := clitest.Run(t, proxy, "", "topic", "move", "t", "u")
	if waiting := s.must("GET", "/queues/u/q", "")["waiting"]; waiting != 1.0 {
		t.Fatalf("%v jobs are waiting, want 1: %s", waiting, out)
	}
}

func TestAnAbortLeavesAMoveThatHasFinishedMeanwhile(t *testing.T) {
	t.Parallel()
	for _, begun := range []bool{true, false} {
		s, _ := startMoveSite(t)
		s.send("t", 0, "a")
		if begun {
			s.beginMove()
		}
		var once sync.Once
		proxy := s.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.Method != "GET" {
				once.Do(func() {
					s.move(0, "", "t", "u")
					s.send("u", 0, "b")
				})
			}
			server.ServeHTTP(w, r)
		})
		if out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "u", "--abort"); code != 5 {
			t.Fatalf("exit status %d: %s", code, out)
		}
		s.expectUnread("u", "g", 0, "a b")
		s.expectRefusal("POST", "/topics/t/produce", "c", "has moved to u")
	}
}

// beginMove copies t to u, and leaves t open.
func (s moveSite) beginMove() {
	proxy := s.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == "POST" && r.URL.Path == "/broker/topics/t/move" {
			w.WriteHeader(http.StatusForbidden)
		} else {
			server.ServeHTTP(w, r)
		}
	})
	clitest.Run(s.t, proxy, "", "topic", "move", "t", "u")
}

func TestAnAbortedMoveLeavesNoOpenTopic(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"link-open", `"queue":"q"`} {
		s, _ := startMoveSite(t)
		s.send("t", 0, "a")
		s.must("PUT", "/queues/t/q", `{"start":"latest"}`)
		proxy := s.meanwhile(before, func() { s.move(0, "", "t", "u", "--abort") })
		out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "u")
		if status, _ := s.ask("GET", "/topics/u", ""); code == 0 || status != 404 {
			t.Errorf("aborted before %s: exit status %d, and u answers %d: %s", before, code, status, out)
		}
	}
}

func TestAGroupDoesNotReadATopicBeforeItsOffsetsHaveArrived(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a b")
	s.commit("t", "g", 1)
	s.beginMove()
	s.expectRefusal("GET", "/consume/u/g/0", "", "still being moved")
	s.must("GET", "/consume/u/g/0?offset=0", "")
	s.expectRefusal("POST", "/query", `{"source":{"topic":"u","group":"g"}}`, "still being moved")
	s.must("POST", "/query", `{"source":{"topic":"u"}}`)
	s.must("POST", "/groups/h/join", `{"member":"m","topics":["u"],"session_ms":300000}`)
	s.expectRefusal("GET", "/groups/h/poll?member=m", "", "still being moved")
	s.move(0, "", "t", "u")
	s.expectUnread("u", "g", 0, "b")
	s.must("GET", "/groups/h/poll?member=m", "")
}

func TestAnAbortedMoveOpensNoLaterCopy(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a")
	proxy := s.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		if strings.Contains(string(body), `"step":"finish"`) {
			s.move(0, "", "t", "u", "--abort")
			s.beginMove()
			s.send("t", 0, "b")
		}
		server.ServeHTTP(w, r)
	})
	if out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "u"); code != 5 {
		t.Fatalf("exit status %d: %s", code, out)
	}
	s.move(0, "", "t", "u")
	s.expectUnread("u", "g", 0, "a b")
}

func TestALateAbortLeavesALaterCopy(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a")
	s.beginMove()
	proxy := s.meanwhile(`"step":"discard"`, func() {
		s.move(0, "", "t", "u", "--abort")
		s.beginMove()
	})
	if out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "u", "--abort"); code != 5 {
		t.Errorf("exit status %d: %s", code, out)
	}
	s.must("GET", "/topics/u", "")
}

func TestALateStepDeletesNothingOfALaterCopy(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a b c")
	s.beginMove()
	s.must("POST", "/delete-before", `{"topic":"t","partition":0,"before_offset":1}`)
	proxy := s.meanwhile(`"before_offset"`, func() {
		s.move(0, "", "t", "u", "--abort")
		s.move(0, "", "t", "u")
	})
	if out, code := clitest.Run(t, proxy, "", "topic", "move", "t", "u"); code != 5 {
		t.Errorf("exit status %d: %s", code, out)
	}
	s.expectUnread("u", "g", 0, "b c")
}
