package backup

import (
	"errors"
	"fmt"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

// ReplayCheck finds out without a disk whether a log would restore. It is given every frame in order, and keeps only
// the state that they make.
type ReplayCheck struct {
	report *lossReport
	next   uint64 // the index after the last frame
	failed error
}

// NewReplayCheck begins with a checkpoint, or with index 0 and no payload.
func NewReplayCheck(checkpoint uint64, payload []byte) *ReplayCheck {
	r := &ReplayCheck{}
	r.report, r.failed = newLossReport(checkpoint, payload)
	r.report.strict = true
	return r
}

// Frame takes the next frame, which belongs to p.
func (r *ReplayCheck) Frame(p *aof.Piece, f *record.Frame) {
	if r.failed != nil {
		return
	}
	if want := max(r.next, p.First); f.Index < want || (f.Index > want && !p.Rewritten) {
		r.failed = fmt.Errorf("%s has index %d where %d was expected", p.Name, f.Index, want)
	} else if r.failed = f.Validate(); r.failed == nil {
		r.failed = r.report.frame(*f)
	}
	r.next = f.Index + 1
}

// Finish says what a restore of c would lack. An error means that it would fail for another reason.
func (r *ReplayCheck) Finish(c *aof.Contents) (lost []string, err error) {
	w, err := planOf(c, Target{})
	if err = errors.Join(r.failed, err); err != nil || len(w.segments) == 0 {
		return nil, err
	}
	if last := w.segments[len(w.segments)-1]; !last.Rewritten && r.next <= c.Index {
		return nil, fmt.Errorf("%s ends before index %d", last.Name, c.Index)
	}
	r.report.state.NoteMissing([]engine.Range{{First: 1, Next: w.segments[0].First}})
	err = r.report.finish(nil, c.Index, false)
	return r.report.lost, err
}
