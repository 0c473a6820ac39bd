package client

// Consumers and workers on slow lines and under rate limits, in virtual time.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// backlog is a server with one partition of messages of 1 KB, and a group of one member.
type backlog struct {
	count, bytesPerSecond int
	first                 int // the size of the first message, if it is larger

	mu        sync.Mutex
	heardAt   time.Time
	committed int
	joins     int
	slowest   time.Duration // of its pages
}

func (b *backlog) serve(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var body struct{ Offsets []struct{ Offset int } }
	_ = json.NewDecoder(r.Body).Decode(&body)
	call, from := path.Base(r.URL.Path), b.committed
	if len(body.Offsets) > 0 {
		from = body.Offsets[0].Offset
	}
	switch {
	case call == "join":
		b.joins++
	case time.Since(b.heardAt) > sessionDefault:
		return respond(409, `{"error":"unknown_member"}`)
	case call == "commit":
		b.committed = from
	}
	b.heardAt = time.Now()
	if call != "poll" {
		return respond(200, `{"generation":1}`)
	}
	limit, _ := strconv.Atoi(r.URL.Query().Get("max_bytes"))
	var page strings.Builder
	for offset := from; offset < b.count && page.Len() < cmp.Or(limit, 1<<20); offset++ {
		size := 1000
		if offset == 0 {
			size = max(size, b.first)
		}
		fmt.Fprintf(&page, `,{"offset":%d,"value_b64":"%s"}`, offset, strings.Repeat("A", size))
	}
	took := time.Duration(page.Len()) * time.Second / time.Duration(cmp.Or(b.bytesPerSecond, 1<<40))
	b.slowest = max(b.slowest, took)
	if page.Len() == 0 {
		took, _ = time.ParseDuration(r.URL.Query().Get("wait_ms") + "ms")
	}
	text := `{"generation":1,"messages":[` + strings.TrimPrefix(page.String(), ",") + `]}`
	line := &trickle{strings.NewReader(text), took, len(text)}
	return &http.Response{StatusCode: 200, Body: io.NopCloser(line)}, nil
}

// trickle spreads a text over some time.
type trickle struct {
	io.Reader
	took  time.Duration
	bytes int
}

func (t *trickle) Read(p []byte) (int, error) {
	n, err := t.Reader.Read(p[:min(len(p), 4096)])
	time.Sleep(t.took * time.Duration(n) / time.Duration(t.bytes))
	return n, err
}

// warnings collects what OnWarning is told.
type warnings struct {
	mu   sync.Mutex
	text string
}

func (w *warnings) options() Options {
	return Options{OnWarning: func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.text += err.Error() + "\n"
	}}
}

func (w *warnings) want(t *testing.T, parts ...string) {
	t.Helper()
	lines := slices.Collect(strings.Lines(w.text))
	if !slices.EqualFunc(lines, parts, strings.Contains) {
		t.Errorf("warnings %q, want %q", lines, parts)
	}
}

func TestAnIdleTimeoutYieldsEmptyBatchesAndKeepsTheMember(t *testing.T) {
	b := &backlog{count: 3}
	simulate(t, "a", Options{}, b.serve, func(t *testing.T, c *Client) {
		g, start := Group{IdleTimeout: time.Second}, time.Now()
		var got []string
		for batch, err := range c.Batches(t.Context(), g, 10, 2*time.Second) {
			if got = append(got, fmt.Sprint(len(batch), time.Since(start).Round(time.Second), err)); len(got) == 3 {
				break
			}
			time.Sleep(5 * time.Second) // The body's time does not count.
		}
		want := []string{"3 2s <nil>", "0 8s <nil>", "0 14s <nil>"}
		if !slices.Equal(got, want) || b.committed != 3 || b.joins != 1 {
			t.Errorf("batches %q, want %q: %+v", got, want, b)
		}
		for _, err := range c.Consume(t.Context(), g) {
			if err == nil || !strings.Contains(err.Error(), "loop over Batches") {
				t.Fatalf("single records with IdleTimeout: %v", err)
			}
		}
	})
}

