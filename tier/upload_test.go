package tier_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

// noise does not compress much.
func noise(n int) (text []byte) {
	for len(text) < n {
		text = append(text, rand.Text()...)
	}
	return text[:n]
}

func TestMessagesWaitForTheirTime(t *testing.T) {
	n := start(t)
	n.create("t", 2)
	n.produce("t", 0, 5)
	n.tier("t", 0)
	n.produce("t", 1, 7)
	n.Pass(tier.UploadDefault - 5*time.Minute)
	n.settle()
	st := n.status("t")
	bytes := n.Broker().Engine().Topic([]byte("t")).Partition(0).Bytes() +
		n.Broker().Engine().Topic([]byte("t")).Partition(1).Bytes()
	if st.Files != 0 || st.LagMessages != 12 || st.LagBytes != bytes || st.LagMs < 55*60_000 || st.Late || st.AtRisk {
		t.Fatalf("before its time: %+v", st)
	}
	n.restart() // which does not make them younger
	n.Pass(5 * time.Minute)
	st = n.awaitUploaded("t")
	n.mustHold("t", span(0, 5), span(0, 7))
	name := n.files("t")[0]
	if st.Files != 1 || st.Bytes != uint64(len(n.bucket.snapshot()[name])) || st.LagBytes+st.LagMs != 0 ||
		st.Partitions[1].UploadedOffset != 7 || st.Location != servertest.TierDir+"/"+path.Dir(path.Dir(name)) {
		t.Errorf("%s: %+v", name, st)
	}
}

func TestADirectoryTakesTheFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := &node{Server: servertest.New(t, servertest.Options{Args: []string{"--tier-to", dir}}), t: t}
	n.started().withFiles(2)
	n.deleteBefore("t", 0, 15)
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
	files := map[string][]byte{}
	names, _ := filepath.Glob(n.status("t").Location + "/day=*/*")
	for _, name := range names {
		files[name[len(dir)+1:]], _ = os.ReadFile(name)
	}
	if got, err := offsetsIn(files, "t/"); err != nil || len(files) != 1 || !slices.Equal(got[0], span(15, 20)) {
		t.Errorf("%v has %v: %v", names, got, err)
	}
}

func TestALargeBacklogGoesAtOnceInFullFiles(t *testing.T) {
	t.Parallel()
	const fileBytes = 32 << 10
	n := newNode(t, newBucket())
	n.SetTierFileBytes(fileBytes)
	n.started().create("t", 2)
	for i := range 40 {
		n.produce("t", i%2, 1, noise(8<<10)...)
	}
	n.produce("t", 1, 1, noise(3*fileBytes)...)
	n.tier("t", 0)
	st := n.await("t", "it waits again", func(st tier.Status) bool { return st.LagBytes < 4*fileBytes })
	if st.Files == 0 || st.Bytes/st.Files < fileBytes/2 {
		t.Errorf("%+v", st)
	}
	n.Pass(tier.UploadDefault)
	n.awaitUploaded("t")
	n.mustHold("t", span(0, 20), span(0, 21))
	for name, data := range n.bucket.snapshot() {
		if len(data) > 4*fileBytes {
			t.Errorf("%s has %d bytes", name, len(data))
		}
	}
}

func TestAFileHasOneDay(t *testing.T) {
	n := start(t)
	n.create("t", 2)
	var days []string
	for range 2 {
		days = append(days, "day="+n.Now().UTC().Format(time.DateOnly))
		n.produce("t", 0, 3)
		n.produce("t", 1, 1)
		n.Pass(day)
	}
	n.tier("t", 0)
	n.awaitUploaded("t")
	for i, name := range n.files("t") {
		got, _ := offsetsIn(n.bucket.snapshot(), name)
		if i > 1 || path.Base(path.Dir(name)) != days[i] || len(got[0]) != 3 || len(got[1]) != 1 {
			t.Errorf("%s has %v", name, got)
		}
	}
	n.mustHold("t", span(0, 6), span(0, 2))
}

