package server

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const journalRecordBytes = 400 << 10 // ten fill a segment

// journalStore is a store with its maintenance and one pipeline. The test stands in for the loops.
type journalStore struct {
	*testing.T
	clock.Ages
	o      *Options
	st     *store
	thread *aof.Thread
	mu     sync.Mutex // held while a frame is durable but not applied, and for captures
}

func newJournalStore(t *testing.T, args ...string) *journalStore {
	j := &journalStore{T: t, Ages: clock.Trusted(time.Now)}
	j.o = storeOptions(t, append(args, "--loops=2", "--shards=2")...)
	j.o.Clock = clock.System{}
	j.open()
	t.Cleanup(j.crash)
	for _, name := range []string{"out", "in"} {
		j.commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
			_, err := s.Catalogue().CreateTopic(b, engine.TopicSpec{Name: name, Partitions: 1})
			return err
		})
	}
	spec := &engine.PipelineSpec{Name: "p", Text: []byte("{}"), Into: record.Stream{Topic: 1}}
	spec.Inputs = []engine.PipelineInput{{Topic: 2, All: true}}
	j.commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Pipelines().Create(func(int) (*record.Batch, error) { return b, nil }, spec)
		return err
	})
	return j
}

func (j *journalStore) open() {
	j.st = mustOpen(j.T, j.o)
	j.thread = j.st.log.NewThread(aof.ThreadOptions{})
	j.st.checkpoints.capture.Store(new(func(done func([]*engine.Capture)) {
		j.mu.Lock()
		defer j.mu.Unlock()
		done(j.st.captureStopped())
	}))
	j.st.maintenance.Start(j)
}

// crash closes the store without its last checkpoint.
func (j *journalStore) crash() {
	if j.thread == nil {
		return
	}
	j.st.end()
	j.st.maintenance.Stop()
	j.thread.Close()
	j.thread = nil
	testkit.Must(j, j.st.log.Close())
}

func (j *journalStore) LiveSnapshots(done func([]engine.LiveSnapshot)) { done(nil) }
func (j *journalStore) Retained() (broker.Retained, error) {
	return broker.Retained{Streams: func(func(string) bool) {}}, nil
}
func (j *journalStore) Purge() (uint64, error) { return j.st.Applied(), nil }

func (j *journalStore) OwnCall() (*broker.Call, func()) { panic("bug: nothing is tiered") }

func (j *journalStore) WriteNoop() (uint64, error) {
	j.commit(j.st.engine.ShardOf(engine.KVStream(0)), func(s *engine.Shard, b *record.Batch) error {
		s.KV().AddNoop(b)
		return nil
	})
	return j.st.Applied(), nil
}

func (j *journalStore) commit(shard int, fill func(*engine.Shard, *record.Batch) error) {
	j.Helper()
	s, b := j.st.engine.Shard(shard), record.NewBatch()
	b.TimeMs = uint64(time.Now().Add(-time.Hour).UnixMilli())
	j.mu.Lock()
	defer j.mu.Unlock()
	testkit.Must(j, fill(s, b))
	testkit.Must(j, j.thread.Append([]*record.Batch{b}))
	j.thread.WaitDurable(b.Index)
	testkit.Must(j, s.Apply(b.Frame()))
}

// journalRecord begins with its offset. Compression halves it.
func journalRecord(offset uint64) []byte {
	value := make([]byte, journalRecordBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(offset)}).Read(value[:len(value)/2])
	copy(value, fmt.Sprintf("record %d;", offset))
	return value
}

func (j *journalStore) progress() engine.PipelineProgress {
	out := j.st.engine.TopicByID(1).Partition(0)
	return j.st.engine.Shard(out.Shard()).Steps().Progress(out, 1)
}

// save writes a state of so many steps. Each has a row, so that no segment dies as a whole.
func (j *journalStore) save(steps int) {
	out, from := j.st.engine.TopicByID(1).Partition(0), j.progress().JournalNext
	for i := range steps {
		g := j.progress()
		step := engine.PipelineStep{Pipeline: 1, Number: g.Steps, Saved: i == steps-1, SavedFrom: from}
		step.Records = [][]byte{journalRecord(g.JournalNext)}
		j.commit(out.Shard(), func(s *engine.Shard, b *record.Batch) error {
			return s.Steps().Add(b, out, &step, []record.Record{{Value: []byte("row")}})
		})
	}
}

func (j *journalStore) journal() record.Stream { return j.st.engine.PipelineByID(1).Journal() }

// want reads the journal, which must be that range.
func (j *journalStore) want(first, next uint64) {
	j.Helper()
	if g := j.progress(); g.JournalFirst != first || g.JournalNext != next || j.st.incomplete || j.st.log.Incomplete() {
		j.Fatalf("the progress is %+v, want %d to %d; incomplete: %v", g, first, next, j.st.incomplete)
	}
	reader := j.st.log.NewReader()
	defer reader.Close()
	at := first
	for at < next {
		before := at
		_, err := reader.Read(j.journal(), at, next, true, func(sec record.Section) bool {
			records := sec.Records()
			for r, ok := records.Next(); ok; r, ok = records.Next() {
				if sec.Base > at || !bytes.Equal(r.Value, journalRecord(at)) {
					j.Errorf("record %d is %.12q", at, r.Value)
				}
				at++
			}
			return true
		})
		if err != nil || at == before {
			j.Fatalf("the journal ends at %d, not at %d: %v", at, next, err)
		}
	}
}

