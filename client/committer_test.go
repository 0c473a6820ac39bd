package client

// When a member commits and polls, in virtual time.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// script is a server that gives the listed responses to polls, and then lets them wait. It notes polls and commits.
type script struct {
	polls  []string                                      // a response, the code of a refusal, or "down"
	commit func(r *http.Request) (*http.Response, error) // by default it succeeds after its linger
	group  string                                        // its description

	heartbeat string // the response, if the generation has changed

	mu    sync.Mutex
	began time.Time
	calls []string
}

// scriptedPage has the offsets from first up to next in partition 0 of t, and more members.
func scriptedPage(first, next int, more string) string {
	var messages []string
	for offset := first; offset < next; offset++ {
		messages = append(messages, fmt.Sprintf(`{"topic":"t","offset":%d}`, offset))
	}
	return fmt.Sprintf(`{"generation":1,"messages":[%s],"partitions":[{"topic":"t","next_offset":%d}]%s}`,
		strings.Join(messages, ","), next, more)
}

func (s *script) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	call := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")
	s.calls = append(s.calls, fmt.Sprint(time.Since(s.began).Milliseconds(), " ", call))
}

func (s *script) serve(r *http.Request) (*http.Response, error) {
	var body struct{ Offsets []partitionOffset }
	_ = json.NewDecoder(r.Body).Decode(&body)
	offsets, query := "", r.URL.Query()
	for _, o := range body.Offsets {
		offsets += fmt.Sprint(" @", o.Offset)
	}
	switch path.Base(r.URL.Path) {
	case "join":
		s.note("join")
	case "heartbeat":
		return respond(200, cmp.Or(s.heartbeat, `{"generation":1}`))
	case "groups":
		s.note("describe")
		return respond(200, s.group)
	case "commit":
		s.note("commit %s %s", offsets, r.URL.RawQuery)
		if s.commit != nil {
			return s.commit(r)
		}
		linger, _ := time.ParseDuration(query.Get("linger_ms") + "ms")
		return after(linger*9/10, r)
	case "poll":
		s.note("poll %s %s %s", query.Get("generation"), query.Get("after"), offsets)
		if len(s.polls) == 0 {
			return after(time.Hour, r)
		}
		response := s.polls[0]
		s.polls = s.polls[1:]
		if response == "down" {
			return respond(503, `{"error":"overloaded"}`)
		}
		if !strings.HasPrefix(response, "{") {
			return respond(409, `{"error":"`+response+`"}`)
		}
		return respond(200, response)
	}
	return respond(200, `{"generation":1}`)
}

// run gives a loop five seconds, and compares the calls, each with its time in milliseconds.
func (s *script) run(t *testing.T, o Options, loop func(context.Context, *Client), want ...string) {
	t.Helper()
	simulate(t, "a", o, s.serve, func(t *testing.T, c *Client) {
		s.began = time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		loop(ctx, c)
	})
	if want = append([]string{"0 join"}, want...); !slices.Equal(s.calls, want) {
		t.Errorf("calls:\n%s\nwant:\n%s", strings.Join(s.calls, "\n"), strings.Join(want, "\n"))
	}
}

// consuming is a loop whose body takes the given milliseconds for each offset.
func (s *script) consuming(g Group, takes ...time.Duration) func(context.Context, *Client) {
	return func(ctx context.Context, c *Client) {
		for r, err := range c.Consume(ctx, g) {
			if err != nil {
				s.note("error %v", err)
			} else if int(r.Offset) < len(takes) {
				time.Sleep(takes[r.Offset] * time.Millisecond)
			}
		}
	}
}

func TestHandledRecordsAreCommittedInTheBackground(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 4, `,"page":"A"`)}}
	s.run(t, Options{}, s.consuming(Group{}, 10, 10, 130, 1000),
		"0 poll 1 start",
		"0 poll 1 A",
		"110 commit @2 linger_ms=100",
		"250 commit @3 linger_ms=100",  // while the body is busy
		"1250 commit @4 linger_ms=100") // while the poll waits, and none follows
}

func TestTheLastCommitOvertakesOneThatLingers(t *testing.T) {
	var w warnings
	s := &script{polls: []string{scriptedPage(0, 3, "")}}
	s.run(t, w.options(), func(ctx context.Context, c *Client) {
		for r := range c.Consume(ctx, Group{}) {
			time.Sleep(40 * time.Millisecond)
			if r.Offset == 2 {
				time.Sleep(30 * time.Millisecond)
				break
			}
		}
	}, "0 poll 1 start", "140 commit @2 linger_ms=100", "150 commit @2")
	w.want(t)
}

