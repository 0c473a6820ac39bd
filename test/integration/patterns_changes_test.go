package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// changesReader is member m of group g, which asks only for changes.
type changesReader struct {
	patternTest
	Generation, Rebalanced uint64
	Page                   string
}

func (p patternTest) readChanges(glob string) *changesReader {
	r := &changesReader{patternTest: p, Page: "start"}
	r.call("POST", "join", `{"member":"m","session_ms":300000,"pattern":"`+glob+`"}`)
	r.poll("")
	return r
}

func (r *changesReader) call(method, verb, body string) string {
	r.Helper()
	q, err := http.NewRequest(method, "http://"+r.addr+"/broker/groups/g/"+verb, strings.NewReader(body))
	testkit.Must(r, err)
	q.Header, q.Close = http.Header{"Authorization": {"Bearer " + r.token}, "Ayder-Assignment": {"changes"}}, true
	resp, err := (&http.Client{Timeout: testkit.HangGuard}).Do(q)
	testkit.Must(r, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	testkit.Must(r, err)
	testkit.Must(r, json.Unmarshal(text, r))
	return string(text)
}

func (r *changesReader) poll(more string) string {
	r.Helper()
	return r.call("GET", fmt.Sprintf("poll?member=m&generation=%d&after=%s%s", r.Generation, r.Page, more), "")
}

// pollUntil returns all pages of the series up to the one with a text.
func (r *changesReader) pollUntil(text string) (pages string) {
	r.Helper()
	testkit.Eventually(r, text, func() bool {
		page := r.has(r.poll(""), "!error", "!assigned")
		if !strings.Contains(page, `"partitions":[],"truncated":false,"page"`) {
			pages += page
		}
		return strings.Contains(page, text)
	})
	return pages
}

func TestSeriesListsOnlyTheTopicsThatComeAndGo(t *testing.T) {
	p, s := startPatternTest(t)
	s.Connect(t).MustDoMany(t, 300, "POST", func(i int) (string, string) {
		return "/broker/topics", fmt.Sprintf(`{"partitions":1,"name":"o.old.%d"}`, i)
	})
	r := p.readChanges("o.*")
	began := r.Generation
	p.put("o.old.7", `"once"`)
	r.pollUntil("once")

	lost := *r
	p.put("o.new", `"first"`)
	pages := p.has(r.pollUntil("first"), `"topic":"o.new","partition":0,"added":true`, "!o.old")
	beat := p.has((&changesReader{patternTest: p}).call("POST", "heartbeat", `{"member":"m"}`), "!assigned")
	if cost := len(pages) + len(beat); cost > 1000 {
		t.Errorf("a new topic costs %d bytes: %s%s", cost, pages, beat)
	}
	lost.call("POST", "heartbeat", `{"member":"m"}`)
	if lost.Rebalanced > began || lost.Generation <= began {
		t.Errorf("after generation %d, a heartbeat has %+v", began, lost)
	}
	const commit = `{"member":"m","generation":%d,"offsets":[{"topic":"o.new","partition":0,"offset":1}]}`
	p.do("POST /broker/groups/g/commit "+fmt.Sprintf(commit, r.Generation), "!error")

	p.do("DELETE /broker/topics/o.new", "!error")
	p.has(r.pollUntil(`"removed":[{"topic":"o.new","partition":0}]`), "!added")
	p.put("o.new", `"again"`)
	p.has(r.pollUntil("again"), "added", "!removed")
	p.do(`POST /broker/topics/o.new/partitions {"partitions":2}`, "!error")
	p.has(r.pollUntil(`"partition":1,"added":true`), `!"partition":0`)

	p.do(`POST /broker/groups/g/join {"pattern":"o.*","session_ms":300000}`, "!error")
	p.has(r.poll(""), "page_unknown")
}

func TestChangesOfALostPageComeAgain(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("o.gone", "1")
	r := p.readChanges("o.*")
	p.do("DELETE /broker/topics/o.gone", "!error")
	p.put("o.new", `"first"`)
	for range 2 {
		lost := *r
		p.has(lost.poll("&wait_ms=30000"), "first", "added", `"removed":[{"topic":"o.gone"`)
	}
	r.poll("")
	p.has(r.poll(""), "!error", "!o.")
}

func TestSeriesWithoutTheHeaderEndsWithANewTopic(t *testing.T) {
	p, _ := startPatternTest(t)
	r := p.readChanges("o.*")
	const poll = "GET /broker/groups/g/poll?member=m&generation=%d&after=%s"
	testkit.Must(t, json.Unmarshal([]byte(p.do(fmt.Sprintf(poll, r.Generation, "start"))), r))
	p.put("o.new", "1")
	p.do(fmt.Sprintf(poll+"&wait_ms=30000", r.Generation, r.Page), "page_unknown")
	p.do(`POST /broker/groups/g/heartbeat {"member":"m"}`, `"assigned":[{"topic":"o.new"`)
}

// startTenants returns a server with the topics a.1, b.1 and c.1, and a function that replaces its tokens.
func startTenants(t *testing.T, lines string) (patternTest, *servertest.Server, func(lines string)) {
	file := filepath.Join(t.TempDir(), "tokens")
	write := func(lines string) {
		testkit.Must(t, os.WriteFile(file, []byte("dev@read+write+admin\n"+lines+"\n"), 0o600))
	}
	write(lines)
	p, s := startPatternTest(t, "--bearer-tokens-file="+file)
	for _, topic := range []string{"a.1", "b.1", "c.1"} {
		p.put(topic, "1")
	}
	return p, s, func(lines string) {
		write(lines)
		s.Reload()
	}
}

const (
	joinAll  = `POST /broker/groups/g/join {"pattern":"*","session_ms":300000,"member":"m"}`
	pollAll  = "GET /broker/groups/g/poll?member=m"
	beatAll  = `POST /broker/groups/g/heartbeat {"member":"m"}`
	commitIn = `POST /broker/groups/g/commit {"member":"m","generation":%d,` +
		`"offsets":[{"topic":%q,"partition":0,"offset":1}]}`
)

func (p patternTest) as(token string) patternTest { return patternTest{p.T, p.addr, token} }

func (p patternTest) pollsUntil(text string) (page string) {
	p.Helper()
	testkit.Eventually(p, text, func() bool {
		page = p.do(pollAll, "!error")
		return strings.Contains(page, text)
	})
	return page
}

func TestMemberFollowsAReloadedToken(t *testing.T) {
	p, s, reload := startTenants(t, "svc@read/a.,read/b.;name=svc\nother@read/b.")
	p.as("svc").do(joinAll, "a.1", "b.1", "!c.1")
	reload("svc@read/a.,read/b.,read/c.;name=svc\nother@read/b.")
	p.as("svc").pollsUntil("c.1")

	testkit.Must(t, s.Stop())
	s.Start()
	p.addr = s.Addr
	svc := p.as("svc")
	p.as("other").do(`POST /broker/groups/g/join {"pattern":"*","session_ms":300000,"member":"n"}`, "!error")
	p.put("b.secret", "1")
	reload("other@read/b.\nsvc@read/c.;name=svc") // Its line and its first prefix change too.
	var now struct{ Generation uint64 }
	testkit.Must(t, json.Unmarshal([]byte(svc.do(beatAll, "c.1", "!a.1", `!"b.`)), &now))
	svc.do(pollAll, "c.1", "!a.1", `!"b.`)
	p.as("other").do(`POST /broker/groups/g/heartbeat {"member":"n"}`, "b.1")
	for topic, want := range map[string]string{"b.1": "fenced", "b.none": "fenced", "c.1": "!error"} {
		svc.do(fmt.Sprintf(commitIn, now.Generation, topic), want)
	}

	reload("svc@read/b.,read/c.;name=svc")
	svc.do(joinAll, "c.1")
	p.do("GET /broker/groups/g", `"member":"m"`)
	reload("svc@write/c.;name=svc")
	svc.do(pollAll, "forbidden")
}

func TestOnlyItsOwnTokenChangesAMember(t *testing.T) {
	const others = "\nweak@read/a.;name=weak\nstrong@read/a.,read/b.,read/c.;name=strong\n"
	for _, name := range []string{"", ";name=svc"} {
		t.Run("svc"+name, func(t *testing.T) {
			p, _, reload := startTenants(t, "svc@read/a.,read/b."+name+others)
			p.as("svc").do(joinAll, "a.1", "b.1")
			reload("namesake@read/a." + name + others + "svc@read/a.,read/b." + name) // It takes the line too.
			for _, weaker := range []patternTest{p.as("weak"), p.as("namesake")} {
				weaker.do(pollAll, "unknown_member")
				weaker.do(beatAll, "unknown_member")
				weaker.do(joinAll, "forbidden")
				weaker.do(fmt.Sprintf(commitIn, 1, "b.1"), "forbidden")
				weaker.do(`POST /broker/groups/g/leave {"member":"m"}`)
			}
			p.as("strong").do(pollAll, "b.1", "!c.1")
			p.as("svc").do(pollAll, "a.1", "b.1")
			reload("svc@read/a.,read/c." + name)
			p.has(p.as("svc").pollsUntil("c.1"), "!b.1")
		})
	}
}

func TestMemberFollowsARenewedJWT(t *testing.T) {
	issuer := jwttest.New(t, "i")
	p, _, _ := startTenants(t, issuer.Line("i", true)+
		"jwt i plan=small read/a.\njwt i plan=large read/a.,read/b.\njwt i plan=apart read/c.")
	with := func(subject, plan string) patternTest {
		return p.as(issuer.Sign(subject, jwttest.Claims{"plan": plan}))
	}
	small, large := with("svc", "small"), with("svc", "large")
	small.do(joinAll, "a.1", "!b.1")
	large.pollsUntil("b.1")
	with("other", "small").do(pollAll, "unknown_member")
	with("svc", "apart").do(joinAll, "c.1")
	large.do(pollAll, "a.1", "b.1")
	small.do(pollAll, "a.1", "!b.1")
}
