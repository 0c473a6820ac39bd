package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/internal/record"
)

const (
	findingsMax        = 100      // objects that a report names
	checkTries         = 3        // if the newest point expires during the check
	cachedStepBytesMax = 16 << 20 // of steps that were fetched for their chunks, until their turn comes
)

var (
	errExpired  = errors.New("points expire faster than they can be checked")
	errUnmarked = errors.New("the newest point has no marker") // the next try knows it
)

// Report is what Check has found.
type Report struct {
	backup.Findings
	Restorable []Period // oldest first
	Notes      []string
	Points     int
	Objects    int
	Bytes      int64  // as they are stored
	Evicted    uint64 // messages that the newest point leaves to the tier store
}

// Period is a series of states of one log.
type Period struct {
	Log          string
	FromMs, ToMs uint64
	First, Last  uint64 // indexes
}

// Print writes the report, and "ok" if nothing is wrong.
func (r *Report) Print(w io.Writer) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "points %d, objects %d, bytes %d\n", r.Points, r.Objects, r.Bytes)
	for _, p := range r.Restorable {
		fmt.Fprintf(&b, "restorable: %s to %s, indexes %d to %d\n",
			backup.ShowTime(p.FromMs), backup.ShowTime(p.ToMs), p.First, p.Last)
	}
	for _, note := range r.Notes {
		fmt.Fprintln(&b, "note:", note)
	}
	_ = r.Findings.Print(&b) // a buffer does not fail
	if r.OK() {
		b.WriteString("ok\n")
	}
	_, err := b.WriteTo(w)
	return err
}

// Check reads every object that a restore to any time needs, and replays the newest state. It uses no disk, and holds
// the lists of two points and the log's state in memory. A server may add and expire objects meanwhile. An error means
// that there is no result. progress is called after each object.
func (a *Archive) Check(ctx context.Context, progress func(point, points int, bytes int64)) (*Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends what reads ahead
	var unmarked marker
	for try := 1; ; try++ {
		c := &checker{
			a: a, ctx: ctx, progress: progress, unmarked: unmarked,
			reported: map[string]bool{}, cachedSteps: map[uint64][]byte{},
		}
		if err := c.run(); err == nil {
			return c.result, nil
		} else if err != errUnmarked && (err != errExpired || try >= checkTries) {
			return nil, fmt.Errorf("%s: %w", a.name, err)
		}
		unmarked = c.unmarked
	}
}

// checker goes from the newest step range to the oldest. A point takes its chunks from the range before it, so the
// results for the chunks of one step range are all that the next needs to fetch nothing twice.
type checker struct {
	Report
	a        *Archive
	ctx      context.Context
	progress func(point, points int, bytes int64)
	unmarked marker // the newest point, if it follows a loss and has no marker

	result           *Report
	ranges           int
	chunkErrors      map[chunk]error // of the step range that is being checked; nil: the chunk is sound
	laterChunkErrors map[chunk]error // of the one after it
	reported         map[string]bool // findings
	truncated        bool            // there are more than findingsMax

	mu          sync.Mutex // guards what follows, and Objects and Bytes, against the goroutines that read ahead
	decoded     bool       // an object has been decoded, so the key and the version are right
	cachedSteps map[uint64][]byte
	cachedBytes int
}

// rangeResult is how far a step range can be restored.
type rangeResult struct {
	stepRange
	first, good step    // the first and the last state that restore; zero if there is none
	faults      []error // why the states after good do not
	broken      bool    // a step cannot be read, so the end is unknown
	lost        []string
}