func TestAnUploadComesBeforeRetention(t *testing.T) {
	n := start(t)
	n.post("/broker/topics", `{"name":"aged","partitions":1,"ttl_ms":600000}`)
	n.post("/broker/topics", `{"name":"sized","partitions":1,"max_bytes":100000}`)
	n.tier("*", 0)
	n.produce("aged", 0, 3)
	n.produce("sized", 0, 6, noise(10_000)...)
	n.awaitHolds("sized", span(0, 6))
	n.Pass(5 * time.Minute)
	n.awaitHolds("aged", span(0, 3))
}

func TestAnUnansweredUploadIsFinishedUnderItsName(t *testing.T) {
	for name, arrives := range map[string]bool{"lost request": false, "lost answer": true} {
		t.Run(name, func(t *testing.T) {
			n := start(t).withFiles(1)
			var tried atomic.Value
			n.bucket.intercept(func(ctx context.Context, verb, name string, do func() error) error {
				if arrives {
					_ = do()
				}
				tried.Store(name)
				return frozen(ctx, verb, name, do)
			})
			n.produce("t", 0, 10)
			testkit.Eventually(t, "it uploads", func() bool { return tried.Load() != nil })
			n.produce("t", 0, 10)
			n.bucket.intercept(nil)
			n.restart()
			if st := n.awaitUploaded("t"); st.Files != 3 || st.SkippedMessages != 0 || n.files("t")[1] != tried.Load() {
				t.Errorf("%v, after %v: %+v", n.files("t"), tried.Load(), st)
			}
			n.mustHold("t", span(0, 30))
		})
	}
}

// The first request takes effect after the second, in a store that ignores the condition.
func TestALatePutDuplicatesNothing(t *testing.T) {
	n := start(t).withFiles(1)
	late := make(chan func() error, 1)
	n.bucket.intercept(func(_ context.Context, _, _ string, do func() error) error {
		n.bucket.intercept(nil)
		late <- do
		return objstore.ErrUnavailable
	})
	n.produce("t", 0, 10)
	n.awaitUploaded("t")
	n.produce("t", 0, 10)
	n.awaitUploaded("t")
	n.bucket.remove(n.files("t")[1])
	testkit.Must(t, (<-late)())
	n.mustHold("t", span(0, 30))
}

func TestAnOutageIsReportedAndEndsByItself(t *testing.T) {
	n := start(t).withFiles(1)
	n.bucket.intercept(failing("", fmt.Errorf("%w: no route", objstore.ErrUnavailable)))
	n.post("/broker/retention", `{"topic":"t","ttl_ms":3600000}`)
	n.produce("t", 0, 10)
	if st := n.awaitState("t", tier.StateFailing); !strings.Contains(st.Reason, "no route") || st.AtRisk {
		t.Errorf("%+v", st)
	}
	n.mustHaveLogged("no route")
	n.Pass(40 * time.Minute)
	if st := n.status("t"); !st.Late || !st.AtRisk || st.LagMessages != 10 {
		t.Errorf("%+v", st)
	}
	n.bucket.intercept(nil)
	if st := n.awaitUploaded("t"); st.Late || st.AtRisk || n.Tiers().Stats().Failures == 0 {
		t.Errorf("%+v", st)
	}
	n.mustHold("t", span(0, 20))
}

func TestAFrozenStoreHoldsUpNothingElse(t *testing.T) {
	n := start(t).withFiles(1)
	n.bucket.intercept(frozen)
	n.produce("t", 0, 10)
	testkit.Eventually(t, "it uploads", func() bool { return n.bucket.count("put") == 2 })
	n.produce("t", 0, 10)
	n.deleteBefore("t", 0, 25)
	n.Pass(time.Hour)
	testkit.Eventually(t, "the figures are true", func() bool {
		st := n.Tiers().Glance(n.Broker())[0]
		return st.Late && st.LagMessages == 5 && st.LagBytes > 0 && st.SkippedMessages == 5 && st.SkippedAtMs != 0
	})
	n.client.MustDo(t, "GET", "/metrics", "")
	testkit.Must(t, n.Stop())
}