func TestADeadlineBeforeTheFirstBatchWarns(t *testing.T) {
	var w warnings
	simulate(t, "a", w.options(), (&backlog{count: 3}).serve, func(t *testing.T, c *Client) {
		for _, size := range []int{10, 2} { // The second loop makes progress.
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			for range c.Batches(ctx, Group{}, size, time.Minute) {
			}
			cancel()
			w.want(t, "use IdleTimeout")
		}
	})
}

func TestAConsumerAdvancesAtTheSpeedOfItsLine(t *testing.T) {
	for name, b := range map[string]*backlog{
		"a backlog":               {count: 1500, bytesPerSecond: 64_000},
		"a message of a minute":   {count: 3, bytesPerSecond: 4000, first: 240_000},
		"a line that is no limit": {count: 1500},
	} {
		var polls atomic.Int32
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			if path.Base(r.URL.Path) == "poll" {
				polls.Add(1)
			}
			return b.serve(r)
		}, func(t *testing.T, c *Client) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			next := 0
			for r, err := range c.Consume(ctx, Group{}) {
				if err != nil || int(r.Offset) != next {
					t.Fatalf("%s: offset %d, want %d: %v", name, r.Offset, next, err)
				}
				next++
				if next == b.count {
					cancel()
				}
			}
			if b.committed != b.count || b.joins != 1 || (b.first == 0 && b.slowest > 2*pageTimeMax) {
				t.Errorf("%s: %+v", name, b)
			}
			if b.bytesPerSecond == 0 && polls.Load() > 4 {
				t.Errorf("%s: %d polls", name, polls.Load())
			}
		})
	}
}

func TestABatchIsYieldedWhenItIsFullOrDue(t *testing.T) {
	b := &backlog{count: 230}
	simulate(t, "a", Options{}, b.serve, func(t *testing.T, c *Client) {
		got, last := "", time.Now()
		for batch, err := range c.Batches(t.Context(), Group{}, 100, 20*time.Second) {
			if err != nil {
				t.Fatal(err)
			}
			got += fmt.Sprintf("%d+%d after %v, ", batch[0].Offset, len(batch), time.Since(last).Round(time.Second))
			if len(batch) < 100 {
				break
			}
			clear(batch) // It is the caller's.
			time.Sleep(time.Minute)
			last = time.Now()
		}
		if got != "0+100 after 0s, 100+100 after 0s, 200+30 after 20s, " || b.committed != 200 || b.joins != 1 {
			t.Errorf("%s %+v", got, b)
		}
	})
}

func TestARefusedCommitIsNeverSilent(t *testing.T) {
	for messages, want := range map[string]string{`{}`: "joining again", `{},{"offset":1}`: "the last commit"} {
		var w warnings
		simulate(t, "a", w.options(), func(r *http.Request) (*http.Response, error) {
			if path.Base(r.URL.Path) == "commit" {
				return respond(409, `{"error":"fenced"}`)
			}
			return respond(200, `{"generation":1,"messages":[`+messages+`]}`)
		}, func(t *testing.T, c *Client) {
			n := 0
			for _, err := range c.Consume(t.Context(), Group{CommitEachPage: true}) {
				n++
				if err != nil || n == 2 {
					break
				}
			}
			w.want(t, want)
		})
	}
}

func TestAMemberThatIsCutOffYieldsNothingAfterItsSession(t *testing.T) {
	var cut atomic.Bool
	b := &backlog{count: 30}
	simulate(t, "a", new(warnings).options(), func(r *http.Request) (*http.Response, error) {
		if cut.Load() {
			return nil, io.EOF
		}
		return b.serve(r)
	}, func(t *testing.T, c *Client) {
		var last error
		for _, last = range c.Consume(t.Context(), Group{}) {
			cut.Store(true)
			if last == nil && time.Since(b.heardAt) > sessionDefault {
				t.Fatal("its partition may have another reader")
			}
			time.Sleep(time.Second)
		}
		if !errors.Is(last, io.EOF) {
			t.Error(last)
		}
	})
}

