package backup

import (
	"fmt"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/internal/record"
)

// lossReport takes a log's frames and reports what is lost.
//
// The state is the newest checkpoint plus a replay of the later frames. A hole after the checkpoint can be assessed
// only from later frames and sidecars.
type lossReport struct {
	state *engine.Salvager
	after uint64   // index of the checkpoint
	lost  []string // for people, one loss each

	lastMs uint64 // the time of the last frame
	intact uint64 // the last index, not counting a hole at the end, whose offsets may be given out again
	strict bool   // replay as a start does, which makes up for nothing that is missing
}

func newLossReport(checkpoint uint64, payload []byte) (*lossReport, error) {
	// The server's settings are not known here, so no idempotency key is forgotten: its next start does that.
	e, err := restoreEngine(engine.Config{IdemWindowMs: 1 << 60, IdemBytesMax: 1 << 60}, payload)
	return &lossReport{state: engine.NewSalvager(e), after: checkpoint}, err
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
	s, t, err := beginSalvage(o)
	if err != nil {
		return nil, nil, err
	}
	var lacking []engine.Range
	for _, r := range s.Lacking() {
		lacking = append(lacking, engine.Range(r))
	}
	t.state.NoteMissing(lacking)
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
		err = s.DropFront(t.state.HolesFrom(), t.wanted())
	}
	return s, t, err
}

// beginSalvage finds the files and loads the checkpoint. A backup's list may understate how far that reaches. Then an
// older one takes its place, or else the log counts as having reached that far, so that no index is used twice.
func beginSalvage(o repair.SalvageOptions) (*repair.Salvage, *lossReport, error) {
	s, err := repair.NewSalvage(o)
	if err != nil {
		return nil, nil, err
	}
	t, err := newLossReport(s.Checkpoint, s.State)
	if err != nil || t.state.Reach() <= s.End {
		return s, t, err
	}
	others := slices.DeleteFunc(slices.Clone(o.Backup), func(f repair.BackupFile) bool {
		return f.IsCheckpoint() && f.Last == s.Checkpoint
	})
	if o.End != 0 && len(others) < len(o.Backup) {
		o.Backup = others
		if older, t, err := beginSalvage(o); err != nil || len(older.Holes()) == 0 {
			return older, t, err
		}
	}
	s.End = t.state.Reach()
	return s, t, nil
}

// aheadOfLog describes the frames that a state reflects beyond the last index of its log, or returns "".
func aheadOfLog(e *engine.Engine, last uint64) string {
	if reach := e.Reach(); reach > last {
		return fmt.Sprintf("log indexes %d to %d, which its checkpoint reflects", last+1, reach)
	}
	return ""
}

// describeLoss describes what a backup's files lack of the log up to index.
func describeLoss(fsys aof.FS, copies []repair.BackupFile, index uint64) ([]string, error) {
	_, t, err := salvage(repair.SalvageOptions{FS: fsys, Backup: copies, End: index})
	if err != nil {
		return nil, err
	}
	return t.lost, nil
}

func (t *lossReport) frame(f record.Frame) error {
	t.lastMs = max(t.lastMs, f.TimeMs)
	if err := t.state.NotePresent(f); err != nil || f.Index <= t.after {
		return err
	}
	if t.strict {
		return t.state.ApplyReplay(f)
	}
	return t.state.Apply(f)
}

// finish describes what is lost and removes it from the state. end and endUnknown are as in repair.Salvage.
func (t *lossReport) finish(holes []repair.Hole, end uint64, endUnknown bool) (err error) {
	d := engine.Damage{Checkpoint: t.after, End: end, EndUnknown: endUnknown}
	t.intact = end
	for _, h := range holes {
		d.Holes = append(d.Holes, engine.Hole(h))
		if h.Last == end {
			t.intact = h.First - 1
		}
	}
	ahead := aheadOfLog(t.state.Engine, end)
	t.lost, err = t.state.Finish(d)
	if ahead != "" {
		t.lost = append(t.lost, ahead)
	}
	return err
}

// wanted reports whether a section has records that are alive.
func (t *lossReport) wanted() func(*record.Section) bool {
	live := engine.NewLiveRecords(t.state.Shard(0).LiveSnapshots(), nil)
	return func(sec *record.Section) bool {
		next := sec.Base + uint64(sec.Count)
		if engine.IsInternal(sec.Stream) {
			return live.Count(sec.Stream, sec.Base, next) > 0
		}
		floor, kept := t.state.LocalFrom(sec.Stream)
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

// Missing describes something that the state has but the open log lacks, judging by the ends of each stream, or returns
// "". It needs no marker of where the log begins, which a backup lacks. No loop may be running.
func Missing(e *engine.Engine, l *aof.Log) string {
	return e.Missing(func(s record.Stream) engine.Range {
		held := engine.Range(l.OffsetRange(s))
		if t := e.TopicByID(s.Topic); t != nil && t.MayHaveHoles() && l.Begin() <= t.Created() {
			held.First = 0 // no file is lost, so compaction has removed what is missing
		}
		return held
	})
}
