package tier_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
	"ayder/tier/parquetfile"
)

func (n *node) giveUp(file string) (tier.Loss, error) {
	return n.Tiers().GiveUp(n.call(), n.Broker().Engine().Topic([]byte("t")), file)
}

func (n *node) mustGiveUp(file, offsets string) tier.Loss {
	n.t.Helper()
	loss, err := n.giveUp(file)
	if err != nil || loss.OffsetsText() != offsets {
		n.t.Fatalf("%+v, %v; want %s", loss, err, offsets)
	}
	return loss
}

// loseSecond gives up the offsets 10 to 19, and returns the name of their file.
func (n *node) loseSecond() string {
	n.t.Helper()
	name := n.files("t")[1]
	n.bucket.remove(name)
	n.mustGiveUp(name, "0:10-19")
	return name
}

var withoutSecond = append(span(0, 10), span(20, 30)...)

// mustPassCheck stops the node.
func (n *node) mustPassCheck() {
	n.t.Helper()
	testkit.Must(n.t, n.Stop())
	log, err := backup.OpenOffline(n.Disk(), servertest.Dir)
	testkit.Must(n.t, err)
	defer log.Close()
	state, reader, err := log.State()
	testkit.Must(n.t, err)
	defer reader.Close()
	var out strings.Builder
	c := tier.Check{Store: n.bucket, State: state, Log: reader, Progress: func(_, _ uint64) {}}
	if sound, err := c.Run(n.t.Context(), &out); !sound || err != nil {
		n.t.Fatal(&out, err)
	}
}

func TestAFileThatIsGivenUpBlocksNothing(t *testing.T) {
	n := start(t).evicted(3)
	n.bucket.remove(n.files("t")[1])
	n.Pass(day)
	name := n.awaitLost(1).Missing[0].Name
	if loss := n.mustGiveUp(name, "0:10-19"); loss.Messages != 10 || loss.Problem != tier.FileMissing {
		t.Errorf("%+v", loss)
	}
	n.awaitLost(0)
	n.mustHaveLogged("messages=10 offsets=0:10-19")
	n.mustRead("t", withoutSecond)
	n.restart()
	n.mustRead("t", withoutSecond)
	n.mustPassCheck()

	n.started().produce("t", 0, 10)
	if st := n.awaitLocalOffset(40); st.MissingFiles+st.UnknownFiles > 0 || st.Files != 4 || len(n.prune("t")) > 0 {
		t.Errorf("%+v", st)
	}
	n.deleteBefore("t", 0, 15)
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
	n.mustHold("t", span(20, 40))
	n.deleteBefore("t", 0, 40)
	n.erase()
	if st := n.status("t"); st.Files+st.Bytes+st.EvictedBytes > 0 || len(n.files("t")) > 0 {
		t.Errorf("%+v, %v", st, n.files("t"))
	}
}

func TestOnlyALostFileIsGivenUp(t *testing.T) {
	n := start(t).evicted(3)
	n.tier("t", time.Millisecond)
	n.produce("t", 0, 10)
	n.awaitUploaded("t")
	n.deleteBefore("t", 0, 10)
	names := n.files("t")
	refused := func(file string, want error, text string) {
		t.Helper()
		before := n.bucket.snapshot()
		if _, err := n.giveUp(file); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, text)
		}
		gaps := n.Broker().Engine().Gaps(record.Stream{Topic: n.manifest("t").Topic}, 0)
		if len(gaps) > 0 || !maps.EqualFunc(before, n.bucket.snapshot(), bytes.Equal) {
			t.Fatalf("%s: the store has changed, or there are gaps: %v", text, gaps)
		}
	}
	refused(names[1], problem.TierConflict, "is intact")
	refused("x", problem.TierConflict, "no such file")
	refused(strings.Replace(names[1], ".parquet", "x.parquet", 1), problem.TierConflict, "no such file")
	n.bucket.remove(names[0])
	refused(names[0], problem.TierConflict, "not the only copy")
	n.bucket.remove(names[3])
	refused(names[3], problem.TierConflict, "not the only copy")
	n.bucket.intercept(failing("get", objstore.ErrArchived))
	refused(names[1], problem.TierConflict, "archived")
	n.bucket.intercept(failing("get", objstore.ErrUnavailable))
	refused(names[1], problem.TierUnavailable, "nothing is given up")

	// It is damaged, and then the store fails.
	n.bucket.set(names[1], flipped(n.bucket.snapshot()[names[1]]))
	gets := n.bucket.count("get")
	n.bucket.intercept(func(_ context.Context, _, _ string, do func() error) error {
		if n.bucket.count("get") > gets+1 {
			return objstore.ErrUnavailable
		}
		return do()
	})
	refused(names[1], problem.TierUnavailable, "nothing is given up")

	n.bucket.intercept(nil)
	n.HoldBackground() // so the call itself must notice
	n.bucket.unmount()
	refused(names[1], problem.TierConflict, "paused")
}

