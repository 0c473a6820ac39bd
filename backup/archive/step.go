package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"ayder/aof"
	"ayder/backup/objstore"
)

// The folders. Every name in them begins with the number of the step for which the object was written.
const (
	steps   = "steps"
	blobs   = "blobs"
	markers = "points" // an empty object for each point, so that a listing finds them

	numberDigits = 20
)

func number(seq uint64) string   { return fmt.Sprintf("%0*d", numberDigits, seq) }
func stepName(seq uint64) string { return steps + "/" + number(seq) }

// numberOf reads the beginning of a name; ok is false for an object of somebody else's.
func numberOf(name string) (seq uint64, ok bool) {
	seq, err := strconv.ParseUint(name[:min(len(name), numberDigits)], 10, 64)
	return seq, err == nil && len(name) >= numberDigits
}

// step is the first line of a step's object. The bytes of an inline chunk follow it.
type step struct {
	Seq    uint64 `json:"seq"`
	Prev   string `json:"prev"`   // the sum of the step before
	Writer string `json:"writer"` // random for each start of a server
	Index  uint64 `json:"index"`
	TimeMs uint64 `json:"time_ms"` // of that frame
	Point  *point `json:"point,omitempty"`
	Claim  bool   `json:"claim,omitempty"` // a restored server has taken over, and its first point will follow
	Files  []file `json:"files"`           // all of a point; otherwise one segment, with only its new chunks
}

// point is what a step adds that lists a whole log.
type point struct {
	Log        string `json:"log"`
	Parent     string `json:"parent,omitempty"` // the log that it was restored from
	MadeMs     int64  `json:"made_ms"`
	StampMs    uint64 `json:"stamp_ms,omitempty"` // the same moment by the log's time, if that differs
	WholeFrom  uint64 `json:"whole_from"`
	Incomplete bool   `json:"incomplete,omitempty"`
	Evicted    uint64 `json:"evicted_messages,omitempty"`
}

// file is a piece of the log, and where its bytes are.
type file struct {
	aof.Piece
	Chunks  []chunk `json:"chunks"`
	Damaged bool    `json:"damaged,omitempty"` // it came so from the log
}

// chunk is a range of a file's bytes. In a sound segment it ends with a frame. A Writer has all of them in memory, so
// the fields are in the order that takes the least.
type chunk struct {
	Seq    uint64 `json:"seq"`
	Sum    digest `json:"sum"`
	Size   int32  `json:"size"`
	Inline bool   `json:"inline,omitempty"`  // it is in the step, not in a blob
	TimeMs uint64 `json:"time_ms,omitempty"` // of its last frame
}

func (c chunk) size() int64 { return int64(c.Size) }

func (c chunk) object() object { return object{c.Seq, c.Sum, c.Inline} }

func keyOf(p *aof.Piece) string { return p.Name + "@" + p.ID }

// read fetches a chunk and verifies it.
func (a *Archive) read(ctx context.Context, c *chunk) ([]byte, error) {
	b, err := a.get(ctx, c.object().name())
	if c.Inline {
		b = afterFirstLine(b)
	}
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, aof.ErrVersion) || // its step had this version
		(err == nil && (len(b) != int(c.Size) || digestOf(b) != c.Sum)) {
		err = fmt.Errorf("%w: %s is missing or has changed", errDamaged, c.object().name())
	}
	return b, err
}

func afterFirstLine(b []byte) []byte {
	_, b, _ = bytes.Cut(b, []byte("\n"))
	return b
}

// state is the log as the steps up to one have left it. The zero value is an empty archive.
type state struct {
	step
	sum        string    // of that step's object
	base       marker    // the point that it builds on
	sums       []stepSum // of that point and the steps after it
	addedBytes int64     // since that point

	// Of Files.
	chunkCount                    int
	segmentBytes, checkpointBytes int64
}

