package plain

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"sync"
	"time"

	"ayder/api/wire"
	"ayder/broker"
)

// ProfileSecondsMax is the longest that a profile records.
const ProfileSecondsMax = 300

const (
	traceBytesMax = 64 << 20 // see traceBytes

	// stacksMax is the most goroutines that are dumped one by one. That stops the process, and takes a kilobyte or two
	// for each.
	stacksMax = 4096

	blockSampleNs    = 10_000 // one blocking event is sampled for so much time spent blocked
	mutexSampleEvery = 10     // contentions

	plainText = "text/plain; charset=utf-8"
)

// profile is one kind of Go's profiles. Package net/http/pprof serves the same, but it needs net/http's server, and
// registers itself with the default mux of every program that imports a server.
type profile struct {
	name, about string
	seconds     float64 // that it records unless it is asked otherwise

	// start begins a recording, and stop ends it; nil: it is always recorded. The runtime has one of each kind.
	start    func(io.Writer) error
	stop     func()
	underWay sync.Mutex
}

var profiles = []*profile{
	{
		name: "profile", about: "where the CPU time goes, for 30 seconds or ?seconds=",
		seconds: 30, start: pprof.StartCPUProfile, stop: pprof.StopCPUProfile,
	},
	{
		name: "trace", about: "every event of the runtime, for 1 second or ?seconds=",
		seconds: 1, start: trace.Start, stop: trace.Stop,
	},
	{name: "heap", about: "the memory in use; ?gc=1 collects garbage first"},
	{name: "allocs", about: "all memory allocated since the start"},
	{name: "goroutine", about: "the stacks of all goroutines; ?debug=2 lists each"},
	{
		name: "block", about: "waits for channels and locks; sampled only during ?seconds=, and added up",
		start: func(io.Writer) error {
			runtime.SetBlockProfileRate(blockSampleNs)
			return nil
		},
		stop: func() { runtime.SetBlockProfileRate(0) },
	},
	{
		name: "mutex", about: "who holds contended locks; sampled only during ?seconds=, and added up",
		start: func(io.Writer) error {
			runtime.SetMutexProfileFraction(mutexSampleEvery)
			return nil
		},
		stop: func() { runtime.SetMutexProfileFraction(0) },
	},
	{name: "threadcreate", about: "what has started threads"},
}

// ListProfiles is the page of links that people expect at /debug/pprof/.
func ListProfiles(r *Request) (any, error) {
	dir := "pprof/"
	if r.TrailingSlash {
		dir = ""
	}
	page := []byte("<!doctype html>\n<html lang=en>\n<title>Profiles</title>\n<h1>Profiles</h1>\n<ul>\n")
	for _, p := range profiles {
		link := dir + p.name
		if pprof.Lookup(p.name) != nil {
			link += "?debug=1"
		}
		page = fmt.Appendf(page, "<li><a href=%q>%s</a>: %s\n", link, p.name, p.about)
	}
	page = fmt.Appendf(page, "</ul>\n<p>A recording lasts at most %d seconds, and a trace ends early at %d KiB.\n",
		ProfileSecondsMax, traceBytes(r)>>10)
	return Response{Status: 200, ContentType: "text/html; charset=utf-8", Body: page}, nil
}

// Profile answers with a profile of this process, for go tool pprof or go tool trace. Profiles name their functions
// themselves, so the tools need neither the binary nor a call for symbols.
func Profile(r *Request) (any, error) {
	for _, p := range profiles {
		if p.name == r.Path["profile"] {
			return p.serve(r)
		}
	}
	return nil, wire.ErrNotFound.With("there is no such profile; /debug/pprof/ lists them")
}

func (p *profile) serve(r *Request) (Response, error) {
	seconds, debug := p.seconds, r.number("debug", 0)
	if asked, err := strconv.ParseFloat(r.Query["seconds"], 64); err == nil {
		seconds = asked
	}
	out := &recording{most: traceBytes(r), full: make(chan struct{})}
	switch n := runtime.NumGoroutine(); {
	case p.name == "goroutine" && debug == 2 && n > stacksMax:
		return refuseProfile(400, "%d goroutines are too many to list one by one: use debug=1", n), nil
	case seconds == 0:
	case p.start == nil:
		return refuseProfile(400, "%s takes no seconds: fetch it twice, and compare with -diff_base", p.name), nil
	case !p.record(r, out, time.Duration(seconds*float64(time.Second))):
		return refuseProfile(409, "another request is recording /debug/pprof/%s: try again when it ends", p.name), nil
	}
	if r.flag("gc") {
		runtime.GC()
	}
	if kept := pprof.Lookup(p.name); kept != nil {
		if err := kept.WriteTo(&out.buffer, debug); err != nil || debug > 0 {
			return Response{Status: 200, ContentType: plainText, Body: out.buffer.Bytes()}, err
		}
	}
	return Response{
		Status: 200, ContentType: "application/octet-stream", Body: out.buffer.Bytes(),
		Header: `Content-Disposition: attachment; filename="` + p.name + "\"\r\n",
	}, nil
}

// record records for d, but only until out is full or the call is cancelled. It returns false if p is in use.
func (p *profile) record(r *Request, out *recording, d time.Duration) (recorded bool) {
	if !p.underWay.TryLock() {
		return false
	}
	r.YieldTurn(func() {
		defer p.underWay.Unlock()
		if recorded = p.start(out) == nil; !recorded { // the program around the server may be using it
			return
		}
		select {
		case <-time.After(d):
		case <-out.full:
		case <-r.Cancelled():
		}
		p.stop()
	})
	return recorded
}

// refuseProfile is an error in the only form whose message go tool pprof shows.
func refuseProfile(status int, format string, args ...any) Response {
	body := fmt.Appendf(nil, format+"\n", args...)
	return Response{Status: status, ContentType: plainText, Header: "X-Go-Pprof: 1\r\n", Body: body}
}

// traceBytes is the size at which a trace ends. Its buffer may be twice as large, which is still within one token's
// half of the memory for responses.
func traceBytes(r *Request) int {
	return min(traceBytesMax, broker.ResponseMemoryBytes(r.Server.Broker.Options().Memory)/4)
}

// recording collects what the runtime writes. It takes the rest when it is full, because a trace without its end cannot
// be read.
type recording struct {
	buffer bytes.Buffer
	most   int
	full   chan struct{} // closed once it has most bytes
}

func (w *recording) Write(p []byte) (int, error) {
	if n := w.buffer.Len(); n < w.most && n+len(p) >= w.most {
		close(w.full)
	}
	return w.buffer.Write(p)
}
