package api

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"runtime/trace"
	"strings"
	"testing"

	"ayder/broker"
	"ayder/test/testkit"
)

// The runtime has one recording of each kind, so a test that records has a process of its own.

// profileText fetches a profile in pprof's format, and returns it uncompressed, where its names can be read.
func (f *fixture) profileText(path string) string {
	f.t.Helper()
	status, body, _ := f.raw("GET", "/debug/pprof/"+path, "")
	r, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		f.t.Fatalf("%s: %d %.200s", path, status, body)
	}
	text, err := io.ReadAll(r)
	testkit.Must(f.t, err)
	return string(text)
}

func TestEveryListedProfileIsServed(t *testing.T) {
	if !ownProcess(t) {
		return
	}
	f := newClusterFixture(t, "auto") // a follower answers for itself
	f.answersWith("GET /debug/pprof", 200, `href="pprof/heap?debug=1"`)
	_, page, _ := f.raw("GET", "/debug/pprof/", "")
	links := regexp.MustCompile(`href="([^"]+)"`).FindAllStringSubmatch(string(page), -1)
	if len(links) != 8 {
		t.Fatalf("%s", page)
	}
	for _, link := range links[2:] { // the first two take their time
		if status, _, h := f.raw("GET", "/debug/pprof/"+link[1], ""); status != 200 ||
			!strings.HasPrefix(h.Get("Content-Type"), "text/plain") {
			t.Errorf("%s: %d %v", link[1], status, h)
		}
	}
	for path, want := range map[string]string{
		"profile?seconds=0.01": "nanoseconds", "heap?gc=1": "inuse_space", "allocs": "alloc_space",
		"goroutine": "plain.Profile", "mutex?seconds=0.01": "contentions", "block?seconds=0.01": "(*profile).record",
	} {
		if !strings.Contains(f.profileText(path), want) {
			t.Errorf("%s lacks %s", path, want)
		}
	}
	f.answersWith("GET /debug/pprof/trace?seconds=0.01", 200, " trace\x00")
	f.answersWith("GET /debug/pprof/goroutine?debug=2", 200, "[running]")
	f.answersWith("GET /debug/pprof/heap?seconds=1", 400, "-diff_base")
	f.answersWith("GET /debug/pprof/cmdline", 404, "no such profile")

	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", "/debug/pprof/", nil)); pattern != "" {
		t.Errorf("the default mux serves %s", pattern)
	}
	for range 5000 {
		go func() { <-t.Context().Done() }()
	}
	f.answersWith("GET /debug/pprof/goroutine?debug=2", 400, "debug=1")
}

func TestRecordingEndsWithItsClientOrTheServer(t *testing.T) {
	if !ownProcess(t) {
		return
	}
	serial(t) // or both backends would record at once
	sampled := func() bool { return runtime.SetMutexProfileFraction(-1) > 0 }
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		for name, underWay := range map[string]func() bool{"trace": trace.IsEnabled, "mutex": sampled} {
			c, _ := f.dial()
			fmt.Fprint(c, get("/debug/pprof/"+name+"?seconds=300"))
			waitFor(t, name, underWay)
			status, text, h := f.raw("GET", "/debug/pprof/"+name+"?seconds=300", "")
			if status != 409 || h.Get("X-Go-Pprof") == "" || !strings.Contains(string(text), "another request") {
				t.Errorf("a second %s: %d %s", name, status, text)
			}
			f.answersWith("GET /debug/pprof/threadcreate", 200, "") // which need not wait for it
			testkit.Must(t, c.Close())
			waitFor(t, "the end of "+name, func() bool { return !underWay() && f.callsUnderWay() == 0 })
		}

		c, r := f.dial()
		fmt.Fprint(c, get("/debug/pprof/trace?seconds=300"))
		waitFor(t, "a trace", trace.IsEnabled)
		go func() { _ = f.net.Drain(t.Context()) }()
		if status, body := answer(t, r, "GET"); status != 200 || !strings.Contains(body, " trace\x00") {
			t.Errorf("%d %.100s", status, body)
		}
	})
}

func (f *fixture) callsUnderWay() (n int) {
	f.onLoops(func(l *loop) { n += l.calls })
	return n
}

// Without memory for its answer, another GET would be run again.
func TestLargeTraceEndsEarlyAndIsRecordedOnce(t *testing.T) {
	if !ownProcess(t) {
		return
	}
	f := newFixture(t, "auto", func(o *settings) { o.Memory = 128 << 20 })
	free := f.fillMemory(0)
	c, r := f.dial()
	fmt.Fprint(c, get("/debug/pprof/trace?seconds=300"))
	waitFor(t, "a trace", trace.IsEnabled)
	for i := 0; trace.IsEnabled(); i++ {
		trace.Log(t.Context(), "", "the first recording")
		if i%1000 == 0 {
			runtime.Gosched()
		}
	}
	f.awaitMemoryWaiters(1)
	free()
	most := broker.ResponseMemoryBytes(128<<20) / 4
	status, body := answer(t, r, "GET")
	if status != 200 || len(body) < most || !strings.Contains(body, "the first recording") {
		t.Errorf("%d with %d bytes; the limit is %d", status, len(body), most)
	}
}

func TestRecordingIsLeftOutOfTheTimings(t *testing.T) {
	if !ownProcess(t) {
		return
	}
	f := newFixture(t, "auto")
	waitFor(t, "a request that counts as shorter than its recording", func() bool {
		_, _, h := f.raw("GET", "/debug/pprof/block?seconds=0.05", "")
		var ms float64
		_, server, _ := strings.Cut(h.Get("Server-Timing"), "server;dur=")
		_, err := fmt.Sscanf(server, "%f", &ms)
		testkit.Must(t, err)
		return ms < 50
	})
}
