package aof_test

import (
	"errors"
	"slices"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

// reserveTwo has the second and the third loop reserve an append of a record each.
func reserveTwo(t *testing.T) (r *rig, parts []*record.Batch) {
	r = newRig(t, func(o *aof.Options) { o.WritersMax = 3 })
	for _, s := range []record.Stream{one, two} {
		l, b := r.addLoop(), record.NewBatch()
		b.AppendRecord(s, 0, &record.Record{Value: []byte("odd")})
		b.Done = func(b *record.Batch, err error) { l.done = append(l.done, outcome{b.Index, err}) }
		l.w.ReserveAppend(b)
		parts = append(parts, b)
	}
	r.log.Step()
	return r, parts
}

// A checkpoint counts on Deliver for all that is durable, even on a loop that has not heard of the frame.
func TestReservedAppendsShareAFrame(t *testing.T) {
	r, parts := reserveTwo(t)
	r.loops[0].w.AppendReserved(parts)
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
func TestAReservedAppendOutlastsAFailure(t *testing.T) {
	r, parts := reserveTwo(t)
	r.fs.FailWrite(1)
	r.add(0, record.Stream{Topic: 3}, 200)
	r.loops[0].sub.CompleteAll()
	r.loops[1].w.Deliver()
	if r.log.Err() == nil || len(r.loops[1].done) > 0 {
		t.Fatal(r.log.Err(), r.loops[1].done)
	}
	r.loops[0].w.AppendReserved(parts)
	for _, l := range r.loops[1:] {
		l.w.Deliver()
		if len(l.done) != 1 || !errors.Is(l.done[0].err, aof.ErrFailed) {
			t.Error(l.done)
		}
	}
}
