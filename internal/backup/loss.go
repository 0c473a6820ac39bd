package backup

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sort"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/internal/record"
)

// lossReport takes a log's frames and reports what is lost.
//
// The loss is the difference between what the state says the log has and what its frames hold. The state is the newest
// checkpoint plus a replay of the later frames. So damage that a checkpoint covers is known down to the offset, and
// costs nothing if those messages were deleted. A hole after the checkpoint can be assessed only from later frames and
// sidecars.
type lossReport struct {
	state *engine.Salvager
	after uint64 // index of the checkpoint
	held  map[record.Stream]*streamRanges
	lost  []string // for people, one loss each

	strict bool // replay as a start does, which makes up for nothing that is missing
}

// streamRanges is the records of one stream that were seen.
type streamRanges struct {
	ranges []aof.Range
	index  uint64 // of the last frame with any
}

func newLossReport(checkpoint uint64, payload []byte) (*lossReport, error) {
	// The server's settings are not known here, so no idempotency key is forgotten: its next start does that.
	e, err := restoreEngine(engine.Config{IdemWindowMs: 1 << 60, IdemKeysMax: engine.IdemKeysTotalMax}, payload)
	return &lossReport{
		state: engine.NewSalvager(e), after: checkpoint, held: make(map[record.Stream]*streamRanges),
	}, err
}

func restoreEngine(c engine.Config, payload []byte) (*engine.Engine, error) {
	e := engine.New(c)
	if payload == nil {
		return e, nil
	}
	return e, e.Restore(payload)
}

// salvage finds what can be read and tallies it. The report's state is then that of the log without what is lost.
func salvage(o repair.SalvageOptions) (*repair.Salvage, *lossReport, error) {
	s, err := repair.NewSalvage(o)
	if err != nil {
		return nil, nil, err
	}
	t, err := newLossReport(s.Checkpoint, s.State)
	if err != nil {
		return nil, nil, err
	}
	stateMs := t.state.Shard(0).TimeMs()
	err = s.Frames(func(f record.Frame) error {
		if f.Index == s.Reach && f.TimeMs < stateMs && s.MixesSources(f.Index) {
			return fmt.Errorf("%w: its index %d is older than the directory's checkpoint", ErrForeign, f.Index)
		}
		return t.frame(f)
	})
	if err == nil {
		err = t.finish(s.Holes(), s.End, s.EndUnknown)
	}
	if err == nil && len(s.FromBackup()) > 0 {
		err = s.DropFront(t.wanted())
	}
	return s, t, err
}

// lostOf describes what a backup's files lack of the log up to index.
func lostOf(copies []repair.BackupFile, index uint64) ([]string, error) {
	_, t, err := salvage(repair.SalvageOptions{FS: aof.OS(), Backup: copies, End: index})
	if err != nil {
		return nil, err
	}
	return t.lost, nil
}

func (t *lossReport) of(s record.Stream) *streamRanges {
	if t.held[s] == nil {
		t.held[s] = &streamRanges{}
	}
	return t.held[s]
}

func (t *lossReport) frame(f record.Frame) error {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type != record.SectionRecords {
			continue
		}
		h, next := t.of(sec.Stream), sec.Base+uint64(sec.Count)
		switch n := len(h.ranges); {
		case n == 0 || h.ranges[n-1].Next < sec.Base:
			h.ranges = append(h.ranges, aof.Range{First: sec.Base, Next: next})
		case h.ranges[n-1].Next == sec.Base:
			h.ranges[n-1].Next = next
		default:
			return fmt.Errorf(
				"the files come from two different histories: index %d repeats offset %d", f.Index, sec.Base)
		}
		h.index = f.Index
	}
	if f.Index <= t.after {
		return nil
	}
	if t.strict {
		return t.state.ApplyReplay(f)
	}
	return t.state.Apply(f)
}

func (t *lossReport) lose(format string, args ...any) {
	t.lost = append(t.lost, fmt.Sprintf(format, args...))
}

