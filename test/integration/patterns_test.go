package integration

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/client"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// patternTest talks to one node with one token.
type patternTest struct {
	*testing.T
	addr, token string
}

func startPatternTest(t *testing.T, args ...string) (patternTest, *servertest.Server) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: args})
	return patternTest{t, s.Addr, "dev"}, s
}

func (p patternTest) open(method, target, body, lastID string) *http.Response {
	p.Helper()
	q, err := http.NewRequestWithContext(p.Context(), method, "http://"+p.addr+target, strings.NewReader(body))
	testkit.Must(p, err)
	q.Header, q.Close = http.Header{"Authorization": {"Bearer " + p.token}, "Last-Event-Id": {lastID}}, true
	resp, err := (&http.Client{Timeout: testkit.HangGuard}).Do(q)
	testkit.Must(p, err)
	p.Cleanup(func() { resp.Body.Close() })
	return resp
}

// do makes a request of method, target and body, and passes the response to has.
func (p patternTest) do(request string, texts ...string) string {
	p.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	body, err := io.ReadAll(p.open(parts[0], parts[1], parts[2], "").Body)
	testkit.Must(p, err)
	return p.has(string(body), texts...)
}

// has wants each of the texts, but none that follows an exclamation mark.
func (p patternTest) has(got string, texts ...string) string {
	p.Helper()
	for _, text := range texts {
		if bare, unwanted := strings.CutPrefix(text, "!"); strings.Contains(got, bare) == unwanted {
			p.Fatalf("want %s in %.2000s", text, got)
		}
	}
	return got
}

func (p patternTest) put(topic, lines string) {
	p.Helper()
	p.do(`POST /broker/topics {"name":"`+topic+`","partitions":1}`, "!error")
	p.do("POST /broker/topics/"+topic+"/produce-ndjson?partition=0 "+lines, "!error")
}

// tail returns a function that reads up to the line with a text.
func (p patternTest) tail(query, lastID string) func(until string) string {
	lines := bufio.NewReader(p.open("GET", "/broker/consume?"+query, "", lastID).Body)
	return func(until string) (got string) {
		p.Helper()
		for !strings.Contains(got, until) {
			line, err := lines.ReadString('\n')
			got += line
			if err != nil {
				p.Fatalf("no %s in %s: %v", until, got, err)
			}
		}
		return got
	}
}

func lastEventID(events string) string {
	return strings.TrimSpace(events[strings.LastIndex(events, "id: ")+len("id: "):])
}

func TestPatternStreamFollowsNewTopicsAndResumes(t *testing.T) {
	p, s := startPatternTest(t)
	p.put("o.quiet", `"old"`)
	p.put("o.busy", `"old"`)
	s.Pass(time.Second) // A resumed stream may repeat the millisecond of its id.
	p.put("other", `"foreign"`)
	read := p.tail("pattern=o.*&offset=latest", "")
	first := lastEventID(read("id: "))
	p.put("o.new", `"one"`)
	p.has(read("one"), `"topic":"o.new"`, "!old")
	p.do("DELETE /broker/topics/o.new", "!error")
	p.do(`POST /broker/topics/o.quiet/partitions {"partitions":2}`, "!error")
	p.do("POST /broker/topics/o.quiet/produce?partition=1 grown", "!error")
	p.has(read("grown"), "!reset")
	if later := lastEventID(read("id: ")); later == first {
		t.Error("the id has not moved")
	}
	p.put("o.busy", `"two"`)
	p.put("o.new", `"three"`)
	read = p.tail("pattern=o.*", first)
	p.has(read("id: ")+read("id: "), "grown", "two", "three", "!old", "!foreign", "!reset")

	p.do(`POST /broker/delete-before {"topic":"o.busy","partition":0,"before_offset":2}`, "!error")
	p.has(p.tail("pattern=o.*", first)("reason"), "event: reset", `"topic":"o.busy"`, `"to":2`)
	p.has(p.tail("pattern=o.*", "9-9.1.9.0.otherother")("old"), `"reason":"restored"`)
}

