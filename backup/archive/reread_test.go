package archive_test

import (
	"slices"
	"testing"
	"time"

	"ayder/backup/archive"
)

func TestTheRereadCoversEarlierStates(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.reread = 5 * time.Minute
	r.tick(100)
	r.tick(140_000)
	r.rewrite()
	sound := r.store.objects
	for _, name := range []string{r.store.namesIn("steps")[1], r.store.namesIn("blobs")[1]} {
		r.store = newStore(sound)
		r.restart()
		idle := func() {
			for range 10 {
				r.round()
				r.pass(r.reread / 8)
			}
		}
		idle()
		if r.warning(archive.WarnEarlier) {
			t.Fatal(&r.said)
		}
		rotten := slices.Clone(sound[name])
		rotten[len(rotten)-1] ^= 1
		r.store.objects[name] = rotten
		idle()
		idle()
		r.pass(keep / 8)
		r.round() // an audit must not end the warning
		if !r.warning(archive.WarnEarlier) || len(r.store.objects) != len(sound) {
			t.Fatalf("%s:\n%s", name, &r.said)
		}
	}
	r.pass(keep + keep/8)
	r.round()
	if r.warning(archive.WarnEarlier) {
		t.Error("the warning outlasts the object")
	}
}
