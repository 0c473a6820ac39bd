package api

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/engine"
	"ayder/httpparse"
	"ayder/test/testkit"
)

// Who is told no, and what is done all the same: nothing. Over the whole table of routes, so that a new one is tested
// by being there.

// heard is when the members of groups were last heard of.
func (f *clusterFixture) heard() string {
	l, heard := f.server.loops[engine.CatalogueShard], make(chan string)
	l.net.Post(func() {
		var all []string
		for group, members := range l.peek("members", "groups").Seq2() {
			for id, s := range members.Seq2() {
				all = append(all, fmt.Sprint(group, "/", id, " ", s.Elem()))
			}
		}
		slices.Sort(all)
		heard <- fmt.Sprint(all)
	})
	return <-heard
}

// untouched makes a request and wants nothing done if it is refused: nothing in the log, and nobody heard of.
func (f *clusterFixture) untouched(method, path, body string, header ...string) (status int, text string) {
	f.t.Helper()
	var before, after uint64
	for range 5 { // where the machine stood still all sessions begin anew
		f.rep.with(func() { before = f.rep.last })
		heard := f.heard()
		s, b, _ := f.raw(method, path, body, header...)
		status, text = s, string(b)
		f.rep.with(func() { after = f.rep.last })
		if status < 400 || (before == after && f.heard() == heard) {
			return status, text
		}
		if before != after {
			f.t.Errorf("%s %s %.200s: %d %s, and yet something was written", method, path, body, status, text)
			return status, text
		}
	}
	f.t.Errorf("%s %s %.200s: %d %s, and yet somebody was heard of", method, path, body, status, text)
	return status, text
}

// reaching are variants of a body with topic t, in which some or all of the topics are such that the token "narrow"
// reaches them.
func reaching(body string) []string {
	all := []string{body, strings.ReplaceAll(body, `"t`, `"other.t`)}
	for at := 0; ; at++ {
		i := strings.Index(body[at:], `"t`)
		if i < 0 {
			return all
		}
		at += i
		all = append(all, body[:at]+`"other.t`+body[at+2:])
	}
}

// A token without the right changes nothing, also with a body or a path that names something of its own beside what is
// not, and learns no name that it did not bring.
func TestForeignTokensLeaveNoTrace(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := everyRouteFixture(t)
	f.server.options.Tokens.Swap(mustTokens(t, "dev:narrow@read+write+admin/other.:owner@read/t"))
	f.call("POST", "/broker/topics", `{"name":"other.t","partitions":2}`)
	f.kv("PUT", "t/k", "v", 200)
	f.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
	// m has to give a partition up
	moving := f.must("POST", "/broker/groups/g/join", `{"member":"m2","topics":["t"],"session_ms":300000}`)
	f.caughtUp("p")
	foreign := func() (all string) {
		for _, path := range []string{
			"/broker/topics/t", "/broker/topics/t-rows", "/broker/groups/g", "/broker/pipelines/p", "/kv/t",
		} {
			_, text, _ := f.raw("GET", path, "", "Authorization", "Bearer owner")
			if path == "/broker/groups/g" { // the members, and not what was committed of other topics
				text, _, _ = bytes.Cut(text, []byte(`,"partitions":`))
			}
			all += string(text) + "\n"
		}
		return all
	}
	was := foreign()
	eachRoute(func(r *route, path, body string) {
		generation := fmt.Sprintf(`,"generation":%d}`, moving.Generation)
		path = withQueryOf(r, path)
		if strings.HasSuffix(r.path, "/poll") {
			path += fmt.Sprintf("&generation=%d", moving.Generation)
		}
		if strings.HasSuffix(r.path, "/heartbeat") {
			body = strings.TrimSuffix(body, "}") + generation
		}
		for _, body := range reaching(body) {
			what := r.method.String() + " " + path + " " + body
			status, text := f.untouched(r.method.String(), path, body, "Authorization", "Bearer narrow")
			brought := strings.Contains(body, `"t"`) || strings.Contains(body, "FROM t") ||
				strings.Contains(r.path, "{topic}") || strings.Contains(r.path, "{ns}") ||
				strings.HasPrefix(r.path, "/broker/streams/")
			if status >= 400 && strings.Contains(text, `\"t\"`) && !brought && !r.is(anyToken) {
				t.Errorf("%s: %s tells a name", what, text)
			}
			if now := foreign(); now != was {
				t.Errorf("%s: %d %s, and this has changed:\n%s\nbefore\n%s", what, status, text, now, was)
				was = now
			}
		}
	})
}

// What cannot be done for another reason is not done in part: no topic is made on the way, nobody was heard of.
func TestRefusedCallsLeaveNoTrace(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := everyRouteFixture(t)
	f.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
	f.caughtUp("p")
	impossible := map[string]string{
		"partition": "99", "expected_offset": "7", "cas": "7", "generation": "99", "offset": "99",
	}
	calls := 0 // no call meets the topic of another: the end of a lease that it took there would be written later
	eachRoute(func(r *route, path, body string) {
		if r.method == httpparse.DELETE && !strings.Contains(r.path, "{key...}") {
			return
		}
		refused := func(query, body string, header ...string) {
			t.Helper()
			calls++
			path := strings.TrimSuffix(strings.ReplaceAll(path+"/", "/t/", fmt.Sprintf("/new%d/", calls)), "/")
			if strings.HasSuffix(path, "/poll") && !strings.HasPrefix(query, "member=") {
				query = "member=m&" + query
			}
			if status, _ := f.untouched(r.method.String(), path+"?"+query, body, header...); status < 400 {
				if path == "/broker/pipelines/p/pause" {
					f.must("POST", "/broker/pipelines/p/resume", "")
				}
				f.caughtUp("p") // a schedule that was run has produced to t, and the pipeline logs its step later
			}
		}
		for _, name := range paramNames(r.params) {
			values := badValues[name]
			if v := impossible[name]; v != "" {
				values = append([]string{v}, values...)
			}
			for _, v := range values[:min(len(values), 3)] {
				refused(name+"="+v, body)
			}
		}
		refused("", body, "X-Ayder-H-"+strings.Repeat("n", 300), "v")
		refused("", body, "Content-Encoding", "gzip")
		refused("", "{", "Content-Type", cloudType)
		// a pipeline that exists and does something else
		refused("", strings.ReplaceAll(body, `"t-rows"`, `"new-rows"`))
		refused("", strings.Replace(body, "}", `,"generation":99}`, 1))
	})
}