func TestPatternsFollowRights(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	setRights := func(eu string) {
		testkit.Must(t, os.WriteFile(file, []byte("dev\nviewer@view/o.,group=own\neu@"+eu+"\n"), 0o600))
	}
	setRights("read/o.eu.,read=o.us.shared")
	p, s := startPatternTest(t, "--bearer-tokens-file="+file)
	eu, viewer := patternTest{t, p.addr, "eu"}, patternTest{t, p.addr, "viewer"}
	for _, topic := range []string{"o.eu.1", "o.eu.1.q.dead", "o.us.shared", "o.us.secret"} {
		p.put(topic, "1")
	}
	const join = `POST /broker/groups/g/join {"pattern":"o.*","session_ms":300000,"member":`
	eu.do("GET /broker/consume?pattern=*&until=end", "o.eu.1", "shared", "!secret", "!dead")
	eu.do("GET /broker/consume?pattern=o.us.sec*", "forbidden")
	eu.do(join+`"eu"}`, "o.eu.1", "shared", "!secret", "!dead")
	p.do(join+`"all"}`, "secret", "!o.eu.1")
	eu.do("GET /broker/groups/g/poll?member=all", "unknown_member")
	eu.do(`POST /broker/groups/g/leave {"member":"all"}`)
	p.do("GET /broker/groups/g/poll?member=all", "secret")
	eu.do("GET /broker/groups/g", `"pattern":"o.*"`, "!secret")
	eu.do("GET /broker/groups", "o.eu.1", "!secret")
	viewer.do(join+`"v"}`, "forbidden")
	viewer.do(`POST /broker/groups/own/join {"pattern":"*"}`, "secret")

	stream := eu.open("GET", "/broker/consume?pattern=*", "", "")
	setRights("read/o.eu.")
	s.Reload()
	_, err := io.ReadAll(stream.Body)
	testkit.Must(t, err)
	eu.do("GET /broker/groups/g/poll?member=eu", "o.eu.1", "!shared")
}

func TestPatternStartCountsOnlyForANewGroup(t *testing.T) {
	p, _ := startPatternTest(t)
	const join = `POST /broker/groups/g/join {"pattern":"o.*","member":"m","start":"latest","session_ms":300000}`
	p.put("o.a", `"before"`)
	p.do(join, "o.a")
	p.do(`POST /broker/groups/g/leave {"member":"m"}`)
	p.put("o.b", `"between"`)
	p.do(join, "o.b")
	p.do("GET /broker/groups/g/poll?member=m", "between", "!before")
	p.do(`POST /broker/groups/g/reset {"topic":"o.b","to":"latest"}`, "group_active")
}

func TestPatternBeyondItsLimit(t *testing.T) {
	testkit.Slow(t)
	p, _ := startPatternTest(t)
	p.do(`POST /broker/groups/g/join {"pattern":"o.*","session_ms":300000}`, "!error")
	for i := range engine.PatternPartitionsMax/1000 + 1 {
		p.do(fmt.Sprintf(`POST /broker/topics {"name":"o.%d","partitions":1000}`, i), "!error")
	}
	p.do(`POST /broker/groups/other/join {"pattern":"o.*"}`, "limit_reached")
	p.do("GET /broker/consume?pattern=o.*", "limit_reached")
	p.do("GET /metrics?totals=1", "ayder_pattern_stream_partitions 0")
	testkit.Eventually(t, "the problem", func() bool {
		return strings.Contains(p.do("GET /admin/problems"), "group_full")
	})
}

// The offsets of so many topics exceed what other polls and commits may have.
func TestPatternMemberHoldsThousandsOfTopics(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	p, s := startPatternTest(t, "--body-bytes=2097152", "--segment-bytes=8388608")
	const topics = 4000
	name := func(i int) string { return fmt.Sprintf("o.%0240d", i) }
	c := s.Connect(t)
	c.MustDoMany(t, topics, "POST", func(i int) (string, string) {
		return "/broker/topics", `{"partitions":1,"name":"` + name(i) + `"}`
	})
	c.MustDoMany(t, topics, "POST", func(i int) (string, string) {
		return "/broker/topics/" + name(i) + "/produce", "1"
	})
	library, err := client.New(p.addr, client.Options{Token: "dev"})
	testkit.Must(t, err)
	defer library.Close()
	member := library.NewConsumer(client.Group{Name: "g", Pattern: "o.*", ManualCommit: true, Session: time.Minute})
	seen := map[string]bool{}
	for r, err := range member.Records(t.Context()) {
		if err != nil || seen[r.Topic] {
			t.Fatalf("%s comes again: %v", r.Topic, err)
		}
		seen[r.Topic] = true
		if len(seen) == topics {
			p.put("o.new", "1")
		} else if len(seen) > topics {
			testkit.Must(t, member.Commit(t.Context()))
			break
		}
	}
	p.do("GET /broker/groups", `"lag":0`)
}

