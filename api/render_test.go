package api

import (
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/invariant"
	"ayder/test/testkit"
)

// storeKilobytes appends messages of about 1 KiB to partition 0 of t, in sections of 100. Each begins with its offset.
func (f *fixture) storeKilobytes(n int) {
	f.t.Helper()
	for at := 0; at < n; at += 100 {
		var lines strings.Builder
		for i := range 100 {
			lines.WriteString(kilobyte(at+i) + "\n")
		}
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=0", lines.String())
	}
}

func kilobyte(offset int) string {
	return fmt.Sprintf(`["%d"%s]`, offset, strings.Repeat(fmt.Sprintf(`,"%07d"`, offset), 100))
}

// checkKilobytes wants a page with so many of those messages.
func checkKilobytes(t *testing.T, text string, first, count int) {
	t.Helper()
	var pg struct{ Messages []struct{ Value string } }
	if err := json.Unmarshal([]byte(text), &pg); err != nil || len(pg.Messages) != count {
		t.Fatalf("%d messages, want %d: %v", len(pg.Messages), count, err)
	}
	for i, m := range pg.Messages {
		if m.Value != kilobyte(first+i) {
			t.Fatalf("instead of message %d: %.100s", first+i, m.Value)
		}
	}
}

// occupyRenderer keeps the only one busy until free is called.
func (f *fixture) occupyRenderer() (free func()) {
	begun, release := make(chan struct{}), make(chan struct{})
	free = sync.OnceFunc(func() { close(release) })
	f.t.Cleanup(free)
	l := f.server.loops[0]
	l.on(func() {
		l.broker.Render(func(broker.Reader) error { close(begun); <-release; return nil }, func(error) {})
	})
	<-begun
	return free
}

func TestLargeWarmReadsWaitForARendererAndNotForTheDisk(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.QueryWorkers = 1 })
	f.create(1)
	f.storeKilobytes(100)
	f.onStream(201, "PUT", chat, strings.Repeat("x", 100<<10), "Content-Type", "text/plain")
	f.call("PUT", "/kv/n/k", strings.Repeat("x", 100<<10))
	_, joined := f.call("POST", "/broker/groups/members/join", `{"topics":["t"],"session_ms":300000}`)
	defer f.occupyReaders()()
	for _, path := range []string{
		"/broker/consume/t/g/0?offset=0", "/broker/consume/t/g?offset=0", chat, "/kv/n/k",
		"/cloudevents/t?partition=0&offset=0", "/feed/t?n=1&cursor0=_first",
		fmt.Sprint("/broker/groups/members/poll?member=", joined["member"]),
	} {
		free := f.occupyRenderer()
		c, r := f.dial()
		fmt.Fprint(c, get(path))
		waitFor(t, "the reservation of "+path, func() bool { return f.broker.ResponseMemory().Stats().Used > 0 })
		f.expect(200, "GET", "/broker/consume/t/g/0?offset=0&limit=10", "") // a small page needs no worker
		if f.broker.ResponseMemory().Stats().Used == 0 {
			t.Errorf("%s was rendered on the loop", path)
		}
		free()
		if status, body := answer(t, r, "GET"); status != 200 || len(body) < 100_000 {
			t.Errorf("%s: %d with %d bytes", path, status, len(body))
		}
		f.awaitMemoryReleased()
	}
}

func TestLargePageIsTheSameWhereverMemoryEnds(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops, o.Shards = 2, 1 })
	f.storeKilobytes(400)
	for _, warm := range []int{0, 1, 3, 4} { // sections
		f.log.Set(func(m *memLog) { m.Cold, m.Warm = true, warm })
		for _, path := range []string{"t/g/0", "t/g/0", "t/g"} { // on either loop
			path = "/broker/consume/" + path + "?offset=0&limit=400"
			c, r := f.dial()
			fmt.Fprint(c, "HEAD"+get(path)[len("GET"):]+get(path))
			head := readHead(t, r, "HEAD")
			_, text := answer(t, r, "GET")
			checkKilobytes(t, text, 0, 400)
			if !strings.Contains(head, fmt.Sprintf("Length: %d\r", len(text))) {
				t.Errorf("%d bytes after %s", len(text), head)
			}
		}
	}
}

func TestBufferIsNotReusedBeforeASlowClientHasIt(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.storeKilobytes(900)
		const path = "/broker/consume/t/g/0?limit=800&offset="
		_, slow := f.askSlowly(get(path + "0"))
		leaves, r := f.askSlowly(get(path + "1"))
		_, _ = slow.Peek(1)
		_, _ = r.Peek(1)
		_ = leaves.Close()
		for first := 2; first < 5; first++ {
			_, text, _ := f.raw("GET", fmt.Sprint(path, first), "")
			checkKilobytes(t, string(text), first, 800)
		}
		_, text := answer(t, slow, "GET")
		checkKilobytes(t, text, 0, 800)
	})
}