// finish describes what is lost and removes it from the state. end and endUnknown are as in repair.Salvage.
func (t *lossReport) finish(holes []repair.Hole, end uint64, endUnknown bool) error {
	for _, h := range holes {
		t.lose("log indexes %d to %d, with any commands and changes of keys or streams in them", h.First, h.Last)
		for s, next := range h.Ends {
			if err := t.state.Reserve(s, next, end+1); err != nil {
				return err
			}
		}
	}
	if err := cmp.Or(t.state.ReserveForQueues(end+1), t.state.ReserveForPipelines(end+1)); err != nil {
		return err
	}
	if endUnknown {
		t.lose("log indexes %d and later, if there were any", end+1)
	}
	for _, index := range slices.Compact(t.state.Dropped) {
		t.lose("a command at log index %d, which depends on a lost one", index)
	}
	for _, id := range t.state.Blank {
		t.lose("schema %d; its id now refers to a record without fields", id)
	}
	for _, id := range t.state.Unnamed {
		if topic := t.state.TopicByID(id); topic != nil {
			t.lose("the name and settings of a topic; its messages are kept in %s", topic.Name())
		}
	}
	for name, p := range partitions(slices.Values(t.state.Topics())) {
		for _, g := range missing(t.state.Engine, p, t.of(p.Stream()).ranges) {
			t.lose("%s offsets %d to %d", name, g.First, g.Next-1)
			t.state.GiveUp(p, g)
		}
		open, room := t.unknownEnd(p, holes, end)
		if open || endUnknown {
			t.lose("%s offsets %d and later", name, p.Next())
		}
		if g := (engine.Gap{First: p.Next(), Next: p.Next() + room}); room > 0 {
			if err := t.state.Reserve(p.Stream(), g.Next, end+1); err != nil {
				return err
			}
			t.state.GiveUp(p, g)
		}
	}
	t.finishKeys(end, len(holes) > 0 || endUnknown)
	t.finishStreams()
	return nil
}

// unknownEnd tells whether holes may have held a partition's last messages, and how many fit those in the log's middle.
func (t *lossReport) unknownEnd(p *engine.Partition, holes []repair.Hole, end uint64) (open bool, room uint64) {
	known := max(t.of(p.Stream()).index, t.state.TopicByID(p.Stream().Topic).Created())
	for _, h := range holes {
		if h.Last > known && h.Ends == nil {
			if open = true; h.Last < end {
				room += h.BytesMax / record.RecordHeaderBytes
			}
		}
	}
	return open, room
}

// finishKeys removes the keys whose values are lost. unknown means that any bucket may have lost changes.
func (t *lossReport) finishKeys(end uint64, unknown bool) {
	for bucket := range uint32(engine.KVBuckets) {
		gone := missingKeys(t.state.Engine, bucket, t.of(engine.KVStream(bucket)).ranges)
		for _, full := range slices.Sorted(maps.Keys(gone)) {
			namespace, key, _ := engine.SplitKVKey([]byte(full))
			t.lose("key %q of namespace %s, written up to log index %d", key, namespace, cmp.Or(t.after, end))
			t.state.GiveUpKey(bucket, []byte(full), gone[full])
		}
		if unknown || len(gone) > 0 {
			t.state.ResetWatchers(bucket, end+1)
		}
	}
}

// finishStreams gives up the appends of durable streams that are gone.
func (t *lossReport) finishStreams() {
	held := t.of(engine.StreamLog).ranges
	for _, loss := range t.state.GiveUpAppends(func(offset uint64) bool { return holds(held, offset) }) {
		if loss.Settings {
			t.lose("the content type and expiry of stream %s; its appends are kept", loss.Path)
		}
		if loss.Appends > 0 {
			t.lose("%d of the appends to stream %s", loss.Appends, loss.Path)
		}
	}
}

func holds(held []aof.Range, offset uint64) bool {
	i := sort.Search(len(held), func(i int) bool { return held[i].Next > offset })
	return i < len(held) && held[i].First <= offset
}

