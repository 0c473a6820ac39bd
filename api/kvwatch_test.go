package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"ayder/api/wire"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// kvEvent is one event of a watch.
type kvEvent struct {
	id, name, key string
	cas           float64
	value         string
}

func (e kvEvent) String() string {
	return fmt.Sprintf("%s %s %s=%s@%v", e.id, e.name, e.key, e.value, e.cas)
}

// watch opens a watch; next returns its next event.
func (f *fixture) watch(query, last string) (next func() kvEvent) {
	f.t.Helper()
	var header []string
	if last != "" {
		header = []string{"Last-Event-ID", last}
	}
	s := f.follow("/kv/"+query, "", header...) // a watch sends events whatever is accepted
	if s.sse = s.resp.Header.Get("Content-Type") == wire.EventsType; !s.sse {
		f.t.Fatal(s.resp.Header)
	}
	return s.nextOfWatch
}

func (s *live) nextOfWatch() kvEvent {
	s.t.Helper()
	e, err := s.next()
	if err == io.EOF {
		return kvEvent{name: "end"}
	}
	var data struct {
		Key   string
		CAS   float64
		Value []byte
	}
	testkit.Must(s.t, cmp.Or(err, json.Unmarshal([]byte(e.data), &data)))
	return kvEvent{e.id, e.name, data.Key, data.CAS, string(data.Value)}
}

func wantEvents(t *testing.T, next func() kvEvent, want ...string) {
	t.Helper()
	for _, w := range want {
		if got := next().String(); got != w {
			t.Fatalf("event %q, want %q", got, w)
		}
	}
}

func TestKVWatch(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.kv("PUT", "ns/a", "before", 200)
		next := f.watch("ns?watch=1", "")
		some := f.watch("ns?watch=1&prefix=b/", "")
		f.kv("PUT", "ns/a", "1", 200)
		f.kv("PUT", "ns/b%2F1", "2", 200)
		f.kv("DELETE", "ns/a", "", 200)
		f.kv("PUT", "other/b%2F1", "", 200)
		f.kv("PUT", "ns/b%2F2?ttl_ms=1", "3", 200)
		wantEvents(t, next, "1 put a=1@2", "2 put b/1=2@1", "3 delete a=@3", "4 put b/2=3@1", "5 expire b/2=@2")
		wantEvents(t, some, "2 put b/1=2@1", "4 put b/2=3@1", "5 expire b/2=@2")
		wantEvents(t, f.watch("ns?watch=1", "2"), "3 delete a=@3", "4 put b/2=3@1")
		wantEvents(t, f.watch("ns?watch=1", "-1"), "0 put a=before@1", "1 put a=1@2")
		m := f.kv("GET", "ns", "", 200, "count", 1)
		behind := f.watch("ns?watch=1", m["last_event_id"].(string))
		f.kv("PUT", "ns/c", "4", 200)
		wantEvents(t, behind, "6 put c=4@1")
		wantEvents(t, next, "6 put c=4@1")
		f.refused("GET", "/kv/ns?watch=1&limit=5", "").want(t, "limit", 400, "bad_parameter", "watch")
		f.refused("GET", "/kv/ns?watch=1", "", "Last-Event-ID", "x").
			want(t, "id", 400, "bad_parameter", "Last-Event-ID")
		status, _, h := f.raw("HEAD", "/kv/ns?watch=1", "")
		if status != 200 || h.Get("Content-Type") != wire.EventsType {
			t.Error(status, h)
		}
	})
}

// Watches of buckets that other loops own, from memory and from disk, miss nothing.
func TestKVWatchOverLoops(t *testing.T) {
	readsOn(t)
	f := newFixture(t, "uring", func(o *settings) { o.Loops = 3 })
	for _, cold := range []bool{false, true} {
		for i := range 6 {
			ns := fmt.Sprintf("ns%d%v", i, cold)
			f.kv("PUT", ns+"/k", "0", 200)
			end := f.broker.Engine().KVEnd(engine.KVBucketOf([]byte(ns)))
			next := f.watch(ns+"?watch=1", strconv.FormatUint(end-1, 10))
			f.log.Set(func(m *memLog) { m.Cold = cold })
			for n := range 30 {
				f.kv("PUT", ns+"/k", fmt.Sprint(n), 200)
			}
			for n := range 30 {
				if e := next(); e.value != fmt.Sprint(n) || e.cas != float64(n+2) {
					t.Fatal(ns, n, e)
				}
			}
		}
	}
}

