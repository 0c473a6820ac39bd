package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

const (
	oneDay    = 24 * time.Hour
	oneDecade = 3650 * oneDay
)

// board is a server whose clock is set wrong. The test knows the true time.
type board struct {
	*single
	wrong time.Duration // by how much the clock is ahead
}

// to1970 is the error of a clock that was never set.
func to1970() time.Duration { return time.Until(time.Unix(60, 0)) }

// eachError runs a test for each way in which a clock is wrong.
func eachError(t *testing.T, test func(b *board, wrong time.Duration)) {
	t.Parallel()
	for name, wrong := range map[string]time.Duration{
		"1970": to1970(), "an hour behind": -time.Hour, "a day ahead": oneDay, "a decade ahead": oneDecade,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&board{single: startSingle(t, servertest.Options{})}, wrong)
		})
	}
}

func (b *board) setWrong(by time.Duration) {
	b.SetClock(b.Now().Add(by - b.wrong))
	b.wrong = by
}

// glitch has the clock wrong for one write.
func (b *board) glitch(by time.Duration) {
	b.setWrong(by)
	b.must("POST", "/broker/topics/other/produce", "x")
	b.setWrong(0)
}

// reboot switches the board off for a while, and starts it with a clock that is wrong by so much.
func (b *board) reboot(off, wrong time.Duration) {
	b.t.Helper()
	testkit.Must(b.t, b.Stop())
	b.Pass(off)
	b.setWrong(wrong)
	b.start()
	b.Pass(3 * time.Second) // retention notes the pause, whose trial would else begin after the test's next Pass
}

func (b *board) produce(query, value string) {
	b.t.Helper()
	b.must("POST", "/broker/topics/t/produce?partition=0&"+query, value)
}

func (b *board) values(method, target string) string {
	b.t.Helper()
	var page testkit.Page
	r := b.must(method, target, "")
	testkit.Must(b.t, r.JSON(&page))
	var all []string
	for _, m := range page.Messages {
		all = append(all, *m.Value)
	}
	return strings.Join(all, " ")
}

const takeJobs = "/broker/queues/t/g/take?limit=10&lease_ms=43200000"

func (b *board) wantJobs(want string) {
	b.t.Helper()
	if got := b.values("POST", takeJobs); got != want {
		b.t.Fatalf("the jobs are %q, want %q", got, want)
	}
}

// wantJobsInAnyOrder is for jobs with equal delays, which may change places.
func (b *board) wantJobsInAnyOrder(sorted ...string) {
	b.t.Helper()
	if got := slices.Sorted(strings.FieldsSeq(b.values("POST", takeJobs))); !slices.Equal(got, sorted) {
		b.t.Fatalf("the jobs are %q, want %q", got, sorted)
	}
}

// wantKept checks the messages of the topic once retention has had its say.
func (b *board) wantKept(want string) {
	b.t.Helper()
	for range 2 { // the first write may only join the batch of the floor
		b.Pass(3 * time.Second)
		b.must("POST", "/broker/topics/other/produce", "x")
	}
	var got string
	if !testkit.Within(testkit.HangGuard, func() bool {
		got = b.values("GET", "/broker/consume/t/g/0")
		return len(got) <= len(want)
	}) || got != want {
		b.t.Fatalf("the topic has %q, want %q", got, want)
	}
}

func (b *board) wantStatus(want int, target string) {
	b.t.Helper()
	if r := b.do("GET", target, nil); r.Status != want {
		b.t.Fatalf("%s: %s, want %d", target, &r, want)
	}
}

func TestDelaysThatBeginWhileTheClockIsWrong(t *testing.T) {
	eachError(t, func(b *board, wrong time.Duration) {
		b.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
		inAnHour := b.Now().Add(time.Hour).UnixMilli()
		b.reboot(10*time.Minute, wrong)
		b.produce("delay_ms=1800000", "delay")
		b.must("POST", "/broker/topics/t/produce-ndjson?partition=0&envelope=1", `{"value":"line","delay_ms":1800000}`)
		if wrong < 0 { // else it is due at once
			b.produce(fmt.Sprint("deliver_at_ms=", inAnHour), "date")
		}
		b.wantJobs("")
		b.setWrong(0)
		b.wantJobs("")
		b.reboot(0, 0)
		b.Pass(25 * time.Minute)
		b.wantJobs("")
		b.Pass(10 * time.Minute)
		b.wantJobsInAnyOrder("delay", "line")
		b.Pass(20 * time.Minute)
		if wrong < 0 {
			b.wantJobs("date")
		}
	})
}

