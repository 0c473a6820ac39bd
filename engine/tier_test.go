package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

func tierPattern(glob string, to *TierSettings) func(*world) {
	return func(w *world) {
		_, err := w.catalogue().TierPattern(w.opener(), glob, to)
		testkit.Must(w.t, err)
	}
}

func (w *world) tier(name string, to *TierSettings) error {
	_, err := w.catalogue().TierTopic(w.opener(), w.e.Topic([]byte(name)), to)
	return err
}

func tierTopic(name string, to *TierSettings) func(*world) {
	return func(w *world) { testkit.Must(w.t, w.tier(name, to)) }
}

// putHead changes a copy of the topic's head, or a new one.
func (w *world) putHead(topic uint32, change func(*Manifest) *TierFile) error {
	old := w.e.Manifest(topic)
	next := Manifest{Topic: topic, Folder: "folder", Branch: "first"}
	if old != nil {
		next = *old
	} else if t := w.e.TopicByID(topic); t != nil {
		next.Name = t.Name()
	}
	_, _, err := w.catalogue().PutManifest(w.opener(), topic, old, &next, change(&next))
	return err
}

func withoutFile(change func(*Manifest)) func(*Manifest) *TierFile {
	return func(m *Manifest) *TierFile {
		change(m)
		return nil
	}
}

func changeHead(topic uint32, change func(*Manifest)) func(*world) {
	return func(w *world) { testkit.Must(w.t, w.putHead(topic, withoutFile(change))) }
}

// pendUpTo announces a file with the next messages of partition 0.
func pendUpTo(end uint64) func(*Manifest) {
	return func(m *Manifest) {
		part := TierPart{NewestMs: 7, End: TierEnd{Mark{end, 25 * end}, 8}}
		if len(m.Ends) > 0 {
			part.First = m.Ends[0].Offset
		}
		m.Pending = &TierFile{m.Next, fmt.Sprint("file-", m.Next), 300, end - part.First, 9, []TierPart{part}, 0}
	}
}

func finishPending(m *Manifest) *TierFile {
	f := m.Pending
	m.Pending, m.Ends = nil, []TierEnd{f.Parts[0].End}
	m.Next++
	m.Files++
	m.Bytes += f.Bytes
	return f
}

func beginUpload(topic uint32, end uint64) func(*world) { return changeHead(topic, pendUpTo(end)) }

func finishUpload(topic uint32) func(*world) {
	return func(w *world) { testkit.Must(w.t, w.putHead(topic, finishPending)) }
}

func (w *world) do(steps ...func(*world)) { w.run(steps) }

func (w *world) dropManifest(topic uint32) error {
	_, _, err := w.catalogue().PutManifest(w.opener(), topic, w.e.Manifest(topic), nil, nil)
	return err
}

// tieredWorld has the topic "t", with five messages in partition 0, of which two are in a file each.
func tieredWorld(t testing.TB, shards int) *world {
	w := newWorld(t, Config{Shards: shards})
	w.many(w.topic("t", 2).Partition(0), "", "a", "b", "c", "d", "e")
	w.commit()
	w.do(beginUpload(1, 1), finishUpload(1), beginUpload(1, 2), finishUpload(1))
	return w
}

// sampleTiers has every state of a rule, a head with every field, one of a deleted topic, and one that was dropped.
func sampleTiers(t testing.TB, shards int) *world {
	w := tieredWorld(t, shards)
	for _, name := range []string{"gone", "dropped", "off"} {
		w.topic(name, 1)
	}
	hourly := &TierSettings{3_600_000, 7_200_000, 500}
	w.do(tierPattern("*", hourly), tierPattern("o*,-old*", &TierSettings{}), tierPattern("x*", hourly),
		tierPattern("x*", nil), tierTopic("t", hourly), tierTopic("gone", hourly), tierTopic("off", nil),
		changeHead(2, func(*Manifest) {}), changeHead(3, func(*Manifest) {}), beginUpload(1, 4),
		changeHead(1, func(m *Manifest) {
			m.First, m.Skipped = 1, 6
			m.Evicted, m.Local = 1, []Mark{{1, 25}}
			m.Gone, m.Erased = []uint64{1}, []uint64{2, 0}
			m.Notes = []TierNote{{1000, []uint64{1, 0}}, {2000, []uint64{2}}}
		}))
	w.dropTopic("gone")
	w.dropTopic("dropped")
	testkit.Must(t, w.dropManifest(3))
	w.commit()
	return w
}

