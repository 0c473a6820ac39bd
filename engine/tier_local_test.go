package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// evictUpTo is for files of one message each.
func evictUpTo(n uint64) func(*Manifest) {
	return func(m *Manifest) { m.Evicted, m.Local = n, []Mark{{n, 25 * n}} }
}

func TestTheLogNeedNotHoldEvictedMessages(t *testing.T) {
	w := tieredWorld(t, 2)
	w.do(tierTopic("t", &TierSettings{}), changeHead(1, evictUpTo(2)))
	if freed := w.e.Freed(); freed != 50 {
		t.Errorf("%d bytes are freed", freed)
	}
	for _, e := range []*Engine{w.e, w.recovered(Config{Shards: 3}, w.checkpoint(), len(w.frames))} {
		p := partitionT(e)
		needed, _ := e.NeededFrom(p.stream)
		local, _ := e.LocalFrom(p.stream)
		if needed != 0 || local != 2 || p.Bytes() != 125 || p.LocalBytes() != 75 || p.FirstLocal() != 2 {
			t.Errorf("needed from %d, local from %d, %d of %d bytes", needed, local, p.LocalBytes(), p.Bytes())
		}
		for first, lacks := range map[uint64]bool{2: false, 3: true} {
			firstOf := func(s record.Stream) uint64 { return map[record.Stream]uint64{p.stream: first}[s] }
			missing := e.Missing(func(s record.Stream) Range { return Range{firstOf(s), 5} })
			if before := e.NeededBefore(9, firstOf); (missing != "") != lacks || (len(before) > 0) != lacks {
				t.Errorf("a log from offset %d lacks %q, and %v at its front", first, missing, before)
			}
		}
	}
}

// The catalogue's part of a checkpoint has a local floor above all that the partition's part knows.
func TestALocalFloorAheadOfItsPartition(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	p := w.topic("t", 1).Partition(0)
	early, at := p.owner.Capture(), len(w.frames)
	w.many(p, "", "a", "b", "c")
	w.commit()
	w.do(tierTopic("t", &TierSettings{}), beginUpload(1, 3), finishUpload(1),
		changeHead(1, func(m *Manifest) { m.Evicted, m.Local = 1, []Mark{m.Ends[0].Mark} }))
	checkpoint := EncodeCaptures([]*Capture{w.coordinator().Capture(), early})
	e := w.recovered(Config{Shards: 2}, checkpoint, len(w.frames))
	if from, _ := e.LocalFrom(p.stream); from != 0 || e.LocalFloor(p.stream) != 3 || partitionT(e).LocalBytes() != 0 {
		t.Errorf("before the replay, the log may free up to %d", from)
	}
	sameState(t, w.e, w.recovered(Config{Shards: 2}, checkpoint, at))
}

func TestATopicThatHasEvictedStaysTiered(t *testing.T) {
	changes := map[string]func(*world) error{
		"off": func(w *world) error { return w.tier("t", nil) },
		"no pattern": func(w *world) error {
			_, err := w.catalogue().TierPattern(w.opener(), "t*", nil)
			return err
		},
		"unfinished": func(w *world) error {
			return w.catalogue().SetRetention(w.open[CatalogueShard], new(onlyUnfinished("t", true)))
		},
		"compaction": func(w *world) error {
			_, err := w.catalogue().SetCompaction(w.open[CatalogueShard], []byte("t"), DefaultCompaction())
			return err
		},
	}
	evict := func(w *world) error {
		return w.putHead(1, withoutFile(func(m *Manifest) {
			evictUpTo(2)(m)
			m.Files = 0 // or these alone would forbid compaction
		}))
	}
	for name, change := range changes {
		for _, applied := range []bool{false, true} {
			for _, order := range [][2]func(*world) error{{evict, change}, {change, evict}} {
				w := tieredWorld(t, 2)
				w.do(tierPattern("t*", &TierSettings{}), changeHead(1, func(m *Manifest) { m.Files = 0 }))
				testkit.Must(t, order[0](w))
				if evicts := w.e.hasEvicted(w.e.TopicByID(1)); applied || (!evicts && w.catalogue().Tiering() != nil) {
					w.commit() // the broker lets a manifest wait for a rule
				}
				if err := order[1](w); err == nil || errors.Is(err, ErrBadManifest) {
					t.Errorf("%s and an eviction, the first applied: %v: %v", name, applied, err)
				}
			}
		}
	}
	w := tieredWorld(t, 1)
	w.do(tierPattern("t*", &TierSettings{LocalMs: 1}), changeHead(1, evictUpTo(1)), tierPattern("*", &TierSettings{}),
		tierPattern("t*", nil), tierTopic("t", &TierSettings{}), tierPattern("*", nil))
}