func (c *checker) run() error {
	points, head, err := c.a.listPointsWithRetries(c.ctx)
	if err != nil || head == 0 {
		return cmp.Or(err, ErrEmpty)
	}
	if c.unmarked.seq > newestMarked(points) {
		points = append(points, c.unmarked)
	}
	ranges := stepRangesOf(points, head)
	c.ranges = len(ranges)
	var all []*rangeResult // newest first
	for _, e := range slices.Backward(ranges) {
		o := &rangeResult{stepRange: e}
		c.laterChunkErrors, c.chunkErrors = c.chunkErrors, map[chunk]error{}
		c.Points++
		if err := c.checkRange(o, len(all) == 0, e == ranges[0]); err != nil {
			return err
		}
		if len(o.faults) > 0 && len(points) > 0 { // expiry deletes a marker before the objects
			now, _, err := c.a.listPointsWithRetries(c.ctx)
			if err != nil {
				return err
			}
			if expired := len(now) > 0 && now[0].seq > e.seq; expired && len(all) == 0 {
				return errExpired
			} else if expired {
				c.Points--
				break
			}
		}
		if len(o.faults) > 0 && len(all) == 0 && c.unmarked.seq == 0 {
			if c.unmarked, err = c.a.findUnmarked(c.ctx, points, head); err != nil {
				return err
			} else if c.unmarked.seq > 0 {
				return errUnmarked
			}
		}
		all = append(all, o)
		c.reportFaults(o, all)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if faults := all[0].faults; !c.decoded && errors.Is(faults[0], errKey) {
		return faults[0] // the key is more likely wrong than every point damaged
	}
	slices.Reverse(all)
	c.summarize(all)
	c.result = new(c.Report) // a copy, because steps after a broken one may still be arriving
	return nil
}

// fault is what is wrong with an object, as opposed to a failure to ask for it.
type fault struct{ error }

func (f fault) Unwrap() error { return f.error }

func isFault(err error) bool { return errors.As(err, new(fault)) }

// get is Archive.get with faults.
func (c *checker) get(name string) ([]byte, error) {
	stored, err := c.a.store.Get(c.ctx, name)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, fault{fmt.Errorf("%s is missing", name)}
	case errors.Is(err, objstore.ErrArchived) || errors.Is(err, syscall.EIO):
		return nil, fault{fmt.Errorf("%s: %w", name, err)}
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	b, err := c.a.unseal(name, stored)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Objects++
	c.Bytes += int64(len(stored))
	if err == nil {
		c.decoded = true
		return b, nil
	}
	if err = fmt.Errorf("%s: %w", name, err); c.decoded || errors.Is(err, errDamaged) {
		return nil, fault{err}
	}
	return nil, err
}

// getStep fetches a step. One that a later point needs for its chunk is kept for its own step range.
func (c *checker) getStep(seq uint64, keep bool) ([]byte, error) {
	c.mu.Lock()
	b, there := c.cachedSteps[seq]
	if there && !keep {
		c.cachedBytes -= len(b)
		delete(c.cachedSteps, seq)
	}
	c.mu.Unlock()
	if there {
		return b, nil
	}
	b, err := c.get(stepName(seq))
	c.mu.Lock()
	defer c.mu.Unlock()
	if keep && err == nil && c.cachedBytes+len(b) <= cachedStepBytesMax {
		c.cachedSteps[seq] = b
		c.cachedBytes += len(b)
	}
	return b, err
}

// checkRange reads a step range and the chunks that each adds. That is the order of the log, so the newest step range
// is replayed on the way.
func (c *checker) checkRange(o *rangeResult, newest, oldest bool) error {
	var s state
	var r *replay
	// The point comes alone: until it has been decoded, a wrong key cannot be told from damage.
	objects := readAhead{count: 1, get: func(i int) ([]byte, error) { return c.getStep(o.seq+uint64(i), false) }}
	for seq := o.seq; seq <= o.last; seq++ {
		object, err := objects.at(int(seq - o.seq))
		objects.count = int(o.last + 1 - o.seq)
		var added *summedStep
		if err == nil {
			added, err = applyObject(&s, seq, object)
		}
		if isFault(err) {
			o.faults, o.broken = append(o.faults, err), true
			return nil
		} else if err != nil {
			return err
		}
		if added.Point != nil && newest {
			r, c.Evicted = &replay{}, added.Point.Evicted
		}
		if err := c.checkFiles(o, &added.step, afterFirstLine(object), r); err != nil {
			return err
		}
		reached := step{Seq: seq, Index: s.Index, TimeMs: s.TimeMs, Point: s.Point}
		if seq == o.seq {
			o.first = reached
		}
		if len(o.faults) == 0 {
			o.good = reached
		}
		if oldest && seq == o.seq && len(o.faults) == 0 && !s.Point.Incomplete {
			if err := c.findEarliestState(&o.first, &s); err != nil {
				return err
			}
		}
	}
	if r != nil && len(o.faults) == 0 {
		contents, _ := (&Source{state: s}).Contents(c.ctx)
		var err error
		if o.lost, err = r.check().Finish(contents); err != nil || len(o.lost) > 0 {
			err = cmp.Or(err, errors.New("some messages are in no segment"))
			o.good, o.faults = step{}, []error{fmt.Errorf("the newest state does not replay: %w", err)}
		}
	}
	return nil
}

// applyObject returns the step that it has applied, or a fault.
func applyObject(s *state, seq uint64, plain []byte) (*summedStep, error) {
	next, err := decodeStep(bytes.NewReader(plain), nil)
	if err != nil {
		return nil, fault{fmt.Errorf("%w: %s: %w", errDamaged, stepName(seq), err)}
	}
	if err := s.apply(seq, next); err != nil {
		return nil, fault{err}
	}
	return next, nil
}

// findEarliestState moves first to the earliest state that the files of a point restore. A restore goes that far back
// only in the oldest point. No step has the time of that state, so its segment is fetched again, up to its frame.
func (c *checker) findEarliestState(first *step, point *state) error {
	contents, _ := (&Source{state: *point}).Contents(c.ctx)
	r, ok := backup.RangeOf(contents)
	if !ok || r.First >= first.Index {
		return nil
	}
	for _, f := range point.Files {
		if f.IsCheckpoint() || f.Last < r.First {
			continue
		}
		pos, found := int64(0), false
		for _, k := range f.Chunks {
			b, err := c.a.read(c.ctx, &k)
			if errors.Is(err, errDamaged) { // it was sound a moment ago, so the point is expiring
				return nil
			} else if err != nil {
				return err
			}
			repair.WholeFrames(b, pos, f.ID, func(frame *record.Frame) {
				if !found && frame.Index >= r.First && frame.TimeMs > 0 {
					first.Index = frame.Index
					first.TimeMs = frame.TimeMs
					found = true
				}
			})
			if found {
				return nil
			}
			pos += k.size()
		}
	}
	return nil
}

// checkFiles verifies the chunks that a step lists. r is nil unless they are replayed.
func (c *checker) checkFiles(o *rangeResult, s *step, inline []byte, r *replay) error {
	type fileChunk struct {
		*file
		chunk
		pos int64
	}
	var unknown []fileChunk
	for i := range s.Files {
		f := &s.Files[i]
		pos := f.Size
		for _, k := range f.Chunks {
			pos -= k.size()
		}
		if f.Damaged {
			o.faults = append(o.faults, fmt.Errorf("%s was damaged in the log when it was uploaded", keyOf(&f.Piece)))
		}
		for _, k := range f.Chunks {
			chunkErr, known := c.laterChunkErrors[k]
			if known {
				c.noteChunk(o, k, chunkErr)
			} else {
				unknown = append(unknown, fileChunk{f, k, pos})
			}
			pos += k.size()
		}
	}
	chunks := readAhead{count: len(unknown), get: func(i int) ([]byte, error) {
		switch k := unknown[i].chunk; {
		case !k.Inline:
			return c.get(k.object().name())
		case k.Seq == s.Seq:
			return inline, nil
		default:
			b, err := c.getStep(k.Seq, true)
			return afterFirstLine(b), err
		}
	}}
	chunks.size = func(i int) int64 { return unknown[i].chunk.size() }
	for i, p := range unknown {
		b, err := chunks.at(i)
		if err != nil && !isFault(err) {
			return err
		}
		if len(o.faults) > 0 {
			r = nil // it would only find what is known
		}
		if err == nil {
			err = verify(p.file, &p.chunk, p.pos, b, r)
		}
		c.noteChunk(o, p.chunk, err)
		c.mu.Lock()
		done := c.Bytes
		c.mu.Unlock()
		c.progress(c.Points, c.ranges, done)
	}
	return nil
}

func (c *checker) noteChunk(o *rangeResult, k chunk, chunkErr error) {
	c.chunkErrors[k] = chunkErr
	if chunkErr != nil {
		o.faults = append(o.faults, chunkErr)
	}
}

// verify checks the bytes of a chunk, which its file has at pos.
func verify(f *file, k *chunk, pos int64, b []byte, r *replay) (err error) {
	switch {
	case len(b) != int(k.Size) || digestOf(b) != k.Sum:
		return fmt.Errorf("%s has changed", k.object().name())
	case f.Damaged:
		return nil
	case f.IsCheckpoint():
		err = r.checkpoint(&f.Piece, b)
	case pos == 0:
		err = repair.VerifySegmentHeader(b, f.Name)
	}
	if err == nil && !f.IsCheckpoint() && f.Size > aof.BlockBytes {
		if n := repair.WholeFrames(b, pos, f.ID, func(frame *record.Frame) { r.frame(&f.Piece, frame) }); n < len(b) {
			err = fmt.Errorf("no frame at byte %d", pos+int64(n))
		}
	}
	if err != nil {
		return fmt.Errorf("%s, a part of %s: %w", k.object().name(), f.Name, err)
	}
	return nil
}

// replay feeds a backup.ReplayCheck with a state's chunks. A nil one ignores them.
type replay struct {
	begun   *backup.ReplayCheck
	pending []byte // of the checkpoint
}

func (r *replay) checkpoint(p *aof.Piece, b []byte) error {
	if r == nil {
		return nil
	}
	r.pending = append(r.pending, b...)
	if int64(len(r.pending)) < p.Size {
		return nil
	}
	payload, err := repair.CheckpointPayload(r.pending, p.Last)
	r.pending = nil
	if err == nil {
		r.begun = backup.NewReplayCheck(p.Last, payload)
	}
	return err
}

func (r *replay) frame(p *aof.Piece, f *record.Frame) {
	if r != nil {
		r.check().Frame(p, f)
	}
}

func (r *replay) check() *backup.ReplayCheck {
	if r.begun == nil {
		r.begun = backup.NewReplayCheck(0, nil)
	}
	return r.begun
}

// reportFaults names each fault only once. newer ends with o.
func (c *checker) reportFaults(o *rangeResult, newer []*rangeResult) {
	// Steps may be gone before a point that has no later frame. That costs nothing.
	if n := len(newer); n > 1 && o.broken && len(o.faults) == 1 && o.good.Seq > 0 &&
		newer[n-2].log == o.log && newer[n-2].index <= o.good.Index {
		o.faults = nil
	}
	for _, err := range o.faults {
		switch text := err.Error(); {
		case c.reported[text]:
		case len(c.reported) < findingsMax:
			c.reported[text], c.Damage = true, append(c.Damage, text)
		default:
			c.truncated = true
		}
	}
	o.faults = slices.Clone(o.faults[:min(len(o.faults), 1)])
}

// summarize lists the times that the step ranges, oldest first, can and cannot restore.
func (c *checker) summarize(all []*rangeResult) {
	if c.truncated {
		c.Damage = append(c.Damage, "and more, which are not listed")
	}
	inLoss := false // the step range before has not reached its end
	for i, o := range all {
		if o.good.Seq > 0 {
			p := Period{o.good.Point.Log, o.first.TimeMs, o.good.TimeMs, o.first.Index, o.good.Index}
			// Until this point was made, a time may mean the step range before.
			if inLoss || (i > 0 && all[i-1].log != o.log) {
				p.FromMs = max(p.FromMs, uint64(o.timeMs()))
				p.ToMs = max(p.ToMs, p.FromMs)
			}
			if inLoss {
				c.Lost = append(c.Lost, "the states "+c.sinceLastPeriod()+"before "+backup.ShowTime(p.FromMs))
			}
			if n := len(c.Restorable) - 1; n >= 0 && !inLoss && c.Restorable[n].Log == p.Log &&
				c.Restorable[n].Last >= p.First {
				c.Restorable[n].ToMs, c.Restorable[n].Last = p.ToMs, p.Last
			} else {
				c.Restorable = append(c.Restorable, p)
			}
			if o.first.Point.Incomplete && i < len(all)-1 {
				c.Notes = append(c.Notes, fmt.Sprintf("the log may have lacked messages at point %d, made %s",
					o.seq, backup.ShowTime(uint64(o.madeMs))))
			}
		}
		inLoss = len(o.faults) > 0
	}
	if inLoss {
		c.Lost = append(c.Lost, "the states "+c.sinceLastPeriod()+"up to and including the newest")
	}
	c.Lost = append(c.Lost, all[len(all)-1].lost...)
}

func (c *checker) sinceLastPeriod() string {
	if len(c.Restorable) == 0 {
		return ""
	}
	return "after " + backup.ShowTime(c.Restorable[len(c.Restorable)-1].ToMs) + ", "
}
