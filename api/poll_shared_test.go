package api

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/api/wire"
	"ayder/test/testkit"
)

// streamToGroups returns the streams of so many groups, which have had their first page and wait.
func (f *fixture) streamToGroups(groups int) (all []*pagesReader) {
	f.put(0, "first")
	for i := range groups {
		s := f.openPages(fmt.Sprintf("/broker/groups/g%d/poll?member=%%61&generation=%d&after=start&limit=1000%s",
			i, f.join(fmt.Sprint("g", i), "a", "t").Generation, forLong))
		s.want("first")
		all = append(all, s)
	}
	f.awaitSentPages(groups)
	return all
}

func (f *fixture) awaitSentPages(streams int) {
	f.awaitIdleStreams(streams)
	waitFor(f.t, "the pages to leave the server", func() bool { return f.queuedMost() == 0 })
}

func TestAWriteIsOnePageThatIsEncodedOnceForAllGroups(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 1 })
	f.create(16)
	all := f.streamToGroups(5)
	for _, keys := range [][]string{{"a"}, {"b", "c", "d", "e"}} {
		var lines strings.Builder
		for _, key := range keys {
			fmt.Fprintf(&lines, `{"key":%q,"value":%[1]q}`+"\n", key)
		}
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?envelope=1&route=key", lines.String())
		for _, s := range all {
			testkit.Must(t, s.next())
			if !slices.Equal(slices.Sorted(slices.Values(s.last.values)), keys) {
				t.Fatalf("got %q, want %q", s.last.values, keys)
			}
		}
		f.awaitSentPages(5)
	}
	if got := f.metric("ayder_pages_shared_total")[""]; got != "8" {
		t.Errorf("%s of 10 pages were copies", got)
	}
}

func TestOnlyPollsThatWantTheSameShareAPage(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 1 })
	f.create(1)
	for round, other := range [][2]string{
		{"&limit=1", `"count":1,`}, {"&max_bytes=1", `"count":1,`}, {"&encoding=b64", `"value_b64"`},
	} {
		polls := [][2]string{{"", `"value":"2"`}, other, {"", `"value":"2"`}, other}
		var all []*pagesReader
		for i, poll := range polls {
			group := fmt.Sprintf("g%d-%d", round, i)
			f.join(group, "a", "t")
			path := "/broker/groups/" + group + "/poll?member=a&after="
			all = append(all, f.askForPages(get(path+f.must("GET", path+"start", "").Page+"&wait_ms=30000"+poll[0])))
			f.awaitWaiting(i + 1)
		}
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson", "1\n2\n")
		for i, s := range all {
			if _, body := answer(t, s.r, "GET"); !strings.Contains(body, polls[i][1]) {
				t.Errorf("%q: %s", polls[i], body)
			}
		}
	}
}

// A page costs neither the decoding of its request, nor anything for the partitions without news.
func TestAllocationsOfAStreamedPage(t *testing.T) {
	if !ownProcess(t) {
		return
	}
	const groups, rounds = 40, 20
	const most = 12
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 1 })
	f.create(200)
	all, buf := f.streamToGroups(groups), make([]byte, 4<<10)
	producer, responses := f.dial()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range rounds {
		fmt.Fprint(producer, post("/broker/topics/t/produce?partition=7", "a"))
		answer(t, responses, "POST")
		for _, s := range all {
			if n, err := s.response.Body.Read(buf); err != nil || n <= wire.PageHeadBytes {
				t.Fatal(n, err)
			}
		}
	}
	runtime.ReadMemStats(&after)
	each := float64(after.Mallocs-before.Mallocs) / (groups * rounds)
	t.Logf("%.1f allocations for each page", each)
	if each > most {
		t.Errorf("want at most %d", most)
	}
}