// evictingWorld has four messages, each with a frame and a file of its own. Frames 3 to 6 have the messages, 8, 10, 12
// and 14 the entries. Frame 15 evicts two files.
func evictingWorld(t *testing.T, rule TierSettings) *world {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	w.do(tierTopic("t", &rule))
	for range 4 {
		w.many(p, "", "a")
		w.commit()
	}
	for n := range uint64(4) {
		w.do(beginUpload(1, n+1), finishUpload(1))
	}
	w.do(changeHead(1, evictUpTo(2)))
	return w
}

// repairedTiers goes on from a repair of the log. The checkpoint is of an index, and replay starts after it. Frames
// up to bare have no commands.
func (w *world) repairedTiers(checkpoint, bare uint64, without ...uint64) (lost string) {
	w.t.Helper()
	e, d := New(Config{}), Damage{Checkpoint: checkpoint, End: uint64(len(w.frames))}
	for index := range int(checkpoint) {
		testkit.Must(w.t, e.ApplyReplay(w.frame(index+1)))
	}
	v := NewSalvager(e)
	for index := uint64(1); index <= d.End; index++ {
		if slices.Contains(without, index) {
			d.Holes = append(d.Holes, Hole{First: index, Last: index, Ends: map[record.Stream]uint64{}})
			continue
		}
		testkit.Must(w.t, v.NotePresent(w.frame(int(index))))
		if index > max(checkpoint, bare) {
			testkit.Must(w.t, v.Apply(w.frame(int(index))))
		}
	}
	if bare > 0 { // the messages that are left prove their offsets
		v.index = d.End
		for s, h := range v.held {
			testkit.Must(w.t, v.reserve(s, h.ranges[len(h.ranges)-1].Next))
		}
	}
	report, err := v.Finish(d)
	testkit.Must(w.t, err)
	w.start(w.recovered(Config{Shards: 2}, checkpointOf(v.Engine), len(w.frames)))
	if missing := w.e.Missing(v.heldEnds); missing != "" {
		w.t.Fatalf("without %v, a start misses %s", without, missing)
	}
	return strings.Join(report, "\n")
}

func TestRepairOfEvictedMessages(t *testing.T) {
	limited := TierSettings{LocalMs: 1}
	for name, c := range map[string]struct {
		rule             TierSettings
		checkpoint, bare uint64
		without          []uint64
		want, says       string
	}{
		"evicted messages": {limited, 15, 0, []uint64{3, 4}, "local 2, uploaded 4, gaps [] []", ""},
		"the eviction's head": {
			limited, 14, 0, []uint64{3, 4, 15}, "local 2, uploaded 4, gaps [] [{4 5}]", "local copy",
		},
		"and perhaps its rule": {
			TierSettings{}, 14, 0, []uint64{3, 15}, "local 1, uploaded 4, gaps [] [{4 5}]", "0 to 0",
		},
		"all heads":            {limited, 2, 15, []uint64{3, 4}, "local 2, uploaded 2, gaps [] [{2 5}]", "0 to 1"},
		"the later heads":      {limited, 8, 15, []uint64{3, 4}, "local 2, uploaded 2, gaps [] [{2 4}]", "0 to 1"},
		"an uploaded message":  {limited, 15, 0, []uint64{5}, "local 3, uploaded 4, gaps [] []", "2 to 2"},
		"whose file is unread": {limited, 15, 0, []uint64{5}, "local 3, uploaded 4, gaps [] []", "keep a copy"},
		"of a topic that only uploads": {
			TierSettings{}, 14, 0, []uint64{5, 15}, "local 0, uploaded 4, gaps [{2 3}] [{4 5}]", "offsets 2 to 2",
		},
		"an evicted entry": {
			limited, 15, 0, []uint64{3, 4, 8}, "local 2, uploaded 4, gaps [{0 1}] [{0 1}]", "0 to 0, which were",
		},
		"one whose message is not freed yet": {
			limited, 15, 0, []uint64{3, 10}, "local 1, uploaded 1, gaps [] [{1 2} {2 4}]", "from file 1 on",
		},
		"a local entry": {
			limited, 15, 0, []uint64{3, 4, 12}, "local 2, uploaded 2, gaps [] [{2 3} {3 4}]", "from file 2 on",
		},
	} {
		w := evictingWorld(t, c.rule)
		lost := w.repairedTiers(c.checkpoint, c.bare, c.without...)
		m, s := w.e.Manifest(1), partitionT(w.e).stream
		got := fmt.Sprintf("local %d, uploaded %d, gaps %v %v",
			w.e.LocalFloor(s), m.Ends[0].Offset, w.e.Gaps(s, 0), w.e.Gaps(ManifestStream(1), 0))
		if got != c.want || !strings.Contains(lost, c.says) || m.Folder != "folder" || m.Evicted != w.e.LocalFloor(s) {
			t.Errorf("%s: %s, want %s; %+v after:\n%s", name, got, c.want, m, lost)
		}
	}
}

