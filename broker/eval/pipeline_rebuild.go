package eval

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query"
)

// A pipeline may have a watermark but lack messages of the windows that are open there: after a replacement that could
// not keep them, and after start = 'latest'. It then runs once more over those messages, up to its positions and its
// watermark, and writes nothing meanwhile. A save logs the result, so a restart before that begins again.

// rebuild is one that is in progress.
type rebuild struct {
	untilMs     []int64 // the event time that each source gets; may be noTime
	latestMs    []int64 // that it had; lower if a replacement allows more lateness
	wholeFromMs int64
	incomplete  bool // messages of the open windows are gone
	givenUp     bool // it reads none, because of damage
	written     bool // its messages have had their rows
}

// wholeFromMs is one of these until the rebuild.
const (
	pastUnread  = math.MaxInt64  // the watermark says which messages it needs
	pastDropped = pastUnread - 1 // it needs all that were read, because no window had closed yet
	pastWritten = pastUnread - 2 // all that were read have had their rows, and give the watermark
)

var errRebuildEnded = errors.New("the pipeline has changed while it rebuilt its open windows")

func (r *Executor) rebuildIsDue() bool {
	switch {
	case r.wholeFromMs < pastWritten || r.windows == nil:
		return false
	case r.wholeFromMs != pastUnread:
		return true
	case r.grouped:
		return r.watermark() != nil
	}
	return slices.Max(r.allLatest()) != noTime // a join's next message may already have a partner
}

// pastFor is wholeFromMs for a definition that does not get the state, which has these watermarks.
func (r *Executor) pastFor(d *definition, watermarkMs []int64) int64 {
	switch stateless := r.windows == nil || r.wholeFromMs == pastWritten; {
	case d.windows != nil && !d.grouped && (stateless || (d.over && !r.grouped && !r.hasTimesOf(d))):
		return pastWritten
	case stateless, r.wholeFromMs == pastUnread, r.startsAtLatest(0), !slices.Contains(watermarkMs, noTime):
		return pastUnread
	}
	return pastDropped
}

// hasTimesOf reports whether the watermarks of the running definition mean the same in d.
func (r *Executor) hasTimesOf(d *definition) bool {
	for i := range r.sources {
		was, _ := r.windows.TimeName(i)
		if now, _ := d.windows.TimeName(i); now != was {
			return false
		}
	}
	return true
}

// beforeFirstRow limits the first time that a source gets while a rebuild waits for a watermark. The rows that it would
// make due have to be rebuilt first.
func (r *Executor) beforeFirstRow(source int, ms int64) int64 {
	if r.wholeFromMs != pastUnread || r.rebuild != nil || r.windows == nil || r.latest(source) != noTime {
		return ms
	}
	if dueMs, due := r.windows.NextDue(source); due {
		return min(ms, dueMs-1)
	}
	return ms
}

// startsAtLatest reports whether the pipeline was created with start = 'latest'.
func (r *Executor) startsAtLatest(source int) bool {
	plan, err := ReadPlan(firstText(r.pipe.Spec()))
	return err == nil && plan.Sources()[source].Start == "latest"
}

func (r *Executor) beginRebuild() error {
	v := &rebuild{untilMs: r.watermarks(), latestMs: r.allLatest(), wholeFromMs: noTime}
	v.written = r.wholeFromMs == pastWritten
	for i := 0; v.written && i < len(r.sources); i++ {
		ms, err := r.lastReadMs(&r.sources[i])
		if err != nil && !errors.Is(err, problem.Damaged) { // which the rebuild meets too, and then gives up
			return err
		}
		if ms != noTime {
			v.untilMs[i], v.latestMs[i] = ms-r.windows.LatenessMs(), ms
		}
	}
	lowestMs := int64(math.MaxInt64)
	for i, ms := range v.untilMs {
		if ms != noTime {
			v.untilMs[i], lowestMs = ms+r.windows.LatenessMs(), min(lowestMs, ms)
		}
	}
	if r.wholeFromMs == pastDropped || lowestMs == math.MaxInt64 {
		lowestMs = noTime / 2 // before any time, with room to subtract
	}
	if err := r.startOver(v); err != nil {
		return err
	}
	r.schemas = uint32(len(r.env.Engine.Schemas()))
	fromMs, all := r.windows.NeedsFrom(lowestMs)
	for i := range r.sources {
		s, beforeStart := &r.sources[i], r.startsAtLatest(i)
		for _, c := range s.cursors {
			if err := r.stepBack(s, c, fromMs, all, beforeStart); err != nil {
				return r.giveUpRebuild(err)
			}
		}
	}
	v.incomplete = v.wholeFromMs > fromMs && (all || v.wholeFromMs > lowestMs)
	r.dropPages()
	return nil
}

