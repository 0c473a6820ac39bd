package archive_test

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/internal/clock"
	"ayder/test/testkit"
)

func at(ms uint64) backup.Target { return backup.Target{Time: new(time.UnixMilli(int64(ms)))} }

// mustRestoreListed wants both ends of each period to restore whole, with the time and index that Check has listed.
func (r *rig) mustRestoreListed(s *store) *archive.Report {
	r.Helper()
	report, text := r.check(r.archive(s))
	for _, p := range report.Restorable {
		for ms, index := range map[uint64]uint64{p.FromMs: p.First, p.ToMs: p.Last} {
			_, got, err := r.restore(s, at(ms))
			if err == nil && ms < p.ToMs && got.Index > index && got.TimeMs == ms { // that millisecond has more frames
				_, got, err = r.restore(s, backup.Target{Index: &index})
			}
			if err != nil || got.Index != index || got.TimeMs > ms {
				r.Errorf("%s: %+v, %v\n%s", backup.ShowTime(ms), got, err, text)
			}
		}
	}
	return report
}

// The first upload brings the writes before it too, as far back as the log has kept all that they need.
func TestTheTimesBeforeTheFirstUpload(t *testing.T) {
	t.Parallel()
	for _, erased := range []bool{false, true} {
		r := newRig(t)
		if erased {
			r.c.MustProduce(r, "junk", 0, []byte("junk"))
			r.pass(time.Second)
			r.erase("junk")
		}
		for range 3 {
			r.pass(time.Second)
			r.write(100)
		}
		r.round()
		p := r.mustRestoreListed(r.store).Restorable[0]
		if p.First > r.written[0].index {
			t.Errorf("erased %v: %+v lacks index %d", erased, p, r.written[0].index)
		}
		for _, before := range []backup.Target{at(p.FromMs - 1), {Index: new(p.First - 1)}} {
			if _, got, err := r.restore(r.store, before); err == nil {
				t.Errorf("erased %v: %+v lacks %+v", erased, p, got)
			}
		}
	}
}

// The later history has the same indexes as the earlier one, which has lost its end.
func TestTheTimesOfAnEarlierHistory(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	r.tick(100)
	first := r.index()
	r.tick(100)
	r.tick(140_000)
	steps, blobs := r.store.namesIn("steps"), r.store.namesIn("blobs")
	r.pass(time.Second)
	next, _ := r.restored(r.store, backup.Target{Index: &first})
	next.round()
	next.tick(101)
	for _, name := range []string{steps[len(steps)-1], blobs[len(blobs)-1]} {
		s := newStore(r.store.objects)
		delete(s.objects, name)
		if report := r.mustRestoreListed(s); len(report.Restorable) != 2 {
			t.Errorf("without %s: %+v", name, report)
		}
	}
	delete(r.store.objects, steps[len(steps)-1])
	report, _ := r.check(r.archive(r.store))
	last := report.Restorable[0].ToMs
	_, _, err := r.restore(r.store, at(last+1))
	mustSay(t, err, "--time "+backup.ShowTime(last)+" restores what came before")
}

// A write arrives while a point is being uploaded, so its step follows a point that was made after it.
func TestATimeDuringAPoint(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.tick(100)
	r.c.MustProduce(r, "junk", 0, []byte("junk"))
	r.c.MustDo(r, "DELETE", "/broker/topics/junk", "")
	r.round()
	r.c.MustDo(r, "POST", "/admin/erase", "")
	r.pass(keep / 8)
	var when time.Time
	write := sync.OnceFunc(func() {
		r.write(100)
		r.pass(time.Second)
		when = r.server.Now()
		r.pass(time.Second)
	})
	r.store.refuse = func(name string, _ []byte) error {
		if strings.HasPrefix(name, "blobs/") {
			write()
		}
		return nil
	}
	r.round()
	r.round()
	if _, got, err := r.restore(r.store, backup.Target{Time: &when}); err != nil || got.Index != r.index() {
		t.Errorf("%+v, %v; want index %d", got, err, r.index())
	}
}

// The point that heals a loss has the same last frame as the state before it.
func TestTheTimesAfterALossWasHealed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.tick(100)
	r.store.each("blobs/", func(name string) { delete(r.store.objects, name) })
	r.pass(keep / 8)
	r.round()
	if report := r.mustRestoreListed(r.store); len(report.Restorable) != 1 {
		t.Errorf("%+v", report)
	}
}

// The wall clock has been ahead, and the log's time stays there.
func TestATimeOfALogThatIsAheadOfTheWall(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.w = r.archive(r.store).NewWriter(archivetest.Log{Client: r.c}, archive.Options{
		Every: 10 * time.Second, Keep: keep, Ages: clock.Trusted(r.server.Now), Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return r.server.Now().Add(-24 * time.Hour) },
	})
	r.tick(100)
	r.tick(100)
	r.rewrite()
	if report := r.mustRestoreListed(r.store); report.Points != 2 {
		t.Errorf("%+v", report)
	}
}

// The writer heals a loss with a point, and dies before it has written the marker.
func TestAPointWithoutItsMarkerAfterALoss(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, lost := range []string{"", "steps/00000000000000000002", "blobs/"} {
		r := newRig(t)
		for range 3 {
			r.tick(100)
		}
		r.store.each(lost, func(name string) { delete(r.store.objects, name) })
		r.store.refuse = func(name string, _ []byte) error {
			return map[bool]error{true: errFault}[strings.HasPrefix(name, "points/")]
		}
		r.pass(keep / 8)
		r.w.Round(t.Context())
		r.store.refuse = nil
		a := r.archive(r.store)
		mustBeRestorable := func() {
			if report, text := r.check(a); len(report.Restorable) == 0 || strings.Contains(text, "the newest") {
				t.Errorf("without %q:\n%s", lost, text)
			}
		}
		mustBeRestorable()

		// Its successor adds a claim, and dies too. The third one goes on with the backup.
		_, err := a.TakeOver(t.Context(), successor(t.TempDir()))
		_, again := a.Source(t.Context(), backup.Target{})
		testkit.Must(t, errors.Join(err, again))
		mustBeRestorable()
		next, _ := r.restored(r.store, backup.Target{})
		next.tick(100)
	}
}