func TestARateLimitOnlySlowsAConsumer(t *testing.T) {
	var w warnings
	var limited atomic.Int32
	b := &backlog{count: 2}
	simulate(t, "a", w.options(), func(r *http.Request) (*http.Response, error) {
		if path.Base(r.URL.Path) == "poll" && limited.Add(1) == 1 {
			return respond(429, `{"error":"rate_limited"}`, "Retry-After", "3600")
		}
		return b.serve(r)
	}, func(t *testing.T, c *Client) {
		for _, err := range c.Consume(t.Context(), Group{}) {
			if err != nil || b.joins != 1 {
				t.Error(b.joins, err)
			}
			break
		}
		w.want(t, "rate_limited")
	})
}

// The job's ack is held up for longer than both its lease and the time for retries.
func TestAWorkerHasOneBudget(t *testing.T) {
	for _, status := range []int{429, 503} {
		var w warnings
		var acks, extends atomic.Int32
		simulate(t, "a", w.options(), oneJob(func(r *http.Request) (*http.Response, error) {
			if path.Base(r.URL.Path) == "extend" {
				extends.Add(1)
			} else if acks.Add(1) <= 2 {
				return respond(status, `{"error":"overloaded"}`, "Retry-After", "22")
			}
			return respond(200, "{}")
		}), func(t *testing.T, c *Client) {
			o := WorkOptions{Idle: time.Second}
			err := c.WorkWith(t.Context(), Queue{Concurrency: 2}, o, func(context.Context, Job) error { return nil })
			if err != nil || acks.Load() != 3 || extends.Load() != 4 {
				t.Errorf("%d: %d acks, %d extends: %v", status, acks.Load(), extends.Load(), err)
			}
			w.want(t, "still waiting")
		})
	}
}

func TestAJobThatRunsAgainIsNeverSilent(t *testing.T) {
	stale := func(r *http.Request) (*http.Response, error) {
		if call := path.Base(r.URL.Path); call == "atomic" || call == "nack" {
			return respond(200, "{}")
		}
		return respond(409, `{"error":"stale_receipt"}`)
	}
	for _, tt := range []struct {
		run  func(*Client, Job) error
		want []string
	}{
		{func(*Client, Job) error { return nil }, []string{"ack was not confirmed"}},
		{func(*Client, Job) error { return errors.New("no luck") }, []string{"nack: no luck"}},
		{func(c *Client, j Job) error {
			_, err := c.Atomic(context.Background(), []Op{AckOp(j)})
			time.Sleep(leaseDefault)
			return err
		}, nil},
	} {
		var w warnings
		simulate(t, "a", w.options(), oneJob(stale), func(t *testing.T, c *Client) {
			q, o := Queue{Topic: "t", Group: "g"}, WorkOptions{Idle: time.Second}
			err := c.WorkWith(t.Context(), q, o, func(ctx context.Context, j Job) error {
				return cmp.Or(tt.run(c, j), ctx.Err())
			})
			if err != nil {
				t.Error(err)
			}
			w.want(t, tt.want...)
		})
	}
}

