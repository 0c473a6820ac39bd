package archive

import (
	"testing"
	"time"

	"ayder/test/testkit"
)

func TestALargeArchiveIsRereadInShorterPeriods(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const objects = rereadsMax + rereadsMax/5
	began := time.Unix(1e9, 0)
	now := began
	w := &Writer{o: Options{Keep: 720 * time.Hour, Reread: 24 * time.Hour, Now: func() time.Time { return now }}}
	read := map[string]bool{}
	for ; now.Sub(began) < w.o.Reread; now = now.Add(time.Second) {
		plan := w.newRereadPlan()
		if plan == nil {
			continue
		}
		for seq := range uint64(objects) {
			plan.offerListed(object{seq: seq + 1, isStep: true})
		}
		w.audits.beganAt = now
		w.beginRereads(plan)
		if len(w.rereads.unread) > rereadsMax {
			t.Fatalf("%d names are kept in memory", len(w.rereads.unread))
		}
		for _, o := range w.rereads.unread {
			read[o.name()] = true
		}
		w.rereads.unread = nil
	}
	if len(read) != objects {
		t.Errorf("%d of %d objects are read", len(read), objects)
	}
}