func TestPatternMustStayInOneCluster(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "o.far. far", servertest.Options{})
	p := patternTest{t, r.Clusters["main"].Addrs()[0], "dev"}
	p.put("o.far.1", "1")
	p.do("GET /broker/consume?pattern=o.far.*&until=end", "o.far.1")
	p.do("GET /broker/consume?pattern=o.*", "spans the clusters")
	p.do(`POST /broker/groups/g/join {"pattern":"o.*"}`, "spans the clusters")
	p.do(`POST /broker/groups/o.far.g/join {"pattern":"o.far.*"}`, "o.far.1")

	p.do(`POST /broker/groups/g/join {"pattern":"p.*","member":"m","session_ms":300000}`, "!error")
	stream := p.open("GET", "/broker/consume?pattern=p.*", "", "")
	r.SetRoutes("o.far. far\np.far. far")
	r.AwaitSettled()
	_, err := io.ReadAll(stream.Body)
	testkit.Must(t, err)
	p.do("GET /broker/groups/g/poll?member=m", "spans the clusters")
}

func TestExportEndsWhereTheTopicDidOrBreaksOff(t *testing.T) {
	testkit.Slow(t)
	p, _ := startPatternTest(t)
	count := 32 // megabytes, which no socket holds
	for range count {
		p.put("t", `"`+strings.Repeat("x", 1e6)+`"`)
	}
	targets := []string{"/t/g?", "/t/g/0?", "?pattern=t*&"}
	var unread []*http.Response
	for _, target := range targets {
		target = "/broker/consume" + target + "until=end"
		export := p.open("GET", target, "", "")
		p.put("t", "1")
		body, err := io.ReadAll(export.Body)
		if got := strings.Count(string(body), "\n"); err != nil || got != count {
			t.Errorf("%s has %d lines of %d: %v", target, got, count, err)
		}
		count++
		p.do("GET "+target+"&offset=latest", "!{")
		p.do("GET "+target+"&key=none", "!{")
		p.do("GET "+target+"&limit=1", `"offset":0`, `!"offset":1`)
		unread = append(unread, p.open("GET", target, "", ""))
	}
	p.do("DELETE /broker/topics/t", "!error")
	for i, export := range unread {
		if _, err := io.Copy(io.Discard, export.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s passes for whole: %v", targets[i], err)
		}
	}
}

func TestConsumeCommandWithPattern(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("o.a", "1")
	p.put("o.b", "2")
	p.put("other", "3")
	for _, flags := range []string{"", "-f --limit=2", "--join --group=g --limit=2"} {
		said, status := clitest.Run(t, p.addr, "", strings.Fields(`consume --pattern o.* --format=%t=%s\n `+flags)...)
		p.has(said, "o.a=1", "o.b=2", "!other")
		if status != 0 {
			t.Errorf("%s exits with %d: %s", flags, status, said)
		}
	}
}

func TestLargeListOfOffsetsIsCountedBeforeItIsDecoded(t *testing.T) {
	p, _ := startPatternTest(t, "--body-bytes=2097152", "--segment-bytes=8388608")
	p.do(`POST /broker/groups/g/join {"pattern":"o.*","member":"m","session_ms":300000}`, "!error")
	body := `{"offsets":[` + strings.Repeat("{},", 400_000) + "{}]}"
	p.do("POST /broker/groups/g/commit "+body, "body_too_large")
	p.do("POST /broker/groups/g/poll?member=m "+body, "body_too_large")
}

func TestMovedTopicDoesNotStopAPatternGroup(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("o.a", "1")
	p.put("o.b", "2")
	run := func(command string) string {
		said, status := clitest.Run(t, p.addr, "", strings.Fields(command)...)
		if status != 0 {
			t.Errorf("%s exits with %d: %s", command, status, said)
		}
		return said
	}
	run("topic move o.a elsewhere")
	run("consume --pattern o.* --join --group=g --limit=2")
	p.do(`POST /broker/groups/late/join {"pattern":"o.*","start":"latest"}`, "!error")
	p.do("GET /broker/groups", `"lag":0`, `!"lag":1`, `!"lag":2`)
	said, _ := clitest.Run(t, p.addr, "", strings.Fields("consume o.a --join --group=listing --limit=1")...)
	p.has(said, "has moved")
}