func TestWhichTierRuleATopicHas(t *testing.T) {
	w := sampleTiers(t, 2)
	for _, name := range []string{"gone", "old", "other", "t" + deadSuffix} {
		w.topic(name, 1)
	}
	all := TierRule{Glob: "*", TierSettings: TierSettings{3_600_000, 7_200_000, 500}}
	for name, want := range map[string]TierRule{
		"t": {Topic: 1, TierSettings: all.TierSettings}, "off": {Topic: 4, Off: true}, "gone": all, "old": all,
		"other": {Glob: "o*,-old*"}, "t" + deadSuffix: {},
	} {
		if got, found := w.e.TierRuleOf(w.e.Topic([]byte(name))); got != want || found != (want != TierRule{}) {
			t.Errorf("%s has %+v, want %+v", name, got, want)
		}
	}
	w.dropTopic("t") // which has evicted
	w.do(tierPattern("*", nil))
	if got, want := w.e.TierRules(), []TierRule{{Topic: 4, Off: true}, {Glob: "o*,-old*"}}; !slices.Equal(got, want) {
		t.Errorf("the rules are %+v, want %+v", got, want)
	}
}

func TestTurningOffWhatIsNotTieredLeavesNoTrace(t *testing.T) {
	w := newWorld(t, Config{})
	w.topic("t", 1)
	before := w.checkpoint()
	w.do(tierTopic("t", nil), tierPattern("t*", nil))
	if len(w.frames) != 1 || w.e.TiersInUse() || !bytes.Equal(before, w.checkpoint()) {
		t.Errorf("the log has %d frames", len(w.frames))
	}
}

func TestTieringConflictsInEitherOrder(t *testing.T) {
	changes := map[string]func(*world) error{
		"rule": func(w *world) error { return w.tier("t", &TierSettings{}) },
		"file": func(w *world) error { return w.putHead(1, withoutFile(pendUpTo(1))) },
		"compaction": func(w *world) error {
			_, err := w.catalogue().SetCompaction(w.open[CatalogueShard], []byte("t"), DefaultCompaction())
			return err
		},
		"unfinished": func(w *world) error {
			return w.catalogue().SetRetention(w.open[CatalogueShard], new(onlyUnfinished("t", true)))
		},
	}
	for _, pair := range []string{
		"rule compaction", "compaction rule", "rule unfinished", "unfinished rule",
		"file compaction", "compaction file",
	} {
		for _, fate := range []string{"applied", "in flight", "rolled back"} {
			w := newWorld(t, Config{Shards: 2})
			w.many(w.topic("t", 1).Partition(0), "", "a")
			w.commit()
			first, second, _ := strings.Cut(pair, " ")
			testkit.Must(t, changes[first](w))
			switch fate {
			case "applied":
				w.commit()
			case "rolled back":
				w.start(w.e)
				w.coordinator().Rollback()
			}
			err := changes[second](w)
			_, conflicts := err.(ConflictError)
			if refused := conflicts || errors.Is(err, ErrUntierable); refused == (fate == "rolled back") {
				t.Errorf("%s after %s that is %s: %v", second, first, fate, err)
			}
		}
	}
}

func TestTieringConflictsEndWithTheirCause(t *testing.T) {
	w := tieredWorld(t, 1)
	retain := func(on bool) func(*world) {
		return func(w *world) {
			testkit.Must(t, w.catalogue().SetRetention(w.open[CatalogueShard], new(onlyUnfinished("t", on))))
		}
	}
	w.do(tierPattern("*", &TierSettings{}), retain(true), retain(false), tierTopic("t", &TierSettings{}),
		tierTopic("t", nil))
	if w.catalogue().TryCompaction(w.e.TopicByID(1)) == nil {
		t.Error("a topic with files can be compacted")
	}
	w.do(changeHead(1, func(m *Manifest) { m.First, m.Files = 2, 0 }))
	testkit.Must(t, w.catalogue().TryCompaction(w.e.TopicByID(1)))
	w.do(createTopic(TopicSpec{Name: "rocket", Partitions: 1, Mode: Rocket}))
	if err := w.tier("rocket", &TierSettings{}); !errors.Is(err, ErrUntierable) {
		t.Errorf("a rocket topic: %v", err)
	}
}

