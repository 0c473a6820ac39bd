package integration

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof/aoftest"
	ayder "ayder/client"
	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// resetting is a topic "t" of two partitions, with the messages a and b in the first, on a server that can be restored.
type resetting struct {
	consuming
	server *servertest.Server
	got    []string // values and resets, in order
}

func newResetting(t *testing.T) *resetting {
	t.Parallel()
	r := &resetting{server: servertest.Start(t, servertest.Options{})}
	r.consuming = consuming{T: t, addr: r.server.Addr}
	r.ctx, r.Client = library(t, nil, r.addr)
	testkit.Must(t, r.CreateTopic(r.ctx, "t", 2))
	r.produce(0, "a\nb")
	return r
}

func (r *resetting) produce(partition int, lines string) {
	path := fmt.Sprint("/broker/topics/t/produce-ndjson?format=lines&partition=", partition)
	r.server.Connect(r.T).MustDo(r.T, "POST", path, lines)
}

func (r *resetting) restore(disk *aoftest.MemFS) {
	testkit.Must(r, r.server.Kill())
	r.server.SetDisk(disk.Clone())
	r.server.Start()
}

func (r *resetting) onReset(reset ayder.OffsetReset) {
	r.got = append(r.got, fmt.Sprint(reset.Reason, " ", reset.From, " ", reset.To))
}

func (r *resetting) group() ayder.Group {
	return ayder.Group{Name: "g", Topics: []string{"t"}, Session: 5 * time.Minute, OnReset: r.onReset}
}

// reading returns a function that reads on until it has as much as it is to want, and returns the last record.
func (r *resetting) reading(records iter.Seq2[ayder.Record, error]) func(want ...string) ayder.Record {
	next, _ := pulling(r.T, records)
	return func(want ...string) (last ayder.Record) {
		r.Helper()
		for len(r.got) < len(want) {
			last = next()
			r.got = append(r.got, string(last.Value))
		}
		r.want(want...)
		return last
	}
}

func (r *resetting) want(want ...string) {
	r.Helper()
	if got, want := strings.Join(r.got, ","), strings.Join(want, ","); got != want {
		r.Fatalf("got %s, want %s", got, want)
	}
	r.got = nil
}

func TestLibraryMemberGoesBackAfterARestore(t *testing.T) {
	r := newResetting(t)
	consumer := r.NewConsumer(r.group())
	read := r.reading(consumer.Records(r.ctx))
	read("a", "b")
	testkit.Must(t, consumer.Commit(r.ctx))
	saved := r.server.Disk().Clone()
	r.produce(0, "c\nd")
	read("c", "d")

	r.restore(saved) // The automatic commit is refused.
	r.produce(0, "e\nf\ng")
	read("restored 4 2", "e", "f", "g")

	// The caller's is. This copy lacks the start that the member has read from, so nothing shows where the logs part.
	r.restore(saved)
	r.produce(0, "h\ni\nj\nk")
	if err := consumer.Commit(r.ctx); !errors.Is(err, ayder.ErrFenced) {
		t.Fatal(err)
	}
	read("restored 5 0", "h", "i", "j", "k")

	testkit.Must(t, consumer.Commit(r.ctx))
	r.restore(saved) // Nothing is left to commit.
	r.produce(0, "l")
	read("restored 6 0", "l")
	r.produce(0, "m")
	read("m")
}

func TestLibraryMemberSaysWhenOnlyItsCommitIsLost(t *testing.T) {
	r := newResetting(t)
	g := r.group()
	g.CommitEachPage = true // so that nothing is committed by chance before the disk is saved
	consumer := r.NewConsumer(g)
	read := r.reading(consumer.Records(r.ctx))
	read("a", "b")
	saved := r.server.Disk().Clone()
	testkit.Must(t, consumer.Commit(r.ctx))
	r.restore(saved)
	read("rewound 2 0", "a", "b")
}

func TestLibraryMemberIsToldOfARestoreThatForgetsIt(t *testing.T) {
	r := newResetting(t)
	saved := r.server.Disk().Clone()
	r.produce(0, "c")
	read := r.reading(r.Consume(r.ctx, r.group()))
	read("a", "b", "c")
	r.restore(saved)
	r.produce(0, "d")
	read("restored 3 2", "a", "b", "d")
}

