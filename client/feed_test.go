package client

// Streams and the pace, in virtual time.

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/internal/binarypage"
)

const tick = 20 * time.Millisecond

// ticking is a server whose partition gets a message with every tick that a read waits.
type ticking struct {
	buffers bool                             // a proxy holds each response until its end
	old     bool                             // it knows no streams
	spoil   func(context.Context, io.Writer) // follows the second page of the first stream, and ends that

	streams []string // stream_ms of each request
	offsets []int
	hosts   []string
}

func pageAt(offset int) []byte {
	page := binaryPage(1, "", fmt.Sprintf(`{"next_offset":%d}`, offset+1))
	binary.LittleEndian.PutUint64(page[8+len("kv"):], uint64(offset))
	return page
}

func (s *ticking) serve(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	offset, _ := strconv.Atoi(query.Get("offset"))
	lasts, _ := time.ParseDuration(query.Get("stream_ms") + "ms")
	s.streams = append(s.streams, fmt.Sprint(lasts.Milliseconds()))
	s.offsets, s.hosts = append(s.offsets, offset), append(s.hosts, r.URL.Host)
	if lasts > 0 && s.old {
		return respond(400, `{"error":"unknown_parameter"}`)
	}
	if !sleep(r.Context(), tick) {
		return nil, r.Context().Err()
	}
	if lasts == 0 {
		return respond(200, string(pageAt(offset)), "Content-Type", binarypage.Type)
	}
	spoil := s.spoil
	s.spoil = nil
	write := func(w io.Writer) {
		for sent := time.Duration(0); sent <= lasts; sent += tick {
			page, le := pageAt(offset+int(sent/tick)), binary.LittleEndian
			head := le.AppendUint32(le.AppendUint32(nil, uint32(len(page))), uint32(sent.Milliseconds()))
			_, _ = w.Write(append(head, page...))
			if spoil != nil && sent == tick {
				spoil(r.Context(), w)
				return
			}
			if !sleep(r.Context(), tick) {
				return
			}
		}
	}
	resp, _ := respond(200, "", "Content-Type", binarypage.Type+"s")
	if s.buffers {
		var whole bytes.Buffer
		write(&whole)
		resp.Body = io.NopCloser(&whole)
		return resp, nil
	}
	body, w := io.Pipe()
	resp.Body = body
	go func() {
		write(w)
		_ = w.CloseWithError(r.Context().Err())
	}()
	return resp, nil
}

// read also checks that each message comes once. Its first record takes some time.
func (s *ticking) read(t *testing.T, c *Client, count int, first time.Duration) {
	next := 0
	for r, err := range c.Read(t.Context(), "t", Position{}) {
		if err != nil || int(r.Offset) != next {
			t.Fatalf("offset %d, want %d: %v", r.Offset, next, err)
		}
		if next == 1 {
			time.Sleep(first)
		}
		next++
		if next == count {
			break
		}
	}
}

func (s *ticking) wantStreams(t *testing.T, want string) {
	t.Helper()
	if got := strings.Join(slices.Compact(s.streams), " "); got != want {
		t.Errorf("streams of %s ms, want %s", got, want)
	}
}

func TestStreamsGrowWhileTheyArriveInTime(t *testing.T) {
	s := new(ticking)
	simulate(t, "a", Options{}, s.serve, func(t *testing.T, c *Client) { s.read(t, c, 500, 0) })
	s.wantStreams(t, "0 100 400 1600 3000")
}

func TestASlowProgramIsOneResponseAheadAndPassesForNoProxy(t *testing.T) {
	s := new(ticking)
	simulate(t, "a", Options{}, s.serve, func(t *testing.T, c *Client) { s.read(t, c, 3, time.Minute) })
	s.wantStreams(t, "0 100 400")
	if len(s.offsets) != 3 {
		t.Errorf("requests for %v", s.offsets)
	}
}

func TestAFeedPollsForAWhileWhereStreamsDoNotWork(t *testing.T) {
	s := &ticking{buffers: true}
	simulate(t, "a", Options{}, s.serve, func(t *testing.T, c *Client) { s.read(t, c, 100, bufferedFor) })
	s.wantStreams(t, "0 100 0 100 0")
}

func TestABrokenStreamGoesOnAfterItsLastWholePage(t *testing.T) {
	s := &ticking{spoil: func(_ context.Context, w io.Writer) { _, _ = w.Write([]byte("\x40\x00\x00\x00half a page")) }}
	simulate(t, "a", Options{}, s.serve, func(t *testing.T, c *Client) { s.read(t, c, 4, 0) })
	if !slices.Equal(s.offsets, []int{0, 1, 3}) {
		t.Errorf("requests for %v", s.offsets)
	}
}