func TestGivingUpKeepsWhatCanBeRead(t *testing.T) {
	n := start(t, "--loops=4")
	n.create("t", 4)
	for p := range 4 {
		n.produce("t", p, 10)
	}
	n.Evict(t, "t")
	n.deleteBefore("t", 1, 3)
	name := n.files("t")[0]
	data := n.bucket.snapshot()[name]
	data = edited(t, name, data, func(offset uint64, _ *uint64, m *record.Record) bool {
		return !bytes.Equal(m.Value, valueOf(3, 5))
	})
	footer, err := parquetfile.Read(name, data, 1, nil)
	testkit.Must(t, err)
	for _, g := range footer.Groups {
		if g.Partition == 1 || g.Partition == 2 {
			data[g.Start+g.Size/2] ^= 1
		}
	}
	n.bucket.set(name, data)
	if loss := n.mustGiveUp(name, "1:3-9,2:0-9,3:5-5"); loss.Messages != 18 || loss.Kept != 19 {
		t.Errorf("%+v", loss)
	}
	n.mustHold("t", span(0, 10), nil, nil, append(span(0, 5), span(6, 10)...))
	n.mustRead("t", span(0, 10))
	n.mustPassCheck()
}

func TestGivingUpIsFinishedByASecondCall(t *testing.T) {
	n := start(t).evicted(3)
	name := n.files("t")[1]
	n.bucket.remove(name)
	n.bucket.intercept(failing("put", objstore.ErrUnavailable))
	if loss, err := n.giveUp(name); !errors.Is(err, problem.TierUnavailable) || loss.Messages != 10 {
		t.Fatalf("%+v, %v", loss, err)
	}
	n.bucket.intercept(nil)
	n.restart()
	n.mustRead("t", withoutSecond)
	n.awaitLost(1)
	n.mustGiveUp(name, "")
	n.awaitLost(0)
}

func TestAFileThatComesBackStaysAGapAndIsErased(t *testing.T) {
	n := start(t).evicted(3)
	before := n.bucket.snapshot()
	name := n.loseSecond()
	n.bucket.set(name, before[name])
	n.restart()
	n.mustRead("t", withoutSecond)
	n.deleteBefore("t", 0, 15)
	if kept, st := n.erase(), n.status("t"); kept != "" || st.MissingFiles+st.UnknownFiles > 0 {
		t.Errorf("%s%+v", kept, st)
	}
	n.mustHold("t", span(15, 30))
}

// Only the first ten are shown, and a listing finds the next.
func TestTheNextLostFileIsShown(t *testing.T) {
	testkit.Slow(t)
	n := start(t).evicted(12)
	names := n.files("t")
	for _, name := range names[:11] {
		n.bucket.remove(name)
	}
	n.Pass(day)
	n.awaitLost(11)
	n.mustGiveUp(names[0], "0:0-9")
	n.await("t", "all are shown", func(st tier.Status) bool { return st.LostFiles == 10 && len(st.Missing) == 10 })
}

func TestAGivenUpFileOutlivesRestoresAndRepairs(t *testing.T) {
	testkit.Slow(t)
	n := start(t, "--backup-to="+servertest.BackupDir).evicted(3)
	earlier := n.Broker().Applied()
	name := n.loseSecond()
	n.awaitBackup(n.Broker().Applied())
	testkit.Must(t, n.Stop())
	restoredFrom(n, backup.Target{}).started().mustRead("t", withoutSecond)

	undone := restoredFrom(n, backup.Target{Index: &earlier}).started()
	if _, err := undone.giveUp(name); !errors.Is(err, problem.TierConflict) {
		t.Error("before the resume:", err)
	}
	undone.resume("t")
	undone.mustGiveUp(name, "0:10-19")
	undone.mustRead("t", withoutSecond)
	testkit.Must(t, undone.Stop())

	n.started().tier("t", time.Hour)
	n.produce("t", 0, 1, []byte(" is lost")...)
	n.produce("t", 0, 1)
	testkit.Must(t, n.Stop())
	n.damage([]byte(" is lost"))
	n.repairAndResume()
	n.mustRead("t", append(slices.Clone(withoutSecond), 31))
	n.mustPassCheck()
}

func TestAGivenUpFileOutlivesItsLeader(t *testing.T) {
	testkit.Slow(t)
	c, n := startCluster(t, "AYDER_LOOPS=4")
	n.evicted(3)
	testkit.Eventually(t, "the version rises", func() bool { return n.Broker().Require(raftlog.VersionGaps) == nil })
	away := c.Nodes[2]
	c.Stop(away)
	n.loseSecond()
	c.Start(away)
	c.Lead(away)
	c.Crash(c.Nodes[0])
	for _, member := range c.Nodes[1:] {
		s := c.Machine(member)
		testkit.Eventually(t, "it has the gap", func() bool {
			gaps := s.Broker().Engine().Gaps(record.Stream{Topic: 1}, 0)
			return slices.Equal(gaps, []engine.Gap{{First: 10, Next: 20}})
		})
	}
	s := c.Machine(c.Leader())
	n = &node{s, t, n.bucket, s.Connect(t)}
	n.mustRead("t", withoutSecond)
	n.produce("t", 0, 10)
	if st := n.awaitLocalOffset(40); st.MissingFiles > 0 {
		t.Errorf("%+v", st)
	}
}
