package archive_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func mustSay(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestRequestsFollowTheWrites(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	clear(r.store.calls)
	began, before := r.server.Now(), r.w.Stats.Requests.Load()
	for range 10 * 60 {
		r.pass(keep / 8 / 60)
		r.w.Round(t.Context())
	}
	// Ten intervals, each with a check of the store and an audit, and the two objects are read again once or twice.
	if n := r.w.Stats.Requests.Load() - before; n > 10*7+4 || r.store.calls["put"] > 0 || r.w.Stats.Failing() ||
		r.w.Stats.FreshMs.Load() < began.Add(keep).UnixMilli() {
		t.Errorf("idle: %v, fresh at %d", r.store.calls, r.w.Stats.FreshMs.Load())
	}
	r.write(100)
	r.round()
	clear(r.store.calls)
	before = r.w.Stats.Bytes.Load()
	for range 20 {
		r.write(100)
		r.round()
	}
	if sent := r.w.Stats.Bytes.Load() - before; !maps.Equal(r.store.calls, map[string]int{"put": 20}) || sent > 20_000 {
		t.Errorf("20 small writes: %v, %d bytes", r.store.calls, sent)
	}
	r.restart()
	before = r.w.Stats.Bytes.Load()
	r.round()
	if r.w.Stats.Bytes.Load()-before > 100 {
		t.Errorf("a start uploads %d bytes", r.w.Stats.Bytes.Load()-before)
	}
}

func TestARestoreDoesNotReadEveryStep(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for range archive.StepsMin + 10 {
		r.write(10)
		r.round()
	}
	clear(r.store.calls)
	r.mustRestore(r.store, r.index())
	if r.store.calls["get"] > 30 {
		t.Errorf("%v", r.store.calls)
	}
}

func TestRestoreToATimeOrAnIndex(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	began := r.server.Now().Add(-time.Second)
	var times []time.Time
	for i := range 6 {
		r.write(100)
		r.pass(time.Minute)
		times = append(times, r.server.Now())
		r.pass(time.Minute)
		if i%2 == 1 {
			r.round()
		}
	}
	r.c.MustProduce(t, "junk", 0, []byte("junk"))
	r.round()
	r.erase("junk") // a later point must not hide the earlier states
	r.round()
	for i, m := range r.written {
		for _, target := range []backup.Target{{Time: &times[i]}, {Index: &m.index}} {
			if _, index := r.restored(r.store, target); index != m.index {
				t.Errorf("%+v: index %d, want %d", target, index, m.index)
			}
		}
	}
	_, _, err := r.restore(r.store, backup.Target{Time: &began})
	mustSay(t, err, "does not reach back")
	_, _, err = r.restore(r.store, backup.Target{Index: new(uint64(1000))})
	mustSay(t, err, "index 1000")
}

// Frames were rewritten during an outage, so the backup goes on with a point. The state from before is no answer to a
// time after it.
func TestRestoreToATimeAroundAnOutage(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	later := func() *time.Time {
		r.pass(time.Minute)
		defer r.pass(time.Minute)
		return new(r.server.Now())
	}
	r.write(100)
	r.round()
	r.write(100)
	during := later()
	r.c.MustProduce(t, "junk", 0, []byte("junk"))
	r.erase("junk")
	r.write(100)
	after := later()
	r.round()
	if _, index := r.restored(r.store, backup.Target{Time: after}); index != r.written[2].index {
		t.Errorf("index %d, want %d", index, r.written[2].index)
	}
	_, _, err := r.restore(r.store, backup.Target{Time: during})
	mustSay(t, err, fmt.Sprint("--index ", r.written[0].index))
}

// holds looks for a text in the objects of an archive without a key.
func (s *store) holds(text string) bool {
	d, _ := zstd.NewReader(nil)
	defer d.Close()
	for _, object := range s.objects {
		plain, _ := d.DecodeAll(object[min(len(object), 10):], nil)
		if bytes.Contains(plain, []byte(text)) || bytes.Contains(object, []byte(text)) {
			return true
		}
	}
	return false
}

// The manual promises this: erased data leaves the bucket within the time to keep, and two periods.
func TestErasedDataExpires(t *testing.T) {
	t.Parallel()
	r, secret := newRig(t), rand.Text()
	r.write(100)
	r.c.MustProduce(t, "junk", 0, []byte(secret))
	r.round()
	r.erase("junk")
	for passed := time.Duration(0); passed <= keep+2*keep/8; passed += keep / 16 {
		r.round()
		if passed < keep && !r.store.holds(secret) {
			t.Fatal("it is gone after ", passed)
		}
		r.pass(keep / 16)
	}
	if r.store.holds(secret) {
		t.Error("it is still there")
	}
	r.mustRestore(r.store, r.index())
}

func TestAPointFromAWrongClockDoesNotEndExpiry(t *testing.T) {
	t.Parallel()
	r, secret := newRig(t), rand.Text()
	r.write(100)
	r.round()
	for _, ahead := range []time.Duration{1000 * keep, 0} {
		r.c.MustProduce(t, "junk", 0, []byte(secret))
		r.round()
		r.erase("junk")
		r.pass(ahead + keep/8)
		r.round()
		r.pass(-ahead)
	}
	r.pass(2 * keep)
	r.round()
	if r.store.holds(secret) {
		t.Error("erased data is still there")
	}
	r.mustRestore(r.store, r.index())
}

// clone is a second machine with a copy of the disk, and the same settings.
func (r *rig) clone() *rig {
	s := servertest.New(r, servertest.Options{})
	s.SetDisk(r.server.Disk().Clone())
	clone := rigOn(r.T, s, r.store)
	clone.pass(time.Second) // Frames of one index and one millisecond pass for the same.
	return clone
}

func TestACloneStops(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, diverge := range map[string]func(original, clone *rig){
		"running": func(o, c *rig) { c.round(); o.write(100); o.round(); c.write(101) },
		"behind":  func(o, c *rig) { o.write(100); o.round() },
		"ahead":   func(o, c *rig) { o.write(100); o.round(); c.write(101); c.write(100) },
		"next segment": func(o, c *rig) { // all that both have in the same file is the same
			o.c.MustDo(t, "POST", "/admin/erase", "")
			o.write(100)
			o.round()
			c.c.MustDo(t, "POST", "/admin/erase", "")
			c.write(101)
			c.write(101)
		},
		"other log":  func(o, c *rig) { *c = *rigOn(t, servertest.New(t, servertest.Options{}), o.store); c.restart() },
		"after idle": func(o, c *rig) { c.round(); o.story(o.round); c.pass(2 * keep); c.write(100) },
	} {
		r := newRig(t)
		r.write(100)
		r.round()
		clone := r.clone()
		diverge(r, clone)
		t.Log(name)
		clone.refused("the backup has stopped")
		r.write(100)
		r.round()
		r.mustRestore(r.store, r.index())
	}
}

func TestHistoriesContinueAfterARestore(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	first := newRig(t)
	first.write(100)
	first.round()
	rival, _ := first.restored(first.store, backup.Target{})
	r := first
	for range 3 {
		r, _ = r.restored(r.store, backup.Target{})
		r.write(100)
		r.round()
		r.restart()
		r.write(100)
		r.round()
	}
	first.write(100)
	first.refused("the backup has stopped")
	rival.refused("not restored from its newest state")
	r.mustRestore(r.store, r.index())
	var text strings.Builder
	testkit.Must(t, r.archive(r.store).Describe(t.Context(), &text))
	if strings.Count(text.String(), "continues after a restore of") != 3 {
		t.Error(text.String())
	}
}

func TestAStoreWithoutConditionalWritesIsNamed(t *testing.T) {
	t.Parallel()
	for _, ignores := range []bool{false, true} {
		r := newRig(t)
		r.store.unconditional = ignores
		r.round()
		if strings.Contains(r.said.String(), "ignores conditional writes") != ignores {
			t.Errorf("%t: %s", ignores, &r.said)
		}
	}
}

func (r *rig) fileWith(key string) string {
	path := filepath.Join(r.TempDir(), "key")
	testkit.Must(r, os.WriteFile(path, []byte(key), 0o600))
	return path
}

func TestEncryption(t *testing.T) {
	t.Parallel()
	r, key := newRig(t), rand.Text()+rand.Text()
	r.keyFile = r.fileWith(key + "\n")
	r.restart()
	r.write(100)
	r.c.MustProduce(t, "secrets", 0, []byte(key[:8]))
	r.round()
	if r.store.holds(key[:8]) || r.store.holds("secrets") {
		t.Error("an object can be read")
	}
	r.keyFile = r.fileWith("\ufeff" + key + "\r\n") // as an editor on Windows saves it
	r.mustRestore(r.store, r.index())
	for want, file := range map[string]string{"is encrypted: give its key": "", "wrong key": r.fileWith(key + "x")} {
		r.keyFile = file
		_, _, err := r.restore(r.store, backup.Target{})
		mustSay(t, err, want)
		r.restart()
		r.refused(want)
	}
	_, err := archive.Open(aof.OS(), objstore.Location{URL: "bucket"}, r.fileWith("password"))
	mustSay(t, err, "32 or more random characters")
}

// Somebody notices during the first upload that the key is missing, and starts again.
func TestAKeyIsAddedDuringTheFirstUpload(t *testing.T) {
	t.Parallel()
	r, secret := newRig(t), rand.Text()
	r.write(100)
	r.c.MustProduce(t, "secrets", 0, []byte(secret))
	r.round()
	maps.DeleteFunc(r.store.objects, func(name string, _ []byte) bool { return !strings.HasPrefix(name, "blobs/") })
	for _, grown := range []bool{false, true} { // whether the blobs have other names now
		next := *r
		next.store, next.keyFile = newStore(r.store.objects), r.fileWith(secret+secret)
		if grown {
			next.write(100)
		}
		next.restart()
		next.round()
		next.mustRestore(next.store, next.index())
		if next.store.holds(secret) {
			t.Error("an object can be read")
		}
	}
}

func TestDamageIsNeverRestoredSilently(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, size := range []int{100, 200_000, 100, 100} {
		r.write(size)
		r.round()
	}
	for name, object := range r.store.objects {
		if strings.HasPrefix(name, "points/") {
			continue
		}
		flipped := bytes.Clone(object)
		flipped[len(flipped)/2] ^= 1
		for _, damaged := range [][]byte{flipped, object[:len(object)/2], {}} {
			bucket := newStore(r.store.objects)
			bucket.objects[name] = damaged
			_, _, err := r.restore(bucket, backup.Target{})
			mustSay(t, err, "damaged")
		}
	}
}