func TestJobsThatWaitWhileTheClockIsWrong(t *testing.T) {
	eachError(t, func(b *board, wrong time.Duration) {
		b.produce("delay_ms=1800000", "delay")
		b.produce(fmt.Sprint("deliver_at_ms=", b.Now().Add(time.Hour).UnixMilli()), "date")
		b.setWrong(wrong)
		if wrong < 0 {
			b.wantJobs("")
		}
		b.glitch(wrong)
		b.wantJobs("")
		testkit.Eventually(b.t, "two jobs count as delayed", func() bool {
			return strings.Contains(string(b.must("GET", "/broker/queues/t/g", "").Body), `"delayed":2`)
		})
		b.Pass(40 * time.Minute)
		b.wantJobs("delay")
		b.Pass(40 * time.Minute)
		b.wantJobs("date")
	})
}

func TestExpiryAfterTheClockWasWrong(t *testing.T) {
	eachError(t, func(b *board, wrong time.Duration) {
		b.produce("", "job")
		b.glitch(wrong)
		c, at := b.Connect(b.t), b.Now().Add(time.Hour)
		onStream(b.t, c, 201, "PUT", "date", "x", "Stream-Expires-At: "+at.UTC().Format(time.RFC3339))
		onStream(b.t, c, 201, "PUT", "span", "x", "Stream-TTL: 3600")
		b.must("PUT", "/kv/ns/k?ttl_ms=3600000", "v")
		b.must("POST", "/broker/queues/t/g/take?lease_ms=3600000", "")
		var list struct {
			Streams []struct {
				ExpiresMs int64 `json:"expires_ms"`
			}
		}
		listed := func() int {
			r := b.must("GET", "/broker/streams", "")
			testkit.Must(b.t, r.JSON(&list))
			return len(list.Streams)
		}
		b.reboot(40*time.Minute, 0)
		b.wantStatus(200, "/kv/ns/k")
		b.wantJobs("")
		if listed() != 2 || time.UnixMilli(list.Streams[1].ExpiresMs).Sub(at).Abs() > 15*time.Minute {
			b.t.Fatalf("two streams expire at about %d: %v", at.UnixMilli(), list)
		}
		b.reboot(40*time.Minute, 0)
		b.wantStatus(404, "/kv/ns/k")
		b.wantStatus(404, "/v1/stream/date")
		b.wantStatus(404, "/v1/stream/span")
		b.wantJobs("job")
	})
}

// An earlier version has left no notes.
func TestALogThatIsAheadWithoutNotes(t *testing.T) {
	t.Parallel()
	b := &board{single: startSingle(t, servertest.Options{})}
	b.glitch(oneDecade)
	testkit.Must(t, b.Stop())
	testkit.Must(t, b.Disk().Remove(servertest.Dir+"/clock.json"))
	b.start()
	b.must("PUT", "/kv/ns/k?ttl_ms=3600000", "v")
	b.produce(fmt.Sprint("deliver_at_ms=", b.Now().Add(time.Hour).UnixMilli()), "date")
	b.reboot(40*time.Minute, 0)
	b.wantStatus(200, "/kv/ns/k")
	b.wantJobs("")
	b.reboot(40*time.Minute, 0)
	b.wantStatus(404, "/kv/ns/k")
	b.wantJobs("date")
}