func TestWhatIsDeletedBeforeItsUploadIsCounted(t *testing.T) {
	n := start(t)
	n.create("t", 1)
	n.produce("t", 0, 10)
	n.deleteBefore("t", 0, 2) // before the rule
	n.tier("t", 0)
	n.deleteBefore("t", 0, 5)
	n.mustHaveLogged("deleted before their upload")

	n.bucket.intercept(failing("put", objstore.ErrUnavailable))
	n.Pass(tier.UploadDefault)
	n.awaitState("t", tier.StateFailing)
	n.deleteBefore("t", 0, 7) // of the pending file
	n.bucket.intercept(nil)
	n.restart()
	n.awaitUploaded("t")

	testkit.Must(t, n.Tiers().Set(n.call(), "t", nil))
	n.produce("t", 0, 10)
	n.deleteBefore("t", 0, 15) // while it is off
	n.settle()
	if st := n.status("t"); st.State != tier.StateOff || st.Files != 1 {
		t.Errorf("%+v", st)
	}
	n.tier("t", time.Millisecond)
	if st := n.awaitUploaded("t"); st.SkippedMessages != 5 {
		t.Errorf("%+v", st)
	}
	n.mustHold(n.manifest("t").Folder, slices.Concat(span(7, 10), span(15, 20)))
}

func TestTopicsThatGrowOrComeAgain(t *testing.T) {
	n := start(t)
	n.tier("t*", time.Millisecond)
	n.create("t", 1)
	n.produce("t", 0, 3)
	n.awaitHolds("t", span(0, 3))
	n.post("/broker/topics/t/partitions", `{"partitions":3}`)
	n.produce("t", 2, 4)
	n.awaitUploaded("t")
	first := n.manifest("t").Folder
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.create("t", 1)
	n.produce("t", 0, 2)
	n.awaitUploaded("t")
	n.mustHold(first, span(0, 3), nil, span(0, 4))
	n.mustHold(n.manifest("t").Folder, span(0, 2))
	if all := n.Tiers().Glance(n.Broker()); len(all) != 2 || all[0].Pattern != "t*" || !all[1].Deleted {
		t.Errorf("%+v", all)
	}
}