func TestCommitEachPageWaitsForTheCommit(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 2, "")}}
	s.commit = func(r *http.Request) (*http.Response, error) { return after(7*time.Millisecond, r) }
	s.run(t, Options{}, s.consuming(Group{CommitEachPage: true}, 300, 300),
		"0 poll 1 start", "600 commit @2", "607 poll 1 start")
}

func TestABackgroundCommitThatFailsInterruptsTheLoop(t *testing.T) {
	for _, tt := range []struct {
		code     string
		busy     time.Duration
		warnings []string
		want     []string
	}{
		{"fenced", 0, []string{"joining again"}, []string{
			"0 poll 1 A", "100 commit @3 linger_ms=100", "100 join", "100 poll 1 start",
		}},
		{"disk_full", 0, nil, []string{"0 poll 1 A", "100 commit @3 linger_ms=100", "100 error (409 disk_full)"}},
		{"disk_full", 500, nil, []string{"0 poll 1 A", "100 commit @1 linger_ms=100", "500 error (409 disk_full)"}},
	} {
		var w warnings
		s := &script{polls: []string{scriptedPage(0, 3, `,"page":"A"`)}}
		s.commit = func(*http.Request) (*http.Response, error) { return respond(409, `{"error":"`+tt.code+`"}`) }
		want := append([]string{"0 poll 1 start"}, tt.want...)
		s.run(t, w.options(), s.consuming(Group{}, 0, tt.busy, tt.busy), want...)
		w.want(t, tt.warnings...)
	}
}

func TestAnOutageDuringALongRecordDoesNotEndTheLoop(t *testing.T) {
	once := Options{RetryFor: -1}
	s := &script{polls: []string{scriptedPage(0, 1, `,"page":"A","truncated":true`), "down", scriptedPage(1, 2, "")}}
	s.run(t, once, s.consuming(Group{ManualCommit: true}, 1000),
		"0 poll 1 start", "0 poll 1 A", "1000 poll 1 A", "1000 poll 1 start @2")

	for back, last := range map[bool][]string{true: nil, false: {"1000 error (503 overloaded)"}} {
		s = &script{polls: []string{scriptedPage(0, 2, `,"page":"A"`)}}
		s.commit = func(*http.Request) (*http.Response, error) {
			if back {
				s.commit = nil
			}
			return respond(503, `{"error":"overloaded"}`)
		}
		want := []string{"0 poll 1 start", "0 poll 1 A", "100 commit @1 linger_ms=100", "1000 commit @2"}
		s.run(t, once, s.consuming(Group{}, 0, 1000), append(want, last...)...)
	}
}

func TestWhatWasHandledIsCommittedAfterTheCallersCommitHasFailed(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 2, "")}}
	s.commit = func(*http.Request) (*http.Response, error) {
		s.commit = nil
		return respond(507, `{"error":"disk_full"}`)
	}
	s.run(t, Options{}, func(ctx context.Context, c *Client) {
		consumer := c.NewConsumer(Group{})
		for r := range consumer.Records(ctx) {
			if r.Offset == 1 && errors.Is(consumer.Commit(ctx), Code("disk_full")) {
				time.Sleep(time.Second)
				break
			}
		}
	}, "0 poll 1 start", "0 commit @2", "100 commit @1 linger_ms=100")
}

func TestABatchIsYieldedOnlyAfterTheCommitBeforeIt(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 4, "")}}
	s.commit = func(r *http.Request) (*http.Response, error) { return after(7*time.Millisecond, r) }
	s.run(t, Options{}, func(ctx context.Context, c *Client) {
		for batch := range c.Batches(ctx, Group{}, 2, 0) {
			s.note("batch %d", batch[0].Offset)
			if batch[0].Offset == 2 {
				break
			}
		}
	}, "0 poll 1 start", "0 batch 0", "0 commit @2", "7 batch 2")
}