func TestAHeadOnlyMovesForward(t *testing.T) {
	w := sampleTiers(t, 1)
	finishing := func(change func(*Manifest, *TierFile)) func(*Manifest) *TierFile {
		return func(m *Manifest) *TierFile {
			m.Pending = new(*m.Pending)
			f := finishPending(m)
			change(m, f)
			return f
		}
	}
	for name, change := range map[string]func(*Manifest) *TierFile{
		"another folder":            withoutFile(func(m *Manifest) { m.Folder = "other" }),
		"a lower floor":             withoutFile(func(m *Manifest) { m.First = 0 }),
		"a floor above the end":     withoutFile(func(m *Manifest) { m.First = 3 }),
		"a number without an entry": withoutFile(func(m *Manifest) { m.Next, m.Pending = 3, nil }),
		"lower ends":                withoutFile(func(m *Manifest) { m.Ends = nil }),
		"fewer skipped":             withoutFile(func(m *Manifest) { m.Skipped = 0 }),
		"less gone":                 withoutFile(func(m *Manifest) { m.Gone = []uint64{0} }),
		"less erased":               withoutFile(func(m *Manifest) { m.Erased = nil }),
		"fewer evicted files":       withoutFile(func(m *Manifest) { m.Evicted = 0 }),
		"a lower local floor":       withoutFile(func(m *Manifest) { m.Local = nil }),
		"an evicted pending file":   withoutFile(func(m *Manifest) { m.Evicted = 3 }),
		"evicted before its upload": withoutFile(func(m *Manifest) { m.Local = []Mark{{Offset: 3}} }),
		"too many notes":            withoutFile(func(m *Manifest) { m.Notes = make([]TierNote, TierNotesMax+1) }),
		"future messages":           withoutFile(pendUpTo(6)),
		"a future partition":        withoutFile(func(m *Manifest) { m.Ends = append(m.Ends, TierEnd{}, TierEnd{}) }),
		"a wrong pending number":    withoutFile(func(m *Manifest) { m.Pending = &TierFile{Name: "f"} }),
		"an entry again":            finishing(func(_ *Manifest, f *TierFile) { f.Number-- }),
		"offsets again":             finishing(func(_ *Manifest, f *TierFile) { f.Parts = make([]TierPart, 1) }),
		"ends within the file":      finishing(func(m *Manifest, _ *TierFile) { m.Ends[0].Offset-- }),
		"a file without a name":     finishing(func(_ *Manifest, f *TierFile) { f.Name = "" }),
	} {
		if err := w.putHead(1, change); !errors.Is(err, ErrBadManifest) || !w.open[CatalogueShard].Empty() {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if err := w.dropManifest(1); !errors.Is(err, ErrBadManifest) {
		t.Errorf("dropped before its topic: %v", err)
	}
	if err := w.putHead(3, withoutFile(func(*Manifest) {})); err != ErrNoTopic {
		t.Errorf("made again after its topic: %v", err)
	}
	old := w.e.Manifest(1)
	w.do(finishUpload(1))
	if _, _, err := w.catalogue().PutManifest(w.opener(), 1, old, old, nil); err != ErrManifestChanged {
		t.Errorf("from an old head: %v", err)
	}
}

func TestTheLargestHeadFitsItsLimit(t *testing.T) {
	const most = math.MaxUint64
	text, offsets := strings.Repeat("n", tierTextBytesMax), slices.Repeat([]uint64{most}, TopicPartitionsMax)
	end := TierEnd{Mark{most, most}, most}
	f := &TierFile{most, text, most, most, most, slices.Repeat([]TierPart{{most, most, end}}, TopicPartitionsMax), 0}
	m := Manifest{
		1, text[:NameBytesMax], text, text, most, most, slices.Repeat([]TierEnd{end}, TopicPartitionsMax), f,
		most, most, most, slices.Repeat([]TierNote{{most, offsets}}, TierNotesMax), offsets, offsets,
		most, slices.Repeat([]Mark{end.Mark}, TopicPartitionsMax), most, true,
	}
	body, key := m.appendTo(nil), (&TierFile{OldestMs: most}).entryKey()
	if size := len(body) + len(key) + len(f.entryIn(text)) + manifestOverheadBytes; size > ManifestBytesMax {
		t.Errorf("it takes %d bytes, not at most %d", size, ManifestBytesMax)
	}
	if got, err := readManifestCommand(&record.Section{Base: 1, Body: body}); !reflect.DeepEqual(got, &m) {
		t.Errorf("it does not come back: %v", err)
	}
}

func TestAManifestOutlivesItsTopic(t *testing.T) {
	w, s := tieredWorld(t, 3), ManifestStream(1)
	check := func(when string, floor uint64, kept bool) {
		t.Helper()
		for _, e := range []*Engine{w.e, w.recovered(Config{Shards: 2}, w.checkpoint(), len(w.frames))} {
			if got, is := e.NeededFrom(s); got != floor || is != kept {
				t.Errorf("%s, entries are needed from %d: %v", when, got, is)
			}
		}
		for sec := range w.sections {
			if sec.Type == record.SectionManifest && len(sec.Body) > 0 && w.e.Obsolete(sec, nil) == kept {
				t.Errorf("%s, a head is obsolete: %v", when, kept)
			}
		}
	}
	check("at first", 0, true)
	if _, kept := w.e.NeededFrom(ManifestStream(2)); !kept {
		t.Error("the entries of a topic that is not applied yet are dead")
	}
	w.dropTopic("t")
	check("without the topic", 0, true)
	w.do(changeHead(1, func(m *Manifest) { m.First = 1 }))
	check("without a file", 1, true)
	if w.e.TopicBytes() < manifestBytes {
		t.Errorf("the head counts as %d bytes", w.e.TopicBytes())
	}
	testkit.Must(t, w.dropManifest(1))
	w.commit()
	check("after the drop", 0, false)
	if w.e.TopicBytes() != 0 || bytes.Contains(w.checkpoint(), []byte("folder")) {
		t.Errorf("%d bytes are left", w.e.TopicBytes())
	}
}

func TestOnlyRemovedTierPatternsAreObsolete(t *testing.T) {
	w := sampleTiers(t, 1)
	for sec := range w.sections {
		if sec.Type == record.SectionTierRule && w.e.Obsolete(sec, nil) != bytes.Contains(sec.Body, []byte("x*")) {
			t.Errorf("%q is obsolete: %v", sec.Body, w.e.Obsolete(sec, nil))
		}
	}
}

// Another shard's part may be older or newer than that of the catalogue, and know other topics.
func TestTiersInAFuzzyCheckpoint(t *testing.T) {
	w := sampleTiers(t, 2)
	capture := func(shard, index int) *Capture {
		e := New(Config{Shards: 2})
		for i := 1; i <= index; i++ {
			testkit.Must(t, e.ApplyReplay(w.frame(i)))
		}
		return e.Shard(shard).Capture()
	}
	for a := range len(w.frames) + 1 {
		for b := range len(w.frames) + 1 {
			checkpoint := EncodeCaptures([]*Capture{capture(0, a), capture(1, b)})
			sameState(t, w.e, w.recovered(Config{Shards: 3}, checkpoint, min(a, b)))
		}
	}
	if reach := w.recovered(Config{}, w.checkpoint(), len(w.frames)).Reach(); reach != uint64(len(w.frames)) {
		t.Errorf("the checkpoint reaches %d of %d frames", reach, len(w.frames))
	}
}

// salvaged goes on from a repair of the log without the frames of a hole. Only records are left of those up to bare.
func (w *world) salvaged(checkpoint []byte, h Hole, bare uint64) (lost string) {
	w.t.Helper()
	v, end := NewSalvager(w.recovered(Config{}, checkpoint, len(w.frames))), uint64(len(w.frames))
	for index := uint64(1); index <= end; index++ {
		f := w.frame(int(index))
		if index < h.First || index > h.Last {
			testkit.Must(w.t, errors.Join(v.NotePresent(f), v.Apply(f)))
		} else if index <= bare {
			testkit.Must(w.t, v.NotePresent(f))
		}
	}
	report, err := v.Finish(Damage{End: end, Holes: []Hole{h}})
	testkit.Must(w.t, err)
	w.start(w.recovered(Config{Shards: 2}, checkpointOf(v.Engine), len(w.frames)))
	if missing := w.e.Missing(v.heldEnds); missing != "" {
		w.t.Fatalf("%+v: a start misses %s", h, missing)
	}
	return strings.Join(report, "\n")
}

func TestNoRepairReusesAFileNumberOrAnUploadedOffset(t *testing.T) {
	testkit.Slow(t)
	end := uint64(len(sampleTiers(t, 1).frames))
	for first := uint64(1); first <= end; first++ {
		for last := first; last <= end; last++ {
			for _, bare := range []uint64{0, end} {
				w := sampleTiers(t, 1)
				h := Hole{First: first, Last: last, BytesMax: 1000}
				w.salvaged(nil, h, bare)
				m, p := w.e.Manifest(1), partitionT(w.e)
				if m == nil {
					continue // the next one has another folder
				}
				if m.Folder == "folder" && m.Next <= 2 && (m.Pending == nil || m.Pending.Name != "file-2") {
					t.Fatalf("%+v: the next file is number %d", h, m.Next)
				}
				for _, note := range m.Notes {
					if note.Floors[0] > p.Floor() {
						t.Fatalf("%+v: kept messages count as deleted: %+v", h, note)
					}
				}
				if reached := m.reached(); len(reached) > 0 && reached[0] > p.Next() {
					t.Fatalf("%+v: offsets up to %d count as uploaded, of %d", h, reached[0], p.Next())
				}
				if m.Pending != nil {
					w.do(finishUpload(1))
				}
				w.do(beginUpload(1, p.Next()), finishUpload(1))
			}
		}
	}
}

func TestWhatARepairSaysOfManifests(t *testing.T) {
	s := ManifestStream(1)
	ends := func(next uint64) map[record.Stream]uint64 { return map[record.Stream]uint64{s: next} }
	for _, c := range []struct { // Frames 3 to 6 begin and finish two uploads.
		hole Hole
		bare uint64
		says string
		gaps []Gap
		next uint64
	}{
		{Hole{4, 4, 0, ends(1)}, 0, "the entries of tiered files 0 to 0 of topic t", []Gap{{0, 1}, {1, 2}}, 2},
		{Hole{5, 6, 0, ends(2)}, 0, "perhaps the last uploads of topic t", []Gap{{1, 3}}, 3},
		{Hole{5, 6, 0, ends(2)}, 6, "perhaps the last uploads of topic t", []Gap{{1, 3}}, 3},
		{Hole{3, 6, 0, ends(2)}, 0, "the list of the tiered files of topic t", []Gap{{2, 3}}, 3},
		{Hole{5, 5, 0, ends(1)}, 0, "log indexes 5 to 5", nil, 2},
	} {
		w := tieredWorld(t, 1)
		lost := w.salvaged(nil, c.hole, c.bare)
		if m := w.e.Manifest(1); !strings.Contains(lost, c.says) || !slices.Equal(w.e.Gaps(s, 0), c.gaps) ||
			m.Next != c.next || (m.Branch == "") != (m.Folder != "folder") {
			t.Errorf("%+v leaves %+v with gaps %v, and says:\n%s", c.hole, m, w.e.Gaps(s, 0), lost)
		}
	}
}

// The catalogue's part of a checkpoint is the newest, so its heads may count messages that the log has lost.
func TestAHeadAheadOfItsPartition(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	p := w.topic("t", 1).Partition(0)
	early := p.owner.Capture()
	w.many(p, "", "a", "b", "c")
	w.commit()
	w.do(beginUpload(1, 3), finishUpload(1))
	checkpoint := EncodeCaptures([]*Capture{w.coordinator().Capture(), early})
	lost := w.salvaged(checkpoint, Hole{First: 2, Last: 4, Ends: map[record.Stream]uint64{}}, 0)
	end := w.e.Manifest(1).Ends[0].Mark
	if got := partitionT(w.e).End(); got != end || end.Offset != 3 || !strings.Contains(lost, "offsets 0 to 2") {
		t.Errorf("the partition ends at %+v and its uploads at %+v, after:\n%s", got, end, lost)
	}
}

func FuzzReadTierFile(f *testing.F) {
	f.Add(sampleTiers(f, 1).e.Manifest(1).Pending.entryIn("folder"))
	f.Fuzz(func(t *testing.T, b []byte) {
		file, err := ReadTierFile(&record.Record{Value: b})
		if err != nil {
			return
		}
		if again, err := ReadTierFile(&record.Record{Value: file.entryIn("folder")}); !reflect.DeepEqual(again, file) {
			t.Fatalf("%+v comes back as %+v: %v", file, again, err)
		}
	})
}

func TestLookingUpTiersAllocatesNothing(t *testing.T) {
	w := sampleTiers(t, 1)
	w.do(retainByPattern("o*", 9))
	other := w.topic("other", 1)
	if n := testing.AllocsPerRun(10, func() {
		w.e.Manifest(1)
		w.e.TierRuleOf(other)
		w.e.PolicyByPattern("other")
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
