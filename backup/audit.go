package backup

import (
	"errors"
	"fmt"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

// Audit finds out without a disk whether a log would restore. It is given every frame in order, and keeps only the
// state that they make.
type Audit struct {
	report *lossReport
	next   uint64 // the index after the last frame
	failed error
}

// NewAudit begins with a checkpoint, or with index 0 and no payload.
func NewAudit(checkpoint uint64, payload []byte) *Audit {
	a := &Audit{}
	a.report, a.failed = newLossReport(checkpoint, payload)
	a.report.strict = true
	return a
}

// Frame takes the next frame, which belongs to p.
func (a *Audit) Frame(p *aof.Piece, f *record.Frame) {
	if a.failed != nil {
		return
	}
	if want := max(a.next, p.First); f.Index < want || (f.Index > want && !p.Rewritten) {
		a.failed = fmt.Errorf("%s has index %d where %d was expected", p.Name, f.Index, want)
	} else if a.failed = f.Validate(); a.failed == nil {
		a.failed = a.report.frame(*f)
	}
	a.next = f.Index + 1
}

// Finish says what a restore of c would lack. An error means that it would fail for another reason.
func (a *Audit) Finish(c *aof.Contents) (lost []string, err error) {
	w, err := planOf(c, Target{})
	if err = errors.Join(a.failed, err); err != nil || len(w.segments) == 0 {
		return nil, err
	}
	if last := w.segments[len(w.segments)-1]; !last.Rewritten && a.next <= c.Index {
		return nil, fmt.Errorf("%s ends before index %d", last.Name, c.Index)
	}
	a.report.state.NoteMissing([]engine.Range{{First: 1, Next: w.segments[0].First}})
	err = a.report.finish(nil, c.Index, false)
	return a.report.lost, err
}