// apply takes the next step, or any point if s is empty. If it fails, s is unchanged.
func (s *state) apply(seq uint64, summed *summedStep) error {
	next := summed.step
	switch {
	case next.Seq != seq || (s.Seq > 0 && next.Prev != s.sum):
		return fmt.Errorf("%w: %s does not continue the step before it", errDamaged, stepName(seq))
	case next.Point != nil:
		s.base = next.marker()
		s.sums, s.chunkCount = nil, 0
		s.segmentBytes, s.checkpointBytes = 0, 0
		for i := range next.Files {
			s.count(&next.Files[i])
		}
		s.addedBytes = 0
	case s.Seq == 0 || len(s.Files) == 0 || len(next.Files) != 1:
		return fmt.Errorf("%w: %s follows no point", errDamaged, stepName(seq))
	default:
		f := next.Files[0]
		s.count(&f)
		if last := s.last(); keyOf(&last.Piece) == keyOf(&f.Piece) {
			f.Chunks, f.Damaged = append(last.Chunks, f.Chunks...), f.Damaged || last.Damaged
			s.Files = s.Files[:len(s.Files)-1]
		}
		next.Point, next.Files = s.Point, append(s.Files, f)
	}
	s.step, s.sum = next, summed.sum
	s.sums = append(s.sums, stepSum{seq, s.sum})
	return nil
}

// count adds the chunks of a file to the totals.
func (s *state) count(f *file) {
	total := &s.segmentBytes
	if f.IsCheckpoint() {
		total = &s.checkpointBytes
	}
	s.chunkCount += len(f.Chunks)
	for _, c := range f.Chunks {
		*total += c.size()
		s.addedBytes += c.size()
	}
}

type stepSum struct {
	seq uint64
	sum string
}

func (s stepSum) object() object {
	o := object{seq: s.seq, isStep: true}
	_ = o.sum.UnmarshalText([]byte(s.sum)) // it is empty if it is not known
	return o
}

// last is the newest segment.
func (s *state) last() *file { return &s.Files[len(s.Files)-1] }

// applySteps applies the steps from one number to another, until enough says so.
func (a *Archive) applySteps(ctx context.Context, s *state, from, to uint64, enough func() bool) error {
	objects := readAhead{get: func(i int) ([]byte, error) { return a.getFirstPart(ctx, stepName(from+uint64(i))) }}
	objects.count = int(to + 1 - from)
	for i := 0; i < objects.count && (i == 0 || !enough()); i++ {
		seq := from + uint64(i)
		var next *summedStep
		var bad error
		first, err := objects.at(i)
		if err == nil {
			next, bad, err = a.streamStep(ctx, seq, first, nil)
		}
		if err = cmp.Or(err, bad); err != nil {
			return a.judgeStepError(ctx, seq, wrap(stepName(seq), err))
		}
		if err := s.apply(seq, next); err != nil {
			return err
		}
	}
	return nil
}

// judgeStepError makes damage of the failure to read a step that must be there, where that is what it shows.
func (a *Archive) judgeStepError(ctx context.Context, seq uint64, err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	if errors.Is(err, aof.ErrVersion) { // no release continues a later one's steps
		if _, failed := a.getStep(ctx, seq+1, ignoreChunk); failed == nil {
			return wrap(stepName(seq), errHeader)
		}
	}
	return err
}

func never() bool { return false }

// marker is what the name of a point's marker says.
type marker struct {
	seq     uint64
	madeMs  int64
	index   uint64
	log     string
	stampMs uint64 // see point
}

func (s *step) marker() marker {
	return marker{s.Seq, s.Point.MadeMs, s.Index, s.Point.Log, s.Point.StampMs}
}

// timeMs is when the point was made, for comparing with the times of frames. Those may be ahead of the wall.
func (m marker) timeMs() int64 { return max(m.madeMs, int64(m.stampMs)) }

func (m marker) object() string {
	name := fmt.Sprintf("%s/%s-%d-%d-%s", markers, number(m.seq), m.madeMs, m.index, m.log)
	if m.stampMs != 0 {
		name += fmt.Sprint("-", m.stampMs)
	}
	return name
}

