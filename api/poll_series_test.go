package api

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"ayder/internal/binarypage"
)

// seriesReader is member a of group g, which polls in a series.
type seriesReader struct {
	f          *fixture
	generation uint64
	page       string
}

func (f *fixture) beginSeries() (*seriesReader, assignmentAnswer) {
	f.t.Helper()
	r := &seriesReader{f: f, generation: f.join("g", "a", "t").Generation, page: seriesStart}
	return r, r.next("")
}

func (r *seriesReader) path() string {
	return fmt.Sprintf("/broker/groups/g/poll?member=a&generation=%d&after=%s", r.generation, r.page)
}

func (r *seriesReader) next(more string) assignmentAnswer {
	r.f.t.Helper()
	a := r.f.must("GET", r.path()+more, "")
	r.page = a.Page
	return a
}

// want polls, and compares the messages and how many partitions are listed.
func (r *seriesReader) want(more, messages string, partitions int) assignmentAnswer {
	r.f.t.Helper()
	a := r.next(more)
	if a.read() != messages || len(a.Partitions) != partitions || a.Assigned != nil || a.Page == "" {
		r.f.t.Fatalf("got %+v, want %q in %d partitions", a, messages, partitions)
	}
	return a
}

func (r *seriesReader) wantEnded() {
	r.f.t.Helper()
	r.f.refuses(409, "page_unknown", "GET", r.path(), "")
}

func (f *fixture) eachSeries(do func(*pollSeries)) {
	f.onLoops(func(l *loop) {
		for _, s := range l.series.byMember {
			do(s)
		}
	})
}

// The Go library decodes exactly this form quickly (client/page_series.go), and any other slowly.
func TestABinaryPageOfASeriesEndsAsTheGoLibraryExpects(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	r, _ := f.beginSeries()
	f.put(0, "a")
	_, page, _ := f.raw("GET", r.path(), "", "Accept", binarypage.Accept)
	_, end, err := binarypage.Split(page)
	const want = `^{"count":1,"partitions":\[{"topic":"t","partition":0,"count":1,"next_offset":1,` +
		`"committed_offset":null,"history":"[^"]+"}],"truncated":false,"page":"\w+",` +
		`"heartbeat_ms":\d+,"generation":\d+}$`
	if err != nil || !regexp.MustCompile(want).Match(end) {
		t.Errorf("%q, %v", end, err)
	}
}

func TestSeriesGoesOnAfterItsLastPage(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		f.put(0, "a")
		r, first := f.beginSeries()
		if first.read() != "t/0@0" || len(first.Partitions) != 4 || len(first.Assigned) != 4 {
			t.Fatalf("%+v", first)
		}
		r.want("", "", 0)
		f.put(1, "a", "b")
		f.put(2, "a")
		lost := *r
		lost.want("", "t/1@0 t/1@1 t/2@0", 2)
		r.want("", "t/1@0 t/1@1 t/2@0", 2)
		lost.wantEnded()

		f.put(2, "b")
		f.put(3, "a")
		one := r.next("&limit=1")
		other := r.next("&limit=1")
		got := one.read() + " " + other.read()
		if (got != "t/2@1 t/3@0" && got != "t/3@0 t/2@1") || len(one.Partitions) != 1 || !one.Truncated ||
			other.Truncated {
			t.Fatalf("%+v, then %+v", one, other)
		}

		f.put(0, "b", "c", "d")
		f.must("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":3}`)
		r.want("", "t/0@3", 1)

		f.put(1, "c", "d")
		f.must("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":3}`)
		if resets := r.want("", "t/1@3", 1).Resets; fmt.Sprint(resets) != "[{deleted 2 3}]" {
			t.Errorf("resets: %v", resets)
		}
		r.want("", "", 0)
		f.refuses(400, "bad_parameter", "POST", r.path(), `{"offsets":[{"topic":"t","partition":0,"offset":1}]}`)

		r.page = seriesStart
		r.page = f.must("POST", r.path()+"&limit=1", `{"offsets":[{"topic":"t","partition":0,"offset":4},`+
			`{"topic":"t","partition":1,"offset":4},{"topic":"t","partition":3,"offset":1}]}`).Page
		r.want("", "t/2@1", 1)
	})
}