func TestLibraryPollsWithTheHistoryOfWhatItHolds(t *testing.T) {
	r := newResetting(t)
	g := r.group()
	g.ManualCommit = true
	consumer := r.NewConsumer(g)
	read := r.reading(consumer.Records(r.ctx))
	read("a", "b")
	saved := r.server.Disk().Clone()
	r.produce(0, "c")
	read("c")
	r.restore(saved)
	r.produce(0, "d\ne")
	r.server.Connect(t).MustDo(t, "GET", "/broker/consume/t/g/0", "") // From now on, only a history shows the mistake.
	read("restored 3 2", "a", "b", "d", "e")
	if err := consumer.Commit(r.ctx); !errors.Is(err, ayder.ErrFenced) {
		t.Fatal(err)
	}
}

func TestLibraryReportsALossOnce(t *testing.T) {
	r := newResetting(t)
	r.post("/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`)
	r.post("/broker/delete-before", `{"topic":"t","partition":0,"before_offset":2}`)
	g := r.group()
	g.ManualCommit = true
	read := r.reading(r.Consume(r.ctx, g))
	r.produce(1, "x")
	read("deleted 1 2", "x")
	r.produce(1, "y")
	read("y")
}

func TestLibraryCommitsNothingOfAnotherTopic(t *testing.T) {
	r := newResetting(t)
	g := r.group()
	g.ManualCommit, g.UntilEnd = true, true
	consumer := r.NewConsumer(g)
	var last ayder.Record
	for record, err := range consumer.Records(r.ctx) {
		testkit.Must(t, err)
		last = record
	}
	r.server.Connect(t).MustDo(t, "DELETE", "/broker/topics/t", "")
	r.produce(0, "c\nd\ne")
	r.server.Connect(t).MustDo(t, "GET", "/broker/consume/t/g/0", "") // From now on, only a history shows the mistake.
	if err := consumer.Commit(r.ctx); !errors.Is(err, ayder.ErrFenced) {
		t.Error("the late commit:", err)
	}
	r.want("recreated 2 0")
	if _, err := r.Atomic(r.ctx, []ayder.Op{ayder.CommitOp("g", last)}); !errors.Is(err, ayder.ErrDiverged) {
		t.Error("the atomic commit:", err)
	}
	r.mustRead(untilEnd("g"), "012")
}

func TestReadersWithoutAGroupGoBackAfterARestore(t *testing.T) {
	r := newResetting(t)
	saved := r.server.Disk().Clone()
	r.produce(0, "c")
	read := r.reading(r.ReadFrom(r.ctx, ayder.Reader{Topic: "t", OnReset: r.onReset}))
	last := read("a", "b", "c")
	stored := ayder.Position{Offset: last.Offset + 1}
	if reset, err := r.CheckOffset(r.ctx, "t", stored, last.History); reset != nil || err != nil {
		t.Fatal(reset, err)
	}
	r.restore(saved)
	r.produce(0, "d\ne")
	read("restored 3 2", "d", "e")

	r.reading(r.ReadFrom(r.ctx, ayder.Reader{Topic: "t", From: stored, History: last.History, OnReset: r.onReset}))(
		"restored 3 2", "d")
	want := ayder.OffsetReset{Topic: "t", Reason: ayder.ResetRestored, From: 3, To: 2}
	if reset, err := r.CheckOffset(r.ctx, "t", stored, last.History); reset == nil || *reset != want {
		t.Error(reset, err)
	}
	out := clitest.Must(t, r.addr, "", "consume", "t", "--partition=0", "--offset=3", "--history", last.History)
	if out != "d\ne\n" {
		t.Errorf("ayder consume has printed %q", out)
	}
}

func TestReadFromAnEmptyPartitionIsToldOfALoss(t *testing.T) {
	r := newResetting(t)
	var requests atomic.Int32
	proxy := reverseproxy.Start(t, r.addr, func(w http.ResponseWriter, q *http.Request, server http.Handler) {
		if query := q.URL.Query(); query.Has("offset") {
			query.Del("wait_ms")
			q.URL.RawQuery = query.Encode()
			if requests.Add(1) == 2 {
				r.produce(1, "w\nx\ny\nz")
				r.post("/broker/delete-before", `{"topic":"t","partition":1,"before_offset":2}`)
			}
		}
		server.ServeHTTP(w, q)
	})
	_, c := library(t, nil, proxy)
	empty := ayder.Reader{Topic: "t", From: ayder.Position{Partition: 1}, OnReset: r.onReset}
	r.reading(c.ReadFrom(r.ctx, empty))("deleted 0 2", "y")
}

// restoringTwice returns the URL of a proxy. There a reader of a, b, c and d waits during two restores, of which the
// second goes back further, and is followed by e, f and g.
func (r *resetting) restoringTwice() string {
	early := r.server.Disk().Clone()
	r.produce(0, "c")
	late := r.server.Disk().Clone()
	r.produce(0, "d")
	var waits atomic.Int32
	return reverseproxy.Start(r.T, r.addr, func(w http.ResponseWriter, q *http.Request, server http.Handler) {
		if query := q.URL.Query(); query.Has("wait_ms") && query.Get("offset") != "earliest" {
			switch waits.Add(1) {
			case 1:
				r.restore(late)
			case 2:
				r.restore(early)
				r.produce(0, "e\nf\ng")
			}
		}
		server.ServeHTTP(w, q)
	})
}

func TestReadFromGoesBackTwice(t *testing.T) {
	r := newResetting(t)
	_, c := library(t, nil, r.restoringTwice())
	read := r.reading(c.ReadFrom(r.ctx, ayder.Reader{Topic: "t", OnReset: r.onReset}))
	read("a", "b", "c", "d")
	read("restored 4 3", "restored 3 2", "e")
}

func TestConsumeCommandGoesBackTwice(t *testing.T) {
	r := newResetting(t)
	out := clitest.Must(t, r.restoringTwice(), "", "consume", "t", "--partition=0", "-f", "--limit=5")
	if out != "a\nb\nc\nd\ne\n" {
		t.Errorf("it has printed %q", out)
	}
}

// pausingOutput runs a function when a text is printed, so between a page and its commit.
type pausingOutput struct {
	testkit.Output
	at    string
	pause func()
}

func (o *pausingOutput) Write(b []byte) (int, error) {
	if strings.Contains(string(b), o.at) {
		o.pause()
	}
	return o.Output.Write(b)
}

func TestConsumeCommandGoesBackAfterARestore(t *testing.T) {
	for _, flags := range []string{"-f", "-f --group=g --commit", "--group=g --join --quiet"} {
		t.Run(flags, func(t *testing.T) {
			r := newResetting(t)
			r.post("/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":2}`)
			saved := r.server.Disk().Clone()
			r.produce(0, "lost")
			ctx, cancel := context.WithCancel(r.ctx)
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			paused, resume := make(chan struct{}), make(chan struct{})
			out := &pausingOutput{at: "lost", pause: func() {
				close(paused)
				select {
				case <-resume:
				case <-ctx.Done():
				}
			}}
			var stderr testkit.Output
			args := append(strings.Fields("consume t "+flags), "--server", r.addr)
			noEnv := func(string) string { return "" }
			running.Go(func() { cli.Run(ctx, args, noEnv, cli.Streams{Out: out, Err: &stderr}) })
			select {
			case <-paused:
			case <-ctx.Done():
				t.Fatal("nothing is printed:", &stderr)
			}
			r.restore(saved)
			r.produce(0, "c\nd")
			close(resume)
			testkit.Eventually(t, "it goes on", func() bool { return strings.HasSuffix(out.String(), "d\n") })
			const warning = "warning: t/0: the log was restored"
			if !strings.HasSuffix(out.String(), "lost\nc\nd\n") || strings.Count(stderr.String(), warning) != 1 {
				t.Errorf("it has printed %q and %q", out, &stderr)
			}
		})
	}
}