// listPoints lists the points, oldest first, and finds the newest step. The newest point may lack its marker, because
// that is written second; the first step is always a point.
func (a *Archive) listPoints(ctx context.Context) (points []marker, head uint64, err error) {
	err = a.store.List(ctx, markers, "", func(e objstore.Entry) error {
		name := e.Name
		var m marker
		fields, _ := fmt.Sscanf(strings.ReplaceAll(name, "-", " "), "%d %d %d %s %d",
			&m.seq, &m.madeMs, &m.index, &m.log, &m.stampMs)
		if fields >= 4 && !strings.Contains(name, ".") {
			points, head = append(points, m), max(head, m.seq)
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	slices.SortFunc(points, func(a, b marker) int { return cmp.Compare(a.seq, b.seq) })
	err = a.store.List(ctx, steps, number(head), func(e objstore.Entry) error {
		name := e.Name
		if seq, ok := numberOf(name); ok && len(name) == numberDigits {
			head = max(head, seq)
		}
		return nil
	})
	if err == nil && head == 0 {
		err = a.confirmEmpty(ctx)
	}
	return points, head, err
}

// confirmEmpty asks for the first step, because a proxy or a lagging index can answer a listing with nothing.
func (a *Archive) confirmEmpty(ctx context.Context) error {
	_, err := a.store.Get(ctx, stepName(1))
	if errors.Is(err, objstore.ErrUnlisted) { // that would take the listing's word twice
		return a.probeReading(ctx)
	} else if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%w: it lists no objects, but returns one", objstore.ErrUnavailable))
}

// newestMarked is the number of the newest point that a listing finds.
func newestMarked(points []marker) uint64 {
	if len(points) == 0 {
		return 1
	}
	return points[len(points)-1].seq
}

// findUnmarked looks for a point after the newest marker, from the head back to the first step that cannot be read. It
// is for a reader that has met a loss, which a writer may have healed just before it died. seq is 0 if there is none.
func (a *Archive) findUnmarked(ctx context.Context, points []marker, head uint64) (marker, error) {
	objects := readAhead{get: func(i int) ([]byte, error) { return a.getFirstPart(ctx, stepName(head-uint64(i))) }}
	objects.count = int(head - newestMarked(points))
	for i := range objects.count {
		seq := head - uint64(i)
		var s *summedStep
		var bad error
		first, err := objects.at(i)
		if err == nil {
			s, bad, err = a.streamStep(ctx, seq, first, ignoreChunk)
		}
		if err != nil && !unreadable(err) && !errors.Is(err, syscall.EIO) {
			return marker{}, err
		}
		if err != nil || bad != nil || s.Seq != seq {
			break
		}
		if s.Point != nil {
			return s.marker(), nil
		}
	}
	return marker{}, nil
}

// newest is the state after the last step.
func (a *Archive) newest(ctx context.Context, points []marker, head uint64) (s state, err error) {
	if err = a.applySteps(ctx, &s, newestMarked(points), head, never); !unreadable(err) {
		return s, err
	}
	m, failed := a.findUnmarked(ctx, points, head)
	if m.seq == 0 {
		return s, cmp.Or(failed, err)
	}
	s = state{}
	err = a.applySteps(ctx, &s, m.seq, head, never)
	return s, err
}

// findReusableBlobs finds the numbers of the blobs that were uploaded after the point of s, by their sums. Until there
// is a step, nothing shows that they were written with this key, so then each is read.
func (a *Archive) findReusableBlobs(ctx context.Context, s *state) (map[digest]uint64, error) {
	reusable := map[digest]uint64{}
	err := a.store.List(ctx, blobs, number(s.base.seq+1), func(e objstore.Entry) error {
		blob, ok := parseObject(blobs, e.Name)
		if ok = ok && !e.Archived; ok && s.Seq == 0 {
			_, err := a.get(ctx, blob.name())
			ok = err == nil
		}
		if ok {
			reusable[blob.sum] = blob.seq
		}
		return ctx.Err()
	})
	return reusable, err
}

// readAhead fetches numbered things for a reader that mostly goes forward.
type readAhead struct {
	count int
	get   func(i int) ([]byte, error)
	size  func(i int) int64 // may be nil

	first   int
	pending []func() ([]byte, error) // for first and the following
}

func (r *readAhead) at(i int) ([]byte, error) {
	if i < r.first || i > r.first+len(r.pending) {
		r.first, r.pending = i, nil
	}
	r.first, r.pending = i, slices.Delete(r.pending, 0, i-r.first)
	for next := i + len(r.pending); next < r.end(i); next++ {
		var b []byte
		var err error
		done := make(chan struct{})
		go func() {
			defer close(done)
			b, err = r.get(next)
		}()
		r.pending = append(r.pending, func() ([]byte, error) { <-done; return b, err })
	}
	return r.pending[0]()
}

// end is the number after the last thing to fetch while i is being read.
func (r *readAhead) end(i int) int {
	end := min(r.count, i+2*transfersMax)
	for next, bytes := i, int64(0); next < end && r.size != nil; next++ {
		bytes += r.size(next)
		if bytes > readAheadBytes && next > i+1 {
			return next
		}
	}
	return end
}