// wanted tells whether a section has records that are alive.
func (t *lossReport) wanted() func(*record.Section) bool {
	keys := engine.NewKVAlive(t.state.Shard(0).KVSnapshots())
	return func(sec *record.Section) bool {
		next := sec.Base + uint64(sec.Count)
		if engine.IsKVStream(sec.Stream) {
			return keys.Count(sec.Stream, sec.Base, next) > 0
		}
		floor, kept := t.state.NeededFrom(sec.Stream)
		return kept && floor < next
	}
}

// rebuild writes the salvage, with the report's state if the checkpoint that it has will not do.
func (t *lossReport) rebuild(s *repair.Salvage, r repair.RebuildOptions) error {
	if len(t.lost) > 0 || !s.Exact() {
		r.NewState = engine.EncodeCaptures([]*engine.Capture{t.state.Shard(0).Capture()})
		r.StateMs = t.state.Shard(0).TimeMs()
		if _, err := restoreEngine(engine.Config{}, r.NewState); err != nil {
			return fmt.Errorf("a server could not start from what is left: %w", err)
		}
	}
	return s.Rebuild(r)
}

// partitionName is formatted only when it is shown: every start walks all partitions.
type partitionName struct {
	topic  string
	number uint32
}

func (n partitionName) String() string {
	return fmt.Sprintf("topic %s partition %d", n.topic, n.number)
}

// partitions walks those whose messages are in the log, each with its name for people.
func partitions(topics iter.Seq[*engine.Topic]) iter.Seq2[partitionName, *engine.Partition] {
	return func(yield func(partitionName, *engine.Partition) bool) {
		for t := range topics {
			for n := range t.Partitions() {
				if t.Mode() != engine.Rocket && !yield(partitionName{t.Name(), n}, t.Partition(n)) {
					return
				}
			}
		}
	}
}

// missing lists the offsets of a partition that are neither held nor were given up earlier.
func missing(e *engine.Engine, p *engine.Partition, held []aof.Range) (gaps []engine.Gap) {
	at := p.Floor()
	held = append(slices.Clone(held), aof.Range{First: p.Next(), Next: p.Next()})
	for _, g := range e.Gaps(p.Stream(), at) {
		held = append(held, aof.Range(g))
	}
	slices.SortFunc(held, func(a, b aof.Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range held {
		if at < r.First && at < p.Next() {
			gaps = append(gaps, engine.Gap{First: at, Next: r.First})
		}
		at = max(at, r.Next)
	}
	return gaps
}

// missingKeys finds the keys of a bucket whose values are not held.
func missingKeys(e *engine.Engine, bucket uint32, held []aof.Range) map[string]engine.KVEntry {
	gone := make(map[string]engine.KVEntry)
	keys := e.Shard(e.ShardOf(engine.KVStream(bucket))).KV().Snapshot(bucket)
	keys.Ascend(nil, func(full []byte, at engine.KVEntry) bool {
		if !holds(held, at.Offset) {
			gone[string(full)] = at
		}
		return true
	})
	return gone
}

// Missing describes something that the state has but the open log lacks, judging by the ends of each stream, or returns
// "". Opening cannot detect a lost oldest segment, because it looks like one that was dropped. No loop may be running.
func Missing(e *engine.Engine, l *aof.Log) string {
	held := func(s record.Stream) []aof.Range {
		u, _ := l.Stream(s)
		return []aof.Range{{First: u.First, Next: u.Next}}
	}
	for name, p := range partitions(e.AllTopics()) {
		if p.Floor() == p.Next() {
			continue
		}
		if gaps := missing(e, p, held(p.Stream())); len(gaps) > 0 {
			return fmt.Sprintf("%s offsets %d to %d", name, gaps[0].First, gaps[0].Next-1)
		}
	}
	for bucket := range uint32(engine.KVBuckets) {
		h := held(engine.KVStream(bucket))
		if (h[0].First > 0 || h[0].Next == 0) && len(missingKeys(e, bucket, h)) > 0 {
			return "values of keys"
		}
	}
	if h := held(engine.StreamLog)[0]; h.Next == 0 && e.LacksAppends(engine.LostAppend) ||
		h.First > 0 && e.LacksAppends(h.First) {
		return "appends to streams"
	}
	return ""
}