func TestRetentionAfterTheClockWasWrong(t *testing.T) {
	eachError(t, func(b *board, wrong time.Duration) {
		b.must("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
		big := strings.Repeat("o", 5000) // enough for a mark of its own
		b.produce("", big)
		b.reboot(6*time.Hour, wrong)
		b.produce("", "new")
		b.wantKept(big + " new")
		b.setWrong(0)
		b.Pass(time.Hour)
		b.wantKept(big + " new")
		b.reboot(4*time.Hour, 0)
		b.Pass(time.Hour)
		b.wantKept("new") // 12 and 6 hours old
		b.glitch(wrong)
		b.Pass(time.Hour)
		b.wantKept("new")
		b.Pass(4 * time.Hour)
		b.wantKept("")
	})
}

func TestMessagesOfAFirstBootIn1970AreKept(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"sealed", "rocket"} {
		b := &board{single: startSingle(t, servertest.Options{})}
		b.reboot(0, to1970())
		b.must("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000,"mode":"`+mode+`"}`)
		b.produce("", "early")
		b.setWrong(0)
		b.Pass(time.Hour)
		b.produce("", "on time")
		b.wantKept("early on time")
		if mode == "sealed" {
			b.crash()
			b.Pass(time.Hour)
			b.wantKept("early on time")
		}
		b.Pass(11 * time.Hour)
		b.wantKept("")
	}
}

// The frame with the new time must not outlast the note of the jump.
func TestAPowerCutJustAfterAJumpOfTheClock(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before time.Duration
		jump   func(*board)
	}{
		"from 1970":        {to1970(), func(b *board) { b.setWrong(0) }},
		"ahead":            {0, func(b *board) { b.setWrong(oneDecade) }},
		"ahead at a start": {0, func(b *board) { testkit.Must(b.t, b.Stop()); b.setWrong(oneDecade); b.start() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := &board{single: startSingle(t, servertest.Options{})}
			b.reboot(0, c.before)
			b.must("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
			b.produce("", "kept")
			c.jump(b)
			b.must("POST", "/broker/topics/other/produce", "x")
			testkit.Must(t, b.PowerCut())
			b.setWrong(0)
			b.start()
			b.Pass(time.Hour)
			b.wantKept("kept")
			b.Pass(11 * time.Hour)
			b.wantKept("")
		})
	}
}

// No frame has the wrong time, so the log's time does not go on from it after a restart.
func TestAJumpThatNoFrameHasSeen(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(*board){
		"corrected before": func(b *board) { b.setWrong(0); b.Pass(time.Minute); b.reboot(0, 0) },
		"corrected by it":  func(b *board) { b.reboot(0, 0) },
		"through 1970":     func(b *board) { b.reboot(0, to1970()); b.setWrong(0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := &board{single: startSingle(t, servertest.Options{})}
			b.must("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
			b.produce("delay_ms=1800000", "job")
			b.setWrong(oneDecade)
			b.Pass(time.Minute) // retention looks at the clock
			restart(b)
			b.Pass(time.Hour)
			b.wantJobs("job")
			b.Pass(11 * time.Hour)
			b.wantKept("")
		})
	}
}

// The board writes only before its clock is set, so every boot begins from a log in 1970.
func TestJumpsFromTheSameTimeDoNotAddUp(t *testing.T) {
	t.Parallel()
	b := &board{single: startSingle(t, servertest.Options{})}
	b.reboot(0, to1970())
	b.must("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
	for _, value := range []string{"one", "two"} {
		b.produce("", value)
		b.Pass(time.Minute)
		b.setWrong(0)
		b.Pass(time.Minute)
		b.reboot(time.Hour, time.Unix(60, 0).Sub(b.Now().Add(time.Hour)))
	}
	b.setWrong(0)
	b.wantKept("one two")
	b.Pass(11 * time.Hour)
	b.wantKept("")
}

func TestTheClockIsCorrectedWhileTheServerIsStopped(t *testing.T) {
	t.Parallel()
	for name, errors := range map[string][2]time.Duration{
		"1970": {to1970(), to1970()}, "a little fast, then a month behind": {10 * time.Minute, -30 * oneDay},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := &board{single: startSingle(t, servertest.Options{})}
			b.reboot(0, errors[0])
			b.must("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
			b.produce("", "kept")
			b.setWrong(errors[1])
			b.reboot(0, 0)
			b.wantKept("kept")
			b.Pass(time.Hour)
			b.wantKept("kept")
			b.Pass(11 * time.Hour)
			b.wantKept("")
		})
	}
}

func TestSeekingAfterTheClockWasWrong(t *testing.T) {
	eachError(t, func(b *board, wrong time.Duration) {
		b.produce("", "before")
		b.setWrong(wrong)
		b.produce("", "wrong")
		b.setWrong(0)
		b.Pass(time.Hour)
		since := b.Now().Add(-30 * time.Minute).UnixMilli()
		b.produce("", "after")
		if got := b.values("GET", fmt.Sprint("/broker/consume/t/g/0?from_ts_ms=", since)); got != "after" {
			b.t.Errorf("the last half hour has %q", got)
		}
	})
}

func TestWindowsAfterTheClockWasWrong(t *testing.T) {
	eachError(t, func(b *board, wrong time.Duration) {
		p := &pipetest.Driver{TB: b.t, Do: b.do}
		p.CountByK(1, `{"size_ms":60000}`)
		p.Must(201, "POST", "/broker/topics", `{"name":"right","partitions":1}`)
		p.Must(201, "POST", "/broker/pipelines", `{"name":"j","into":"rows.j","join":{"left":{"topic":"in"},
			"right":{"topic":"right"},"on":{"left_key":"k","right_key":"k"},"window":{"size_ms":3000000}}}`)
		write := func(k int) {
			for _, topic := range []string{"in", "right"} {
				p.Must(200, "POST", "/broker/topics/"+topic+"/produce", fmt.Sprintf(`{"k":%d}`, k))
			}
		}
		has := func(name string, k int) (found bool) {
			p.Rows(name, func(row []byte) { found = found || strings.Contains(string(row), fmt.Sprintf(`"k":%d`, k)) })
			return found
		}
		b.setWrong(wrong)
		write(1)
		p.CaughtUp("p")
		p.CaughtUp("j")
		b.setWrong(0)
		write(2)
		testkit.Eventually(b.t, "the pair is joined", func() bool { return has("j", 2) })
		p.CaughtUp("p")
		b.crash()
		b.Pass(time.Hour)
		write(3)
		testkit.Eventually(b.t, "the window closes", func() bool { return has("p", 2) })
	})
}

// Only the leader's clock is wrong, so it goes by the others'.
func TestALeaderWhoseClockIsAheadExpiresNothing(t *testing.T) {
	t.Parallel()
	c := newThree(t, keepingTheLeader)
	wrong := c.Nodes[2]
	c.Machine(wrong).SkewClock(oneDecade)
	c.Start(c.Nodes[:2]...)
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
	c.MustDo("PUT", "/kv/n/k?ttl_ms=36000000", "v")
	want := c.ProduceCounted("t", 0, 1, 10)
	c.Start(wrong)
	c.Lead(wrong)
	for range 2 {
		c.Pass(time.Hour)
		c.Produce("other", 0, []byte("x"))
	}
	c.MustAllHold("t", 0, want)
	c.MustDo("GET", "/kv/n/k", "")
}

// All clocks are wrong at once, as with a bad time server, so the others cannot correct the leader's. Then all lose
// power.
func TestANewLeaderKnowsThatTheClockWasAhead(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{})
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1,"ttl_ms":36000000}`)
	want := c.ProduceCounted("t", 0, 1, 10)
	old := c.Leader()
	m := c.Machine(old)
	m.SetClock(m.Now().Add(oneDecade))
	for _, topic := range []string{"first", "other"} { // a message can be read a moment before its jump is noted
		c.MustAllHold(topic, 0, c.ProduceCounted(topic, 0, 1, 10))
	}
	for _, n := range c.Nodes {
		c.Crash(n)
	}
	m.SetClock(m.Now().Add(-oneDecade))
	c.Start(c.Others(old)...)
	c.Leader(old)
	for range 2 {
		c.Pass(time.Hour)
		c.Produce("other", 0, []byte("x"))
	}
	c.Start(old)
	c.MustAllHold("t", 0, want)
	testkit.Eventually(t, "the message expires", func() bool {
		c.Pass(time.Hour)
		return c.Do("GET", "/broker/consume/t/g/0?offset=0", nil).Status != 200
	})
}