func TestOnlyOnePageIsFetchedAhead(t *testing.T) {
	s := &script{polls: []string{
		scriptedPage(0, 1, `,"page":"A","truncated":true`),
		scriptedPage(1, 2, `,"page":"B","truncated":true`),
		"page_unknown",
		scriptedPage(2, 3, `,"page":"C"`),
	}}
	s.run(t, Options{}, s.consuming(Group{}, 10, 10, 10),
		"0 poll 1 start", "0 poll 1 A", "10 poll 1 B", "20 poll 1 start @2", "20 poll 1 C",
		"110 commit @3 linger_ms=100")
}

// The poll that names the new generation hands the partition over.
func TestAHandOverWaitsForTheCommit(t *testing.T) {
	s := &script{polls: []string{
		scriptedPage(0, 1, `,"page":"A"`),
		"page_unknown",
		`{"generation":2,"revoked":[{"topic":"t"}],"messages":[{"topic":"u"}],"page":"B","truncated":true}`,
	}}
	s.commit = func(r *http.Request) (*http.Response, error) { return after(7*time.Millisecond, r) }
	s.run(t, Options{}, s.consuming(Group{}, 10),
		"0 poll 1 start", "0 poll 1 A", "10 poll 1 start @1", "10 commit @1", "17 poll 2 start")
}

// A series tells of a partition's commit only with its next message, and an atomic request commits without the member.
func TestAHandOverWarnsOnlyOfWhatNobodyHasCommitted(t *testing.T) {
	for lag, warns := range [][]string{nil, {"will repeat"}} {
		var w warnings
		s := &script{polls: []string{
			scriptedPage(0, 2, `,"page":"A"`), "page_unknown", `{"generation":2,"revoked":[{"topic":"t"}]}`,
		}}
		s.group = fmt.Sprintf(`{"partitions":[{"topic":"t","next_offset":2,"lag":%d}]}`, lag)
		s.run(t, w.options(), func(ctx context.Context, c *Client) {
			consumer := c.NewConsumer(Group{Topics: []string{"t"}, ManualCommit: true})
			for range consumer.Records(ctx) {
			}
			if err := consumer.Commit(ctx); errors.Is(err, ErrFenced) != (lag > 0) {
				t.Errorf("with a lag of %d: %v", lag, err)
			}
		}, "0 poll 1 start", "0 poll 1 A", "0 poll 1 start @2", "0 describe", "0 poll 2 start")
		w.want(t, warns...)
	}
}

func TestAStopEndsTheRequestAhead(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 1, `,"page":"A","truncated":true`)}}
	s.run(t, Options{}, func(ctx context.Context, c *Client) {
		for range c.Consume(context.WithoutCancel(ctx), Group{}) {
			synctest.Wait()
			break
		}
		s.note("end")
	}, "0 poll 1 start", "0 poll 1 A", "0 end")
}

// A series names a partition only once for its deleted messages, and here a batch is open then.
func TestDeletedMessagesAreCommittedWithTheOpenBatch(t *testing.T) {
	s := &script{polls: []string{
		`{"generation":1,"messages":[{"topic":"t"}],"partitions":[{"topic":"t","next_offset":5}],"page":"A"}`,
		`{"generation":1,"messages":[{"topic":"t","partition":1},{"topic":"t","partition":1,"offset":1}],"page":"B"}`,
	}}
	s.run(t, Options{}, func(ctx context.Context, c *Client) {
		for range c.Batches(ctx, Group{CommitEachPage: true}, 2, time.Second) {
		}
	}, "0 poll 1 start", "0 poll 1 A", "0 commit @5 @1", "0 poll 1 B", "1000 commit @2")
}

func TestAMemberEndsAtWhatAnOldServerRefuses(t *testing.T) {
	for _, code := range []string{"unknown_parameter", "method_not_allowed"} {
		s := &script{polls: []string{code}}
		s.run(t, Options{}, untilOldServer(t, code), "0 poll 1 start")
	}
	for _, code := range []string{"unknown_parameter", "unknown_field"} {
		s := &script{polls: []string{scriptedPage(0, 2, `,"page":"A"`)}}
		s.commit = func(*http.Request) (*http.Response, error) { return respond(400, `{"error":"`+code+`"}`) }
		s.run(t, Options{}, untilOldServer(t, code), "0 poll 1 start", "0 poll 1 A", "100 commit @2 linger_ms=100")
	}
}

func untilOldServer(t *testing.T, code string) func(context.Context, *Client) {
	return func(ctx context.Context, c *Client) { wantOldServer(t, lastError(c.Consume(ctx, Group{})), Code(code)) }
}
