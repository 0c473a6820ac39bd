package engine

import (
	"bytes"
	"os"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// testdata/v1 to v3, groups, schemas and pipelines hold a log and checkpoints of former versions, and stay as they are
// for good: what was written once can be read by every later version. The log is that of sampleWorld with one shard, in
// the form of fuzzSeed; the checkpoints are of two shards. v3 is of version 2 with extension 1.

func golden(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// replayGolden wants a stored log to lead to want's state.
func replayGolden(t *testing.T, name string, want *world) {
	t.Helper()
	e := New(want.e.Config())
	fuzzFrames(golden(t, name), func(f record.Frame) bool {
		f.TimeMs = want.frame(int(f.Index)).TimeMs
		if err := e.ApplyReplay(f); err != nil {
			t.Fatal(err)
		}
		return true
	})
	sameState(t, want.e, e)
}

func TestLogOfVersion1(t *testing.T) {
	want := sampleWorld(t, 1)
	replayGolden(t, "v1/log", want)
	if !bytes.Equal(golden(t, "v1/log"), fuzzSeed(want)) {
		t.Fatal("commands are encoded differently now: a new version of the body is needed")
	}
}

// A log and a checkpoint with every kind of command about groups, of sampleGroups.
func TestGroupsOfVersion2(t *testing.T) {
	want := sampleGroups(t)
	replayGolden(t, "groups/log", want)
	e := New(Config{})
	if err := e.Restore(golden(t, "v3/groups")); err != nil {
		t.Fatal(err)
	}
	sameState(t, want.e, e)
	if !bytes.Equal(golden(t, "groups/log"), fuzzSeed(want)) ||
		!bytes.Equal(golden(t, "v3/groups"), want.checkpoint()) {
		t.Fatal("groups are encoded differently now: a new version is needed")
	}
	e = New(Config{})
	if err := e.Restore(golden(t, "groups/checkpoint")); err != nil {
		t.Fatal(err)
	}
	sameState(t, withoutSparseIndexs(want.e), withoutSparseIndexs(e))
}

func TestCheckpointsOfFormerVersions(t *testing.T) {
	want := sampleWorld(t, 2)
	for _, name := range []string{"v1/checkpoint", "v2/checkpoint"} {
		e := New(Config{IdemWindowMs: 1000})
		if err := e.Restore(golden(t, name)); err != nil {
			t.Fatal(name, err)
		}
		sameState(t, withoutSparseIndexs(sampleWorld(t, 2).e), withoutSparseIndexs(e))
	}
	e := New(Config{IdemWindowMs: 1000})
	if err := e.Restore(golden(t, "v3/checkpoint")); err != nil {
		t.Fatal(err)
	}
	sameState(t, want.e, e)
	if !bytes.Equal(golden(t, "v3/checkpoint"), want.checkpoint()) {
		t.Fatal("checkpoints are encoded differently now: a new version is needed")
	}
}

// Logs and checkpoints with schemas and with pipelines.
func TestSchemasAndPipelinesOfVersion2(t *testing.T) {
	for name, want := range map[string]*world{"schemas": sampleSchemas(t), "pipelines": samplePipelines(t, 1)} {
		t.Run(name, func(t *testing.T) { goldenLog(t, name, want) })
	}
}

// Pipelines of version 2, section types 44 and 45, and extension 45.
func TestJournalsOfVersion2(t *testing.T) { goldenLog(t, "journals", sampleJournals(t, 1)) }

// Section types 46 and 47, a manifest's entries, and extension 46.
func TestTiersOfVersion2(t *testing.T) { goldenLog(t, "tiers", sampleTiers(t, 1)) }

// Kinds 6 and 7 of section type 10, and extension 2 with patterns and its last byte.
func TestPatternsOfVersion2(t *testing.T) {
	w := newWorld(t, Config{})
	w.topic("o.eu.1", 2)
	w.topic("other", 1)
	w.join("g", "listing", "o.eu.1", "other")
	testkit.Must(t, w.joinPattern("eu", "o.*", "o.eu.*"))
	several := Member{ID: "several", SessionMs: 5000, Pattern: &Pattern{"*.1", []string{"o.eu.1", "o.us.*"}}}
	_, err := w.memberships().Join(w.opener(), []byte("g"), several)
	testkit.Must(t, err)
	w.commit()
	w.topic("o.us.1", 1)
	w.match()
	w.wantHas("g", "several", "o.us.1/0")
	goldenLog(t, "even", w)

	w.start(New(Config{})) // The same, from before commands asked for even shares.
	testkit.Must(t, w.e.Restore(golden(t, "patterns/checkpoint")))
	replayGolden(t, "patterns/log", w)
}

// Section type 43 before the first compressed section, and extension 43.
func TestCompressedInUseOfVersion2(t *testing.T) {
	const snappyOfOneRecord = "\x08\x1c" + "\x0e\x00\x00\x00\x01\x02v\x00"
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	for _, key := range []string{"", "key"} {
		m, _, err := p.owner.BeginProduce(w.open[p.Shard()], p, 1, []byte(key), key != "", ProduceOptions{})
		testkit.Must(t, err)
		m.AddCompressed(record.Compressed{
			Count: 1, Codec: 2, BaseMs: w.now, NewestMs: w.now, Data: []byte(snappyOfOneRecord),
			RecordBytes: record.RecordHeaderBytes + 1, PayloadBytes: 1, EncodedBytes: 8,
		})
		m.End()
		w.commit()
	}
	goldenLog(t, "compressed", w)
	if !w.recovered(Config{}, golden(t, "compressed/checkpoint"), len(w.frames)).CompressedInUse() {
		t.Error("the checkpoint does not say that the log has compressed sections")
	}
}

// goldenLog wants want's log and checkpoint to be those of a directory.
func goldenLog(t *testing.T, name string, want *world) {
	replayGolden(t, name+"/log", want)
	e := New(Config{})
	if err := e.Restore(golden(t, name+"/checkpoint")); err != nil {
		t.Fatal(err)
	}
	sameState(t, want.e, e)
	if !bytes.Equal(golden(t, name+"/log"), fuzzSeed(want)) ||
		!bytes.Equal(golden(t, name+"/checkpoint"), want.checkpoint()) {
		t.Fatal("they are encoded differently now: a new version is needed")
	}
}

// withoutSparseIndexs is e as a version knows it that had none.
func withoutSparseIndexs(e *Engine) *Engine {
	for t := range e.catalogue.topics().all {
		for _, p := range t.partitions {
			p.index = nil
		}
	}
	return e
}

// Partitions of a checkpoint without sparse indexes go on, and can be cut.
func TestRetentionAfterAFormerVersion(t *testing.T) {
	w := sampleWorld(t, 1)
	e := w.recovered(Config{IdemWindowMs: 1000}, golden(t, "v2/checkpoint"), len(w.frames))
	w.start(e)
	p := e.Topic([]byte("a")).Partition(3)
	w.produce(p, "new", "")
	w.commit()
	total := p.Bytes()
	cut, err := p.owner.Floors().CutBefore(w.open[0], p, Mark{30, total - record.RecordHeaderBytes - 3})
	if err != nil || cut.Messages != 30 || cut.Bytes != total-record.RecordHeaderBytes-3 {
		t.Fatalf("%+v %v", cut, err)
	}
	w.commit()
	if p.Floor() != 30 || p.Bytes() != record.RecordHeaderBytes+3 {
		t.Fatalf("floor %d bytes %d", p.Floor(), p.Bytes())
	}
	sameState(t, e, w.recovered(Config{IdemWindowMs: 1000}, w.checkpoint(), len(w.frames)))
}