// Whichever frames are lost, a message is given up only if it or its entry is among them.
func TestEveryOffsetIsLocalFiledOrAGapAfterARepair(t *testing.T) {
	testkit.Slow(t)
	frames := []uint64{3, 4, 5, 6, 8, 10, 12, 14, 15}
	for set := range 1 << len(frames) {
		var without []uint64
		for i, index := range frames {
			if set>>i&1 == 1 {
				without = append(without, index)
			}
		}
		w := evictingWorld(t, TierSettings{LocalMs: 1})
		w.repairedTiers(14, 0, without...)
		m, s := w.e.Manifest(1), partitionT(w.e).stream
		for n := range uint64(4) {
			local, entry := !slices.Contains(without, 3+n), !slices.Contains(without, 8+2*n)
			filed := entry && w.e.SkipGaps(ManifestStream(1), n) == n
			switch evicted := n < w.e.LocalFloor(s); {
			case w.e.SkipGaps(s, n) != n:
				if local && entry {
					t.Fatalf("without %v, offset %d is given up", without, n)
				}
			case evicted && !filed, !evicted && !local, n < m.Ends[0].Offset && !filed:
				t.Fatalf("without %v, offset %d cannot be read or evicted: %+v", without, n, m)
			}
		}
	}
}

func TestARepairDeletesAgainWhatTheFilesHaveLost(t *testing.T) {
	w := evictingWorld(t, TierSettings{})
	p := partitionT(w.e)
	_, err := p.owner.Floors().CutBefore(w.open[p.Shard()], p, Mark{3, 75})
	testkit.Must(t, err)
	w.commit()
	w.do(changeHead(1, func(m *Manifest) { m.Gone = []uint64{3} }))
	w.repairedTiers(15, 0, 16)
	if p = partitionT(w.e); p.Floor() != 3 {
		t.Errorf("messages are kept from %d on, and their files are deleted up to 3", p.Floor())
	}
}

func TestARepairDoesNotAgeEvictedMessages(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	w.do(tierTopic("t", &TierSettings{LocalMs: 1}))
	for _, pauseMs := range []uint64{0, 1_000_000, 5000} {
		w.later(pauseMs)
		w.many(p, "", "a")
		w.commit()
	}
	w.do(beginUpload(1, 2), finishUpload(1),
		changeHead(1, func(m *Manifest) { m.Evicted, m.Local = 1, []Mark{{2, 50}} }))
	w.repairedTiers(3, 0, 4) // the second message is only in the file
	if floor := partitionT(w.e).index.expired(Policy{TTLMs: 500_000}, 3, w.now, 0, nil); floor > 1 {
		t.Errorf("retention deletes up to offset %d", floor)
	}
}