func TestWhatCannotBeTieredWritesNothing(t *testing.T) {
	n := start(t)
	n.post("/broker/topics", `{"name":"table","partitions":1,"compact":true}`)
	before := n.Broker().Applied()
	for name, want := range map[string]error{
		"table": problem.TierConflict, "absent": problem.UnknownTopic, "a/*": problem.BadTopic,
	} {
		if err := n.Tiers().Set(n.call(), name, &engine.TierSettings{}); !errors.Is(err, want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if n.Broker().Applied() != before || n.Tiers().Glance(n.Broker()) != nil {
		t.Error("something was logged")
	}
	n.tier("*", 0)
	if st := n.status("table"); st.State != tier.StateUnsupported || st.Reason == "" {
		t.Errorf("%+v", st)
	}
}

func TestALeaderWithoutAStoreSaysSo(t *testing.T) {
	n := start(t).withFiles(1)
	n.Args = nil
	n.restart()
	n.produce("t", 0, 1)
	n.deleteBefore("t", 0, 1)
	if st := n.status("t"); st.State != tier.StateFailing || !strings.Contains(st.Reason, "--tier-to") {
		t.Errorf("%+v", st)
	}
	if err := n.Tiers().Set(n.call(), "t", &engine.TierSettings{}); !errors.Is(err, problem.TierConflict) {
		t.Error(err)
	}
	testkit.Must(t, n.Tiers().Set(n.call(), "t", nil))
}

func TestATopicWithALongBacklogOrARefusalStarvesNoOther(t *testing.T) {
	t.Parallel()
	n := newNode(t, newBucket())
	n.SetTierFileBytes(1 << 10)
	n.started()
	topics := []string{"refused", "long", "short"}
	n.bucket.intercept(frozen) // until all are due
	for _, topic := range topics {
		n.create(topic, 1)
		n.produce(topic, 0, 1)
	}
	n.produce("long", 0, 99, noise(2<<10)...)
	for _, topic := range topics {
		n.tier(topic, time.Millisecond)
	}
	testkit.Must(t, n.Kill())
	var before atomic.Int64 // files, when the short topic has its turn
	n.bucket.intercept(func(_ context.Context, verb, name string, do func() error) error {
		if strings.HasPrefix(name, "refused/") {
			return errors.New("access denied")
		}
		if verb == "put" && strings.HasPrefix(name, "short/") {
			before.Store(int64(len(n.bucket.names())))
		}
		return do()
	})
	n.started().awaitUploaded("long")
	n.awaitUploaded("short")
	n.awaitState("refused", tier.StateFailing)
	n.mustHold("long", span(0, 100))
	if files := len(n.files("long")); before.Load() > 2 || files < 10 {
		t.Errorf("the short topic came after %d of %d files", before.Load(), files)
	}
}

func TestADamagedSegmentStopsOnlyItsTopic(t *testing.T) {
	testkit.Slow(t)
	n := start(t)
	n.create("t", 1)
	n.produce("t", 0, 1)
	n.produce("t", 0, 1, []byte(" is damaged")...)
	n.create("filler", 1)
	for range 10 { // beyond the first segment
		n.produce("filler", 0, 1, noise(900<<10)...)
	}
	testkit.Must(t, n.Stop())
	n.damage([]byte(" is damaged"))
	n.started().tier("t", time.Millisecond)
	if st := n.awaitState("t", tier.StateFailing); !strings.Contains(st.Reason, "partition 0: offset") {
		t.Errorf("%+v", st)
	}
	n.mustHaveLogged("tiering is failing")
	n.settle()
}

// damage flips a bit in the first place where a segment of a stopped node has a text.
func (n *node) damage(text []byte) {
	n.t.Helper()
	for _, name := range slices.Sorted(slices.Values(n.Disk().Paths())) {
		data, _ := n.Disk().Get(name)
		if i := bytes.Index(data, text); i >= 0 && strings.HasSuffix(name, ".aof") {
			data[i] ^= 1
			n.Disk().Put(name, data)
			return
		}
	}
	n.t.Fatalf("no segment has %q", text)
}

func TestAFullDiskDoesNotStopUploads(t *testing.T) {
	n := start(t)
	n.create("t", 1)
	n.tier("t", 0)
	n.Disk().SetSpace(0)
	for {
		line := slices.Concat(valueOf(0, n.next("t", 0)), bytes.Repeat([]byte("."), 100<<10))
		if _, err := n.client.Produce("t", 0, line); err != nil {
			break
		}
	}
	n.Pass(tier.UploadDefault)
	n.awaitUploaded("t")
	n.mustHold("t", span(0, n.next("t", 0)))
}

func TestFullMemoryIsReportedUntilATopicCanBegin(t *testing.T) {
	n := start(t)
	n.create("t", 1)
	n.tier("*", time.Millisecond)
	n.SetMemoryFull(true)
	n.produce("t", 0, 1)
	if st := n.awaitState("t", tier.StateFailing); !strings.Contains(st.Reason, "emory is full") {
		t.Errorf("%+v", st)
	}
	n.SetMemoryFull(false)
	n.awaitHolds("t", span(0, 1))
}

func TestMemoryIsCountedAndReleased(t *testing.T) {
	n := start(t).withFiles(1)
	var during atomic.Int64
	tiers := n.Tiers()
	n.bucket.intercept(func(_ context.Context, _, _ string, do func() error) error {
		during.Store(tiers.MemoryBytes())
		return do()
	})
	n.produce("t", 0, 1, noise(200<<10)...)
	n.awaitUploaded("t")
	testkit.Eventually(t, "it is released", func() bool { return tiers.MemoryBytes() < 1<<10 })
	if during.Load() < 100<<10 {
		t.Errorf("%d bytes during the upload", during.Load())
	}
}

func TestAFailoverGoesOnWithAPendingUpload(t *testing.T) {
	c, n := startCluster(t)
	b := n.bucket
	on := func(s *servertest.Server) *node { return &node{s, t, b, s.Connect(t)} }
	n.withFiles(1)
	b.intercept(frozen)
	n.produce("t", 0, 10)
	testkit.Eventually(t, "it uploads", func() bool { return b.count("put") == 2 })
	b.intercept(nil)
	c.Lead(c.Nodes[1])
	n = on(c.Machine(c.Nodes[1]))
	n.awaitUploaded("t")
	n.mustHold("t", span(0, 20))

	n.deleteBefore("t", 0, 15)
	if kept := on(c.Machine(c.Nodes[2])).erase(); kept != "" { // a follower waits for the leader
		t.Error(kept)
	}
	n.mustHold("t", span(15, 20))
}