// lastReadMs is the latest event time among the last messages that were read of a source, or noTime.
func (r *Executor) lastReadMs(s *pipeSource) (int64, error) {
	latestMs, presentMs := int64(noTime), int64(r.clockMs)+r.allowedLeadMs()
	for _, c := range s.cursors {
		from := max(c.read-min(c.read, mergeAheadMessages), min(c.partition.Floor(), c.read))
		last := mergeCursor{extent: c.between(from, c.read, r.headers)}
		pages := pager{fill: r.fill, clock: s.clock, most: mergeAheadMessages, bytes: scanPageBytes}
		times, err := pages.nextTimes(&last)
		if err != nil {
			return noTime, err
		}
		for _, ms := range times {
			if ms <= presentMs {
				latestMs = max(latestMs, ms)
			}
		}
	}
	return latestMs, nil
}

// startOver gives a rebuild an empty state, and nothing to read yet.
func (r *Executor) startOver(v *rebuild) error {
	d, err := r.compile(r.revision, r.text)
	if err != nil {
		return err
	}
	for i := range r.sources {
		s := &r.sources[i]
		s.previewed = true
		s.promisedMs, s.limitMs = v.untilMs[i], v.untilMs[i]
		for _, c := range s.cursors {
			if r.rebuild == nil {
				c.end = c.read
			}
			c.from, c.read = c.end, c.end
		}
	}
	r.use(d)
	r.upgrade()
	r.rebuild, r.previewing = v, false
	return nil
}

// giveUpRebuild goes on without the open windows if err is damage, which waiting does not heal. Damage that is still in
// the way then is a table's.
func (r *Executor) giveUpRebuild(err error) error {
	v := r.rebuild
	if !errors.Is(err, problem.Damaged) || v.givenUp {
		return err
	}
	v.givenUp = true
	v.wholeFromMs, v.incomplete = slices.Max(v.untilMs)+1, true
	return r.startOver(v)
}

// stepBack moves c to the first message that may have an event time from fromMs on. A message is not ahead of its
// arrival by more than the lead that the source has shown.
func (r *Executor) stepBack(s *pipeSource, c *pipeCursor, fromMs int64, all, beforeStart bool) error {
	v, first := r.rebuild, uint64(0)
	if !beforeStart {
		first = r.pipe.Position(&engine.PipelineProgress{}, c.source, c.topic, c.stream.Partition)
	}
	sinceMs := uint64(max(fromMs, 0))
	if s.clock != nil {
		sinceMs = uint64(max(fromMs-max(s.leadMs, r.allowedLeadMs())-pipeLeadMsMin, 0))
	}
	stored := c.between(min(max(first, c.partition.Floor()), c.read), c.read, r.headers)
	search := scan{Input: new(Input), engine: r.env.Engine, reader: r.reader, proceed: func() error { return nil }}
	from, err := search.seek(stored, sinceMs, func(_, timeMs, storedMs uint64) bool {
		return timeMs >= sinceMs || (s.clock != nil && storedMs >= sinceMs)
	})
	if err != nil {
		return err
	}
	if !all && from > stored.next {
		v.wholeFromMs = max(v.wholeFromMs, fromMs)
	}
	if first < stored.next {
		goneMs, err := r.deletedBefore(s, c, stored)
		if err != nil {
			return err
		}
		if goneMs > fromMs {
			v.wholeFromMs = max(v.wholeFromMs, goneMs)
		}
	}
	c.from, c.read = from, from
	return nil
}