// A watch that would have to show what is no longer stored shows the state and goes on.
func TestKVWatchOfCompactedHistory(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		large := strings.Repeat("v", streamChunkBytes)
		for i := range 10 {
			f.kv("PUT", fmt.Sprint("ns/k", i%5), fmt.Sprint(large, i), 200)
		}
		f.kv("PUT", "ns/gone", "", 200)
		f.kv("DELETE", "ns/gone", "", 200)
		f.kv("PUT", "ns/k4", "small", 200)
		f.forgetSections(1, 4) // each change is a frame of its own here
		next := f.watch("ns?watch=1", "0")
		f.kv("PUT", "ns/k4", "later", 200)
		var got []string
		for {
			e := next()
			e.value = strings.ReplaceAll(e.value, large, "")
			if got = append(got, e.String()); (strings.Contains(e.String(), "later") && e.id != "") || len(got) > 20 {
				break
			}
		}
		want := "[ reset =@0  put k0=5@2  put k1=6@2  put k2=7@2  put k3=8@2  put k4=small@3 12 synced =@0 13 put " +
			"k4=later@4]"
		// the snapshot came later
		also := "[ reset =@0  put k0=5@2  put k1=6@2  put k2=7@2  put k3=8@2  put k4=later@4 13 synced =@0"
		if fmt.Sprint(got) != want && !strings.HasPrefix(fmt.Sprint(got), also) {
			t.Fatalf("%v\nwant %v", got, want)
		}
	})
}

// forgetSections drops the committed frames from number first up to but not including next, as if what they hold were
// given back.
func (f *fixture) forgetSections(first, next int) {
	f.log.Set(func(m *memLog) { m.Frames = append(m.Frames[:first:first], m.Frames[next:]...) })
}

// A frame of another node is news, too.
func TestKVWatchOnAFollower(t *testing.T) {
	f := newClusterFixture(t, "auto")
	next := f.watch("ns?watch=1", "")
	e := engine.New(engine.Config{Shards: 1})
	b := record.NewBatch()
	full := engine.AppendKVKey(nil, []byte("ns"), []byte("k"))
	_, err := e.Shard(0).KV().Put(b, engine.KVBucketOf([]byte("ns")), full, []byte("v"), engine.KVOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f.foreign(bytes.Clone(b.Seal(record.Header{Index: 1, Term: 1, TimeMs: 5}, 1)))
	wantEvents(t, next, "0 put k=v@1")
	if status, m := f.call("GET", "/kv/ns/k", ""); status != 200 || m["role"] != "follower" {
		t.Fatal(status, m)
	}
}

// neighbourOf returns another namespace of the same bucket.
func neighbourOf(ns string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint(ns, i); engine.KVBucketOf([]byte(other)) == engine.KVBucketOf([]byte(ns)) {
			return other
		}
	}
}

func TestAChangeIsReadOnlyForTheWatchesThatWantIt(t *testing.T) {
	f, offsets := newCountingFixture(t)
	ann := f.watch("ns?watch=1&prefix=ann/", "")
	for _, query := range []string{"ns?prefix=bob/", "ns?prefix=ann/x", neighbourOf("ns") + "?prefix="} {
		f.watch(query+"&watch=1", "")
	}
	f.kv("PUT", "ns/nobody", "", 200)
	f.kv("PUT", "ns/ann%2Fk", "v", 200)
	wantEvents(t, ann, "1 put ann/k=v@1")
	f.kv("DELETE", "ns/ann%2Fk", "", 200)
	wantEvents(t, ann, "2 delete ann/k=@2")
	f.awaitScans()
	if got := offsets.Load(); got != 3+2 {
		t.Errorf("%d changes were read: want each once by the loop, and two by their watch", got)
	}
}

