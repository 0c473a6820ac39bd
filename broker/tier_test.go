package broker

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/broker/brokertest"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/test/testkit"
)

func TestAManifestFitsTheSmallestFrame(t *testing.T) {
	if most := BatchBytes - batchOverheadMax; engine.ManifestBytesMax > most {
		t.Errorf("a change may take %d bytes of %d", engine.ManifestBytesMax, most)
	}
}

func (f *fixture) firstHead(t *engine.Topic) (*engine.Manifest, error) {
	return f.call().PutManifest(t.ID(), nil, &engine.Manifest{Topic: t.ID(), Name: t.Name(), Folder: "f"}, nil)
}

func TestOneOfTwoChangesOfAHeadWins(t *testing.T) {
	f := newFixture(t, 1)
	old, err := f.firstHead(f.create("t", 1))
	testkit.Must(t, err)
	put := func(c *Call) error {
		next := *old
		next.Next++
		head, err := c.PutManifest(1, old, &next, &engine.TierFile{Name: "file"})
		if err == nil && head != f.Engine().Manifest(1) {
			return errors.New("the result is not the head")
		}
		return err
	}
	f.hold()
	first := f.begin(put)
	f.awaitCommits(1)
	second := f.begin(put)
	f.log.Set(func(l *brokertest.Log) { l.Hold = false })
	f.log.Release()
	testkit.Must(t, <-first)
	if err := <-second; err != ErrManifestChanged {
		t.Errorf("the second: %v", err)
	}
}

func TestManifestsLeaveTheLastSpaceToDeletions(t *testing.T) {
	var level atomic.Uint32
	f := newFixture(t, 1, func(o *Options) {
		o.Shortage, o.ShortBatchBytes = func() aof.Shortage { return aof.Shortage(level.Load()) }, aof.ShortBatchBytes
	})
	topic := f.create("t", 1)
	testkit.Must(t, f.call().SetTierRule("t", &engine.TierSettings{}))
	level.Store(uint32(aof.NoCommits))
	f.log.Set(func(l *brokertest.Log) { l.Refusal = aof.ErrNoSpace })
	head, err := f.firstHead(topic)
	testkit.Must(t, err)
	level.Store(uint32(aof.NoKeyDeletes))
	if _, err := f.call().PutManifest(1, head, head, nil); !errors.Is(err, problem.DiskFull) {
		t.Errorf("in the space for deletions: %v", err)
	}
	testkit.Must(t, f.call().SetTierRule("t", nil))
}

func TestRefusalsOfTiering(t *testing.T) {
	f, on := newFixture(t, 1), &engine.TierSettings{}
	f.create("t", 1)
	testkit.Must(t, f.call().SetTierRule("t", on))
	_, _, err := f.call().CreateTopic(engine.TopicSpec{Name: "rocket", Partitions: 1, Mode: engine.Rocket})
	testkit.Must(t, err)
	for i := range 16 {
		testkit.Must(t, f.call().SetTierRule(fmt.Sprint("x*", i), on))
	}
	unfinished := engine.RetentionUpdate{
		Scope: engine.OneTopic, Topic: []byte("t"), SetUnfinished: true, OnlyUnfinished: true, SetTTL: true,
	}
	_, retained := f.call().SetRetention(unfinished)
	configure := func(compaction engine.Compaction, u engine.RetentionUpdate) error {
		return f.call().ConfigureTopic("t", false, func(to *engine.TopicSpec) (engine.RetentionUpdate, error) {
			to.Compaction, to.Configs = compaction, "a=b\n"
			return u, nil
		})
	}
	for i, c := range [][2]error{
		{f.call().SetTierRule("rocket", on), problem.TierConflict},
		{f.call().SetTierRule("none", on), problem.UnknownTopic},
		{f.call().SetTierRule("a/*", on), problem.BadTopic},
		{f.call().SetTierRule("x*more", on), problem.LimitReached},
		{f.call().SetTierRule("x*0", &engine.TierSettings{UploadMs: 1}), nil},
		{retained, problem.TierConflict},
		{configure(engine.Compaction{}, unfinished), problem.TierConflict},
		{configure(engine.DefaultCompaction(), engine.RetentionUpdate{}), problem.CompactionConflict},
	} {
		if !errors.Is(c[0], c[1]) {
			t.Errorf("case %d: %v, want %v", i, c[0], c[1])
		}
	}
	f.create("later", 1)
	if configs := f.Engine().TopicByID(1).Configs(); configs != "" {
		t.Errorf("a refused change has left the configs %q", configs)
	}
}

func TestATieredPatternCannotBeGivenAway(t *testing.T) {
	f := newFixture(t, 1)
	testkit.Must(t, f.call().SetTierRule("eu.*", &engine.TierSettings{}))
	check := NameCheck{
		CheckDefined: func(string, string) error { return nil },
		CheckPolicy:  func(glob, setting, _ string) error { return errors.New(glob + " has " + setting) },
	}
	if err := check.catalogue(f.Engine()); fmt.Sprint(err) != "eu.* has tiering" {
		t.Error(err)
	}
}