func TestSeriesWaits(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		r, _ := f.beginSeries()
		for partition := range 4 {
			woken := make(chan assignmentAnswer, 1)
			go func() { woken <- r.next("&wait_ms=30000") }()
			f.awaitWaiting(1)
			f.put(partition, "a")
			if got := (<-woken).read(); got != fmt.Sprintf("t/%d@0", partition) {
				t.Fatalf("partition %d: %q", partition, got)
			}
		}
		f.put(1, "b")
		f.must("POST", "/broker/commit", `{"topic":"t","group":"g","partition":1,"offset":2}`)
		ended := make(chan string, 1)
		go func() {
			_, a := f.ask("GET", r.path()+"&wait_ms=30000", "")
			ended <- a.Error
		}()
		f.awaitWaiting(1) // The message that the group has passed is no reason to answer.
		f.join("g", "b", "t")
		if got := <-ended; got != "page_unknown" {
			t.Fatalf("after a join: %q", got)
		}
		f.eachSeries(func(s *pollSeries) { s.check(now()) })
		f.awaitNoSubscriptions()
	})
}

// A poll that its member has given up may arrive after the one that repeats it.
func TestSeriesWakesAPollThatAnotherHasOvertaken(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		r, _ := f.beginSeries()
		request := get(r.path() + "&wait_ms=30000")
		wanted, response := f.dial()
		fmt.Fprint(wanted, request)
		f.awaitWaiting(1)
		f.onLoops(func(l *loop) {
			for lp := range l.longPolls.waiting {
				l.broker.StopTimer(&lp.timer) // so that only a message can end the wait
			}
		})
		late, _ := f.dial()
		fmt.Fprint(late, request)
		f.awaitWaiting(2)
		_ = late.Close()
		f.awaitWaiting(1)
		f.put(1, "a")
		if status, body := answer(t, response, "GET"); status != 200 || !strings.Contains(body, `"count":1,`) {
			t.Error(status, body)
		}
	})
}

func TestSeriesEnds(t *testing.T) {
	f := newClusterFixture(t, readsOn(t))
	f.lead()
	f.createTopic("t", 2)
	r, _ := f.beginSeries()
	f.eachSeries(func(s *pollSeries) { s.check(now() + s.idleMax + 1) })
	r.wantEnded()

	r, _ = f.beginSeries()
	f.depose("")
	f.broker.EndTerm()
	f.lead()
	r.wantEnded()
	f.awaitNoSubscriptions()

	f.onLoops(func(l *loop) {
		for _, other := range []string{"ann", "bob", "cat"} {
			l.server.plain.SeriesMemory.Admit(other, seriesBytesMax/2)
		}
	})
	if _, a := f.beginSeries(); a.Page != "" || len(a.Partitions) != 2 {
		t.Errorf("without memory: %+v", a)
	}
	got := f.metric("ayder_poll_series")[""] + " " + f.metric("ayder_poll_series_refused_total")[""]
	if got != "0 1" {
		t.Errorf("series and refusals: %s", got)
	}
}

func TestSeriesCostsWhatItReturns(t *testing.T) {
	cost := func(partitions int) (size, looked int) {
		f := newFixture(t, readsOn(t))
		f.create(partitions)
		r, _ := f.beginSeries()
		f.put(5, "a")
		r.want("&wait_ms=30000", "t/5@0", 1)
		f.put(6, "a")
		_, text, _ := f.raw("GET", r.path()+"&wait_ms=30000", "")
		if !strings.Contains(string(text), `"count":1,`) {
			t.Fatalf("%s", text)
		}
		f.eachSeries(func(s *pollSeries) { looked += len(s.latest.list) })
		return len(text), looked
	}
	few, _ := cost(8)
	if many, looked := cost(1024); many > few+few/10 || looked != 1 {
		t.Errorf("one message takes %d bytes of 8 partitions; of 1024 it takes %d, and a look at %d", few, many, looked)
	}
}