func TestReclaimingResetsNoSleepingWatch(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		woken := f.watch("ns?watch=1&prefix=ann", "")
		resumed := f.follow("/kv/ns?watch=1&prefix=bob", wire.EventsType)
		for _, value := range []string{"replaced", "replaced", "new"} {
			f.kv("PUT", "ns/other", value, 200)
		}
		f.awaitScans()
		f.compactAway("replaced")
		f.kv("PUT", "ns/ann", "a", 200)
		wantEvents(t, woken, "3 put ann=a@1")
		f.onLoops(func(l *loop) { l.endStreams(everyStream) })
		f.kv("PUT", "ns/bob", "b", 200)
		wantEvents(t, f.watch("ns?watch=1&prefix=bob", resumed.lastID()), "4 put bob=b@1")
	})
}

func TestASleepingWatchIsResetIfADeletionIsReclaimedUnseen(t *testing.T) {
	f := newFixture(t, "auto")
	f.kv("PUT", "ns/ann-gone", "", 200)
	f.kv("PUT", "ns/ann", "a", 200)
	next := f.watch("ns?watch=1&prefix=ann", "")
	f.log.Set(func(m *memLog) { m.Cold = true })
	free := f.holdNextRead(func() { f.kv("DELETE", "ns/ann-gone", "", 200) })
	f.compactAway("ann-gone")
	free()
	wantEvents(t, next, " reset =@0", " put ann=a@1", "2 synced =@0")
	f.kv("DELETE", "ns/ann", "", 200)
	wantEvents(t, next, "3 delete ann=@2")
}

// stallResets keeps watches from sending the values of their state, as clients that do not read would.
func (f *fixture) stallResets() (free func()) {
	release := make(chan struct{})
	free = sync.OnceFunc(func() { close(release) })
	f.t.Cleanup(free)
	f.log.Set(func(m *memLog) { m.Cold, m.Gate = true, func() { <-release } })
	return free
}

// beginReset starts a watch as the libraries do, and returns once the bucket's loop has fixed the state's moment.
func (f *fixture) beginReset(query string) (next func() kvEvent) {
	next = f.watch(query, "9223372036854775807")
	if e := next(); e.name != "reset" {
		f.t.Fatal(e)
	}
	f.onLoops(func(*loop) {})
	return next
}

func TestStalledResetsKeepNoCopiesOfTheKeys(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const keys, keyBytes = 480, 900
	const watches = 12
	f := newFixture(t, "auto")
	putEvery := func(n int) {
		for i := 0; i < keys; i += n {
			f.kv("PUT", fmt.Sprintf("ns/%03d%s", i, strings.Repeat("k", keyBytes)), "v", 200)
		}
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	putEvery(1)
	f.stallResets()
	grown := 0
	for range watches {
		f.beginReset("ns?watch=1&prefix=000")
		before := heap()
		putEvery(16)
		grown += heap() - before
	}
	if limit := watches * keys * keyBytes / 3; grown > limit { // the test's log takes a sixteenth
		t.Errorf("changes beside %d resets have taken %d bytes, want at most %d", watches, grown, limit)
	}
}

func TestAResetSendsTheStateOfOneMoment(t *testing.T) {
	f := newFixture(t, "auto")
	const keys = 300 // several pages
	for i := range keys {
		f.kv("PUT", fmt.Sprintf("ns/%03d", i), "old", 200)
	}
	free := f.stallResets()
	next := f.beginReset("ns?watch=1")
	f.kv("PUT", "ns/200", "new", 200)
	f.kv("DELETE", "ns/201", "", 200)
	f.kv("PUT", "ns/201a", "added", 200)
	free()
	for i := range keys {
		wantEvents(t, next, fmt.Sprintf(" put %03d=old@1", i))
	}
	wantEvents(t, next, "299 synced =@0", "300 put 200=new@2", "301 delete 201=@2", "302 put 201a=added@1")
}