func TestASilentStreamIsLeftForTheNewLeader(t *testing.T) {
	cut := make(chan struct{})
	s := new(ticking)
	simulate(t, "a,b", Options{}, func(r *http.Request) (*http.Response, error) {
		if !isProbe(r) {
			return s.serve(r)
		}
		select {
		case <-cut:
			if r.URL.Host == "a" {
				return after(time.Hour, r)
			}
		default:
		}
		return respond(200, "{}")
	}, func(t *testing.T, c *Client) {
		s.spoil = func(ctx context.Context, _ io.Writer) {
			close(cut)
			<-ctx.Done()
		}
		began := time.Now()
		s.read(t, c, 4, 0)
		if took := time.Since(began); took > pollWait+time.Second || !slices.Equal(s.hosts, []string{"a", "a", "b"}) {
			t.Errorf("it has taken %v, with requests to %v", took, s.hosts)
		}
	})
}

func TestThePaceFollowsTheProgram(t *testing.T) {
	for _, tt := range []struct {
		least, messages int
		took            time.Duration
		want            int64
	}{
		{1, 1000, time.Millisecond, pageGrowth * pageMessages},
		{10_000, 10_000, time.Millisecond, binaryPageMessages},
		{1, 40, 2 * time.Second, 10},
		{1, 1, time.Minute, 1},
		{500, 500, time.Minute, 500},
		{1, 10, time.Millisecond, pageMessages}, // too little to go by
	} {
		p := newPace(sessionDefault, tt.least, binaryPageMessages)
		p.note(tt.messages, tt.took)
		if got := p.limit.Load(); got != tt.want {
			t.Errorf("%+v: the limit is %d", tt, got)
		}
	}
}

// twoBacklogs is a server with two endless partitions. Like the real one, it shares each page between them, and begins
// it with another each time.
type twoBacklogs struct {
	mu              sync.Mutex
	polls, sent     int
	committed, read [2]int
}

func (b *twoBacklogs) serve(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var body struct{ Offsets []partitionOffset }
	_ = json.NewDecoder(r.Body).Decode(&body)
	call, offsets := path.Base(r.URL.Path), &b.committed
	if r.URL.Query().Get("after") == "start" {
		b.read, offsets = b.committed, &b.read
	}
	for _, o := range body.Offsets {
		offsets[o.Partition] = int(o.Offset)
	}
	if call != "poll" {
		return respond(200, `{"generation":1}`)
	}
	limit, _ := strconv.Atoi(r.URL.Query().Get("limit"))
	var messages []string
	for i := range limit {
		p := (b.polls + 2*i/limit) % 2
		messages = append(messages, fmt.Sprintf(`{"partition":%d,"offset":%d}`, p, b.read[p]))
		b.read[p]++
	}
	b.polls++
	b.sent += limit
	return respond(200, `{"generation":1,"page":"A","truncated":true,"messages":[`+strings.Join(messages, ",")+`]}`)
}

// consume has a member handle so many records, and pause after some of them. It counts those of each partition.
func (b *twoBacklogs) consume(t *testing.T, g Group, count, every int, pause time.Duration) (got [2]int) {
	simulate(t, "a", Options{}, b.serve, func(t *testing.T, c *Client) {
		for r, err := range c.Consume(t.Context(), g) {
			if err != nil || int(r.Offset) != got[r.Partition] {
				t.Fatalf("%v after %v: %v", r, got, err)
			}
			got[r.Partition]++
			if handled := got[0] + got[1]; handled == count {
				break
			} else if handled%every == 0 {
				time.Sleep(pause)
			}
		}
	})
	return got
}

func TestASlowMemberStarvesNoPartition(t *testing.T) {
	for _, g := range []Group{{}, {CommitEachPage: true}} {
		if got := new(twoBacklogs).consume(t, g, 200, 1, 70*time.Millisecond); min(got[0], got[1]) < 50 {
			t.Errorf("CommitEachPage %v: records of each partition: %v", g.CommitEachPage, got)
		}
	}
}

// Each pause makes the pages stale that the member has.
func TestAMemberThatPausesNowAndThenReadsLittleTwice(t *testing.T) {
	const count = 2000
	b := new(twoBacklogs)
	b.consume(t, Group{ManualCommit: true}, count, 100, 3*time.Second)
	if b.sent > 5*count {
		t.Errorf("%d messages were sent for %d records", b.sent, count)
	}
}

func TestAStalePageIsReadAgain(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 9, `,"page":"A"`), scriptedPage(9, 10, `,"page":"B"`)}}
	s.run(t, Options{}, s.consuming(Group{ManualCommit: true}, 1500, 1500),
		"0 poll 1 start", "0 poll 1 A", "3000 poll 1 start @2")
}

func TestPagesThatHaveArrivedShareABatch(t *testing.T) {
	s := new(script)
	s.run(t, Options{}, func(ctx context.Context, c *Client) {
		m := newMember(c, Group{ManualCommit: true}, yielding{size: 10, yieldBatch: func(batch []Record) bool {
			s.note("batch of %d", len(batch))
			return false
		}})
		m.feed.stop = func() {}
		for offset := range uint64(3) {
			messages := []envelope{{Position: Position{Offset: offset}}}
			m.feed.pages = append(m.feed.pages, &page{Generation: 1, Messages: messages})
		}
		_ = m.run(ctx)
	}, "0 batch of 3")
}