// reclaimUpTo waits until the log holds no more of the journal than so many records.
func (j *journalStore) reclaimUpTo(s record.Stream, records uint64) {
	j.Helper()
	testkit.Eventually(j.T, "obsolete records are freed", func() bool {
		<-j.st.Reclaim()
		return j.st.log.BytesFrom(s, 0) <= records*(journalRecordBytes+1024)
	})
}

func (j *journalStore) checkpointBoth() {
	testkit.Eventually(j.T, "both checkpoints are new", j.st.CheckpointBoth)
}

func (j *journalStore) backUp() {
	j.crash()
	source, err := backup.OpenOffline(j.o.FS, j.o.Config.DataDir)
	testkit.Must(j, err)
	result, err := backup.Run(j.Context(), source, j.o.FS, "backup", backup.Options{})
	testkit.Must(j, errors.Join(err, source.Close()))
	if !result.OK() {
		j.Errorf("the backup has %+v", result.Findings)
	}
	j.open()
}

// files returns the paths of the store's files with an extension, oldest first.
func (j *journalStore) files(extension string) (paths []string) {
	names, err := j.o.FS.List(j.o.Config.DataDir)
	testkit.Must(j, err)
	for _, name := range names {
		if filepath.Ext(name) == extension {
			paths = append(paths, filepath.Join(j.o.Config.DataDir, name))
		}
	}
	slices.Sort(paths)
	return paths
}

func (j *journalStore) repair(r backup.Repair) (sound bool, report string) {
	var out strings.Builder
	r.FS = j.o.FS
	sound, err := r.Run(j.o.Config.DataDir, &out)
	testkit.Must(j, err)
	return sound, out.String()
}

func TestTheLogKeepsAJournalFromItsLastSave(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testJournalInLog(t, "off") })
	t.Run("cold", func(t *testing.T) { testJournalInLog(t, "1") })
}

func testJournalInLog(t *testing.T, compressAfter string) {
	t.Parallel()
	j := newJournalStore(t, "--compress-after="+compressAfter)
	j.save(15)
	firstSave := j.st.Applied()
	j.backUp()
	j.save(20)
	j.checkpointBoth()
	j.reclaimUpTo(j.journal(), 20)
	testkit.Eventually(t, "the live records are in cold segments", func() bool {
		j.st.maintenance.Wake()
		_, plain := j.st.log.Compressed()
		return compressAfter == "off" || plain >= 15*journalRecordBytes
	})
	j.want(15, 35)
	j.backUp()

	// The next save frees the records that both checkpoints refer to.
	j.checkpointBoth()
	j.save(1)
	j.reclaimUpTo(j.journal(), 5+1) // the active segment stays
	if j.st.Checkpoints().Newest == j.st.Applied() {
		t.Fatal("a checkpoint has the last save")
	}
	j.crash()
	if sound, report := j.repair(backup.Repair{}); !sound {
		t.Errorf("a check finds: %s", report)
	}
	j.open()
	j.want(35, 36)

	restore := func(index uint64) error {
		j.crash()
		j.o.Config.DataDir = fmt.Sprint("restored-", index)
		_, err := backup.Restore(j.o.FS, "backup", j.o.Config.DataDir, backup.Target{Index: &index})
		return err
	}
	for _, c := range []struct{ index, first, next uint64 }{
		{firstSave - 1, 0, 14}, {firstSave, 0, 15}, {firstSave + 20, 15, 35},
	} {
		testkit.Must(t, restore(c.index))
		j.open()
		j.want(c.first, c.next)
	}
	if restore(firstSave+19) == nil { // it may be refused, since the second point lacks the first save
		j.open()
		j.want(0, 34)
	}
}

func TestErasingRemovesObsoleteAndDeletedJournals(t *testing.T) {
	j := newJournalStore(t, "--compress-after=off")
	holds := func(offset int) (found bool) {
		for _, path := range j.files(".aof") {
			data, _ := j.o.FS.(*aoftest.MemFS).Get(path)
			found = found || bytes.Contains(data, fmt.Appendf(nil, "record %d;", offset))
		}
		return found
	}
	j.save(1)
	j.save(2)
	_, err := j.st.maintenance.Erase()
	testkit.Must(t, err)
	if holds(0) || !holds(1) {
		t.Errorf("the obsolete record is held: %v, and the live one: %v", holds(0), holds(1))
	}
	j.want(1, 3)
	j.commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Pipelines().Delete(func(int) (*record.Batch, error) { return b, nil }, []byte("p"))
		return err
	})
	_, err = j.st.maintenance.Erase()
	testkit.Must(t, err)
	if holds(1) || holds(2) {
		t.Error("the journal of a deleted pipeline is held")
	}
}

func TestALostSegmentOfAJournalIsFoundAndGivenUp(t *testing.T) {
	t.Parallel()
	j := newJournalStore(t, "--compress-after=off")
	j.save(35)
	j.checkpointBoth()
	j.backUp()
	j.crash()
	lose := func() { testkit.Must(t, j.o.FS.Remove(j.files(".aof")[1])) }
	lose()
	sound, report := j.repair(backup.Repair{})
	if sound || !strings.Contains(report, "the saved state of pipeline p") {
		t.Errorf("a check finds: %s", report)
	}
	j.repair(backup.Repair{From: "backup", Apply: true})
	j.open()
	j.want(0, 35)

	j.crash()
	lose()
	j.repair(backup.Repair{Cut: true, Apply: true})
	j.open()
	if gaps := j.st.engine.Gaps(j.journal(), 0); len(gaps) != 1 || j.st.incomplete {
		t.Errorf("the journal has the gaps %v; incomplete: %v", gaps, j.st.incomplete)
	}
	j.save(2)
	j.want(35, 37)
	j.reclaimUpTo(j.journal(), 2+10)
}