// Without its floor, a partition has messages that were skipped, and so are in no file.
func TestARepairKeepsTheEntriesOfEvictedFiles(t *testing.T) {
	w := newWorld(t, Config{})
	topic := w.topic("t", 2)
	w.do(tierTopic("t", &TierSettings{LocalMs: 1}))
	for _, p := range topic.partitions {
		w.many(p, "", "a")
		w.commit()
	}
	w.cutAt(topic.Partition(0), 1)
	cut, end := uint64(len(w.frames)), TierEnd{Mark: Mark{1, 25}}
	testkit.Must(t, w.putHead(1, func(m *Manifest) *TierFile {
		m.Next, m.Files = 1, 1
		m.Ends = []TierEnd{end, end}
		m.Evicted, m.Local = 1, []Mark{{}, end.Mark}
		return &TierFile{Name: "file", Bytes: 300, Messages: 1, Parts: []TierPart{{First: 1, End: end}, {End: end}}}
	}))
	w.commit()
	lost := w.repairedTiers(4, 0, 4, cut)
	if gaps := w.e.Gaps(ManifestStream(1), 0); len(gaps) > 0 {
		t.Errorf("the entries %v are given up:\n%s", gaps, lost)
	}
}

// The caller counts evicted messages by their files. After a repair, the partition's own count may lack them.
func TestAFloorCountsNoMoreBytesThanItsPartition(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	for range 4 {
		w.many(p, "", "a", "b")
		w.commit()
		w.later(10_000)
	}
	_, err := p.owner.Floors().CutBefore(w.open[p.Shard()], p, Mark{1, p.End().Bytes})
	testkit.Must(t, err)
	w.commit()
	sameState(t, w.e, w.recovered(Config{}, w.checkpoint(), len(w.frames)))
}

// Only an entry tells of the topic, and the frames after it may have had more messages.
func TestARepairReportsTheUnknownEndOfATopicThatItRecreates(t *testing.T) {
	w := evictingWorld(t, TierSettings{LocalMs: 1})
	v := NewSalvager(New(Config{}))
	testkit.Must(t, v.NotePresent(w.frame(8)))
	lost, err := v.Finish(Damage{End: 16, Holes: []Hole{{First: 1, Last: 15, BytesMax: 1000}}})
	testkit.Must(t, err)
	if !slices.Contains(lost, "topic recovered-1 partition 0 offsets 1 and later") {
		t.Errorf("lost: %q", lost)
	}
	if next := v.TopicByID(1).Partition(0).Next(); next < 4 {
		t.Errorf("offset %d is given out again", next)
	}
}

// The log still has the entries, and the gaps that the first repair has made of them are lost.
func TestASecondRepairUsesNoEntryThatTheFirstHasGivenUp(t *testing.T) {
	second := func(w *world, withHead bool, present ...int) *Manifest {
		v, end := NewSalvager(New(Config{})), len(w.frames)
		for _, index := range append(present, end) {
			testkit.Must(t, v.NotePresent(w.frame(index)))
		}
		d := Damage{End: uint64(end), Holes: []Hole{{First: 1, Last: uint64(end)}}}
		if withHead {
			testkit.Must(t, v.Apply(w.frame(end)))
			d.Holes[0].Last--
		}
		_, err := v.Finish(d)
		testkit.Must(t, err)
		return v.Manifest(1)
	}

	w := evictingWorld(t, TierSettings{LocalMs: 1})
	w.repairedTiers(15, 0, 12)
	w.do(changeHead(1, func(m *Manifest) { m.Branch = "second" }))
	if m := second(w, true, 8, 10, 14); m.whyNotAfter(m, nil) != "" {
		t.Errorf("the head can never change again, since %s", m.whyNotAfter(m, nil))
	}

	w = evictingWorld(t, TierSettings{})
	ends := []TierEnd{{Mark{1, 25}, 8}}
	w.e.setManifest(1, &Manifest{Topic: 1, Name: "t", Folder: "new", First: 4, Next: 4, Ends: ends})
	w.do(beginUpload(1, 4), finishUpload(1))
	if m := second(w, false, 8); m.Folder != "new" {
		t.Errorf("the files are looked for in %q", m.Folder)
	}
}
