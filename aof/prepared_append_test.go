package aof_test

import (
	"errors"
	"slices"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

// prepareTwo has the second and the third loop prepare an append of a record each.
func prepareTwo(t *testing.T) (r *rig, parts []*record.Batch) {
	r = newRig(t, func(o *aof.Options) { o.WritersMax = 3 })
	for _, s := range []record.Stream{one, two} {
		l, b := r.addLoop(), record.NewBatch()
		b.AppendRecord(s, 0, &record.Record{Value: []byte("odd")})
		b.Done = func(b *record.Batch, err error) { l.done = append(l.done, outcome{b.Index, err}) }
		l.w.PrepareAppend(b)
		parts = append(parts, b)
	}
	r.log.Step()
	return r, parts
}

// A checkpoint counts on Deliver for all that is durable, even on a loop that has not heard of the frame.
func TestPreparedAppendsShareAFrame(t *testing.T) {
	r, parts := prepareTwo(t)
	r.loops[0].w.AppendPrepared(parts)
	r.loops[1].w.Deliver()
	if len(r.loops[1].done) > 0 {
		t.Fatal("delivered before the write")
	}
	r.loops[0].sub.CompleteAll()
	for i, l := range r.loops[1:] {
		l.w.Deliver()
		if !slices.Equal(l.done, []outcome{{1, nil}}) || l.wakes == 0 || parts[i].Frame().Sections != 2 {
			t.Errorf("%v after %d wakes, in %+v", l.done, l.wakes, parts[i].Frame().Header)
		}
	}
}

// Its loop would reuse the batch while another is about to read it.
func TestAPreparedAppendOutlastsAFailure(t *testing.T) {
	r, parts := prepareTwo(t)
	r.fs.FailWrite(1)
	r.add(0, record.Stream{Topic: 3}, 200)
	r.loops[0].sub.CompleteAll()
	r.loops[1].w.Deliver()
	if r.log.Err() == nil || len(r.loops[1].done) > 0 {
		t.Fatal(r.log.Err(), r.loops[1].done)
	}
	r.loops[0].w.AppendPrepared(parts)
	for _, l := range r.loops[1:] {
		l.w.Deliver()
		if len(l.done) != 1 || !errors.Is(l.done[0].err, aof.ErrFailed) {
			t.Error(l.done)
		}
	}
}