// deletedBefore is an event time that the deleted messages of a partition were before: they are not newer than the
// first that is stored, and if only their age has deleted them, not newer than retention allows.
func (r *Executor) deletedBefore(s *pipeSource, c *pipeCursor, stored *extent) (int64, error) {
	ms := int64(r.clockMs) + s.leadMs
	if t := r.env.Engine.TopicByID(c.stream.Topic); t != nil {
		p := r.env.Engine.Retention(t, c.stream.Partition)
		if p.TTLMs > 0 && (p.MaxBytes == 0 || c.partition.Stats().Bytes < p.MaxBytes/2) {
			ms -= int64(p.TTLMs)
		}
	}
	oldest := mergeCursor{extent: stored}
	times, err := (&pager{fill: r.fill, clock: s.clock, most: 1, bytes: 1}).nextTimes(&oldest)
	if len(times) > 0 && times[0] != noTime {
		ms = min(ms, times[0])
	}
	return ms + 1, err
}

// rebuildSome does a step's worth of the rebuild. Nothing of it is logged or counted.
func (r *Executor) rebuildSome() error {
	if p := r.env.Engine.PipelineByID(r.pipe.ID()); p != r.pipe {
		return errRebuildEnded
	}
	if err := r.mustLeave(); err != nil {
		return err
	}
	counts, first := r.counts, slices.Clone(r.firstSkipped)
	defer func() {
		r.counts, r.firstSkipped = counts, first
		r.found = nil
		for len(r.touched) > 0 {
			_, lost := r.takePages()
			r.lostInReplay += lost
		}
		r.begin()
		r.waitsFor = timeWait{kind: waitRebuild}
	}()
	if r.pending() {
		return r.flushWithTables()
	}
	if ready, err := r.prepare(); !ready {
		return err
	}
	if err := r.withTables(r.read); err != nil {
		return err
	}
	if err := r.noteDeleted(); err != nil || r.entry.count > 0 {
		return err
	}
	return r.endRebuild()
}

// noteDeleted is for messages that retention has taken since the rebuild began.
func (r *Executor) noteDeleted() error {
	for _, c := range r.touched {
		if floor := c.partition.Floor(); c.from+c.taken < c.read && c.from < floor {
			goneMs, err := r.deletedBefore(&r.sources[c.source], c, c.between(min(floor, c.end), c.end, r.headers))
			if err != nil {
				return err
			}
			r.rebuild.wholeFromMs = max(r.rebuild.wholeFromMs, goneMs)
		}
	}
	return nil
}

// endRebuild is for when all messages were read, and all rows that are due were passed over.
func (r *Executor) endRebuild() error {
	v := r.rebuild
	for i := range r.sources {
		if r.latest(i) < v.untilMs[i] {
			return r.advance(i, v.untilMs[i])
		}
	}
	for i := range r.sources {
		if v.latestMs[i] < v.untilMs[i] { // or less lateness would move the watermark later on
			r.windows.StartAt(i, v.latestMs[i])
		}
	}
	if v.written {
		query.MarkWritten(r.op)
	}
	if v.incomplete {
		r.lostInReplay++
		r.env.Logger.Warn("pipeline cannot rebuild its open windows, because their messages are gone",
			"pipeline", r.pipe.Spec().Name)
	}
	r.wholeFromMs, r.rebuild = v.wholeFromMs, nil
	r.mustSave = true
	r.dropPages()
	return nil
}

// partWarning says which rows are withheld.
func (r *Executor) partWarning() []string {
	if r.windows == nil || r.wholeFromMs == noTime || r.wholeFromMs >= pastWritten || r.lost == 0 {
		return nil
	}
	before := time.UnixMilli(r.wholeFromMs).UTC().Format(timeLayout)
	if r.over {
		return []string{fmt.Sprintf("OVER has forgotten messages from before %s, which could not be read again: "+
			"their duplicates pass, and its results lack them. Windows and joins that need them count as lost", before)}
	}
	return []string{fmt.Sprintf("rows that need messages from before %s are not written, and count as lost: "+
		"those messages could not be read again", before)}
}

const timeLayout = "2006-01-02T15:04:05.000Z"

// isPart reports whether a row may lack messages that a rebuild did not find.
func (r *Executor) isPart(row *query.Row) bool {
	return r.windows != nil && row.SinceMs < r.wholeFromMs
}