func TestAFlushThatGivesUpIsUncertain(t *testing.T) {
	slow := func(r *http.Request) (*http.Response, error) { return after(time.Second, r) }
	simulate(t, "a", Options{}, slow, func(t *testing.T, c *Client) {
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := cmp.Or(p.Send(ctx, Message{}), p.Flush(ctx))
		if !errors.Is(err, ErrUncertain) || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if err := p.Flush(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestRecordsAndJobsPrintAsText(t *testing.T) {
	m := Message{Key: []byte("k"), Value: []byte("é\xff"), Headers: map[string]string{"h": "1"}}
	r := Record{Topic: "t", Position: Position{1, 7}, Message: m}
	got := fmt.Sprint(r, "; ", Job{Record: Record{Topic: "t", Message: Message{Null: true}}, Attempt: 2})
	if want := `t/1@7 key="k" headers=["h":"1"] value="é\xff"; t/0@0 value=null attempt=2`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// The topic was not there at the join, so the server has stored no start.
func TestAGroupWithAStartHasAnOffsetBeforeItsFirstMessage(t *testing.T) {
	var commits []partitionOffset
	simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
		if path.Base(r.URL.Path) == "commit" {
			var body struct{ Offsets []partitionOffset }
			_ = json.NewDecoder(r.Body).Decode(&body)
			commits = append(commits, body.Offsets...)
		}
		return respond(200, `{"messages":[{"topic":"t"},{"topic":"t","offset":1},{"topic":"u","offset":7}]}`)
	}, func(t *testing.T, c *Client) {
		for _, err := range c.Consume(t.Context(), Group{Topics: []string{"t", "u"}, Start: AtEnd()}) {
			if want := []partitionOffset{{"t", 0, 0, ""}, {"u", 0, 7, ""}}; err != nil || !slices.Equal(commits, want) {
				t.Errorf("commits %v, want %v: %v", commits, want, err)
			}
			break
		}
	})
}

// In a new generation a topic may be another of the same name, unless the member could read on in it.
func TestAGroupWithAStartHasAnOffsetInATopicMadeAnew(t *testing.T) {
	var commits []partitionOffset
	pages := []string{
		`{"generation":1,"messages":[{"topic":"t","offset":7}]}`,
		`{"generation":2,"messages":[{"topic":"t","offset":8}]}`,
		`{"generation":3,"messages":[{"topic":"t"}]}`,
	}
	simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
		switch path.Base(r.URL.Path) {
		case "commit":
			var body struct{ Offsets []partitionOffset }
			_ = json.NewDecoder(r.Body).Decode(&body)
			commits = append(commits, body.Offsets...)
		case "poll":
			page := pages[0]
			pages = pages[1:]
			return respond(200, page)
		}
		return respond(200, "{}")
	}, func(t *testing.T, c *Client) {
		consumer := c.NewConsumer(Group{Topics: []string{"t"}, Start: AtEnd(), ManualCommit: true})
		for r, err := range consumer.Records(t.Context()) {
			if err != nil || r.Offset == 0 || (r.Offset == 8 && consumer.Commit(t.Context()) != nil) {
				break
			}
		}
		if want := []partitionOffset{{"t", 0, 7, ""}, {"t", 0, 9, ""}, {"t", 0, 0, ""}}; !slices.Equal(commits, want) {
			t.Errorf("commits %v, want %v", commits, want)
		}
	})
}

// The partition ends in deleted messages. So does that of another member, which waits for this one in the same way.
func TestARunToTheEndCommitsPastDeletedMessages(t *testing.T) {
	for _, manual := range []bool{false, true} {
		var committed atomic.Uint64
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			var body struct{ Offsets []partitionOffset }
			_ = json.NewDecoder(r.Body).Decode(&body)
			const end = `"topic":"t","next_offset":3`
			at := committed.Load()
			switch path.Base(r.URL.Path) {
			case "commit":
				committed.Store(body.Offsets[0].Offset)
			case "g":
				if manual {
					row := fmt.Sprintf(`%s,"lag":%d`, end, 3-at)
					return respond(200, `{"partitions":[{`+row+`},{"partition":1,`+row+`}]}`)
				}
			case "poll":
				if at == 0 {
					return respond(200, `{"messages":[{"topic":"t"}],"partitions":[{`+end+`}]}`)
				}
				time.Sleep(othersEvery)
				return respond(200, `{"partitions":[{`+end+`}]}`)
			}
			return respond(200, `{}`)
		}, func(t *testing.T, c *Client) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			consumer := c.NewConsumer(Group{Name: "g", Topics: []string{"t"}, UntilEnd: true, ManualCommit: manual})
			for _, err := range consumer.Batches(ctx, 10, time.Second) {
				if err := cmp.Or(err, consumer.Commit(ctx)); err != nil {
					t.Fatal(err)
				}
			}
			if committed.Load() != 3 || ctx.Err() != nil {
				t.Errorf("manual %v: it has committed %d: %v", manual, committed.Load(), ctx.Err())
			}
		})
	}
}