func TestFullPagesNeedNoFreshMemory(t *testing.T) {
	if invariant.Enabled {
		t.Skip("this build copies what it reads")
	}
	if !ownProcess(t) {
		return
	}
	f := newFixture(t, "auto")
	f.storeKilobytes(1000)
	for _, path := range []string{"t/g/0", "t/g"} {
		c, r := f.dial()
		least := uint64(mib) // of several, because a pause empties the pool
		for range 8 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			fmt.Fprint(c, get("/broker/consume/"+path+"?offset=0&limit=1000"))
			readHead(t, r, "GET")
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		if least > mib/2 {
			t.Errorf("%s: %d bytes are allocated for each page", path, least)
		}
	}
}

func TestStreamThatIsFarBehindGetsLargeChunks(t *testing.T) {
	testkit.Slow(t)
	f := newFixture(t, "auto", func(o *settings) { o.QueryWorkers = 1 })
	const messages = 3000
	f.storeKilobytes(messages)
	for _, cold := range []bool{false, true} {
		f.log.Set(func(m *memLog) { m.Cold = cold })
		free, s := f.occupyRenderer(), f.follow("/broker/consume/t/g/0?offset=0", wire.EventsType)
		for i := range messages {
			if i == 500 && !cold {
				waitFor(t, "a chunk that waits for the renderer", func() (busy bool) {
					f.onLoops(func(l *loop) {
						for c := range l.conns {
							busy = busy || (c.stream != nil && c.stream.busy)
						}
					})
					return busy
				})
			}
			if i == 500 {
				free()
			}
			if m := s.message(i); m["value"] != kilobyte(i) {
				t.Fatalf("message %d: %.100s", i, m["value"])
			}
		}
		_ = s.conn.Close()
	}
	if n := f.blocked(); n > 15 { // chunks of the usual size would take 60
		t.Errorf("%d reads of the disk", n)
	}
}

// The end of a wait renews the stream, which only its owner may do.
func TestReaderOfADurableStreamWaitsForMemoryAtItsOwner(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops, o.Shards = 2, 1 })
	f.onStream(201, "PUT", chat, strings.Repeat("x", 100<<10), "Content-Type", "text/plain")
	free := f.fillMemory(0)
	_, first := f.askSlowly(get(chat))
	_, second := f.askSlowly(get(chat)) // on the other loop
	f.awaitMemoryWaiters(2)
	other, waiting := f.server.loops[1], 0
	other.on(func() { waiting = len(other.longPolls.waiting) })
	if waiting > 0 {
		t.Errorf("%d wait on the loop of their connection", waiting)
	}
	free()
	answer(t, first, "GET")
	answer(t, second, "GET")
}

// Producers move the floor of a full rocket topic all the time.
func TestFloorMovesBeforeAPageIsRendered(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.QueryWorkers = 1 })
	f.expect(201, "POST", "/broker/topics", `{"name":"t","mode":"rocket","partitions":1,"max_bytes":300000}`)
	f.storeKilobytes(300)
	p := f.broker.Engine().Topic([]byte("t")).Partition(0)
	for path, want := range map[string]string{
		"/broker/consume/t/g/0":                 `"count":100,`,
		"/broker/consume/t/g/0?offset=earliest": `"count":100,`,
		"/broker/consume/t/g/0?offset=FLOOR":    `"offset_gone"`,
		"/feed/t?n=1&cursor0=_first":            `"data":`,
		"/feed/t?n=1&cursor0=CURSOR":            `"earliest_cursor"`,
	} {
		free := f.occupyRenderer()
		c, r := f.dial()
		cursor := string(page.AppendCursor(nil, p.Stream(), p.Floor(), broker.History{}))
		fmt.Fprint(c, get(strings.NewReplacer("FLOOR", fmt.Sprint(p.Floor()), "CURSOR", cursor).Replace(path)))
		waitFor(t, "the reservation of "+path, func() bool { return f.broker.ResponseMemory().Stats().Used > 0 })
		f.storeKilobytes(400)
		free()
		if status, body := answer(t, r, "GET"); !strings.Contains(body, want) {
			t.Errorf("%s: %d %.200s, want %s", path, status, body, want)
		}
		f.awaitMemoryReleased()
	}
}

func TestStreamsThatAreFarBehindShareALargeMessage(t *testing.T) {
	f := newFixture(t, "auto")
	const small = 1500
	f.storeKilobytes(small)
	large := strings.Repeat("x", 300<<10)
	f.put(0, large)
	free := f.occupyReaders() // which make the shared chunks
	defer free()
	var streams []*live
	for range 2 {
		s := f.follow("/broker/consume/t/g/0?offset=0", wire.EventsType)
		for i := range small {
			s.message(i)
		}
		streams = append(streams, s)
	}
	waitFor(t, "a chunk for both", func() bool { return slices.Equal(f.sharedChunks(), []int{2}) })
	free()
	for _, s := range streams {
		if m := s.message(small); m["value"] != large {
			t.Errorf("%.100s", m["value"])
		}
	}
}
