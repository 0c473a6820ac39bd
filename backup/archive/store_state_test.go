package archive_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/objstore"
	"ayder/test/testkit"
)

// Somebody else changes the store, or it is slow, late, strict or full.

func (s *store) each(prefix string, do func(name string)) {
	for _, name := range slices.Sorted(maps.Keys(s.objects)) {
		if strings.HasPrefix(name, prefix) {
			do(name)
		}
	}
}

func (s *store) bytes() (n int) {
	for _, object := range s.objects {
		n += len(object)
	}
	return n
}

func (r *rig) warning(kind archive.Warning) bool { return r.w.Stats.Warnings[kind].Load() != nil }

// An idle server heals every kind of damage, also if it was stopped meanwhile.
func TestDamageToTheStoreIsHealed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for _, size := range []int{100, 200_000, 100, 100} {
		r.write(size)
		r.round()
	}
	sound := r.store.objects
	for kind, damage := range map[string]func(string){
		"deleted":  func(name string) { delete(r.store.objects, name) },
		"archived": func(name string) { r.store.archived[name] = true },
		"changed":  func(name string) { r.store.objects[name] = r.store.objects[name][:len(r.store.objects[name])-1] },
	} {
		for i, prefix := range []string{"", "steps/", "blobs/", "points/", "steps/00000000000000000003"} {
			for _, stopped := range []bool{false, true} {
				r.store = newStore(sound)
				r.restart()
				r.round()
				r.store.each(prefix, damage)
				if stopped {
					r.restart()
				}
				for range 2 * 8 * 2 {
					r.pass(keep / 16)
					r.w.Round(t.Context())
				}
				_, got, err := r.restore(r.store, backup.Target{})
				if err != nil || got.Index != r.index() || r.w.Stats.Failing() {
					t.Fatalf("%s %d, stopped %t: %+v, %v:\n%s", kind, i, stopped, got, err, &r.said)
				}
			}
		}
	}
}

func TestLostEarlierStatesAreAWarningUntilTheyHaveExpired(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	r.store.each("blobs/", func(name string) { r.store.archived[name] = true })
	for hours := range 11 {
		r.pass(keep / 8)
		r.round()
		if warned := r.warning(archive.WarnEarlier); (hours < 8 && !warned) || (hours == 10 && warned) {
			t.Fatalf("after %d hours the warning is %t:\n%s", hours, warned, &r.said)
		}
	}
	if !strings.Contains(r.said.String(), "lifecycle rule") {
		t.Error(&r.said)
	}
}

// The disk is changed for an empty one, or for one with an older copy. Steps that follow nothing are written there.
func TestAChangedDiskIsNoticedByAWrite(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	older := maps.Clone(r.store.objects)
	for _, disk := range []map[string][]byte{{}, older} {
		for _, restart := range []bool{false, true} {
			r.write(100)
			r.pass(100 * time.Second)
			r.round()
			r.store.objects = maps.Clone(disk)
			r.write(100)
			r.round()
			if restart {
				r.restart()
			}
			r.write(100)
			r.pass(100 * time.Second)
			r.round()
			r.mustRestore(r.store, r.index())
		}
	}
}

// A new point would have the rest expire.
func TestABrokenBackupOfAnotherLogIsLeftAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range 3 {
		r.write(100)
		r.round()
	}
	clone, other := r.clone(), newRig(t)
	r.write(100)
	r.round()
	for range 5 {
		clone.write(101)
		other.write(100)
	}
	delete(r.store.objects, "steps/00000000000000000002")
	other.store = r.store
	other.restart()
	other.refused("the backup has stopped")
	clone.refused("the backup has stopped")
	r.store.each("points/", func(name string) { delete(r.store.objects, name) })
	delete(r.store.objects, "steps/00000000000000000001")
	other.restart()
	other.refused("give --backup-to an empty destination")
}

// A request fails, and arrives when later steps have been written. The store has no conditional writes.
func TestALateStepHasTheSameBytes(t *testing.T) {
	t.Parallel()
	for _, killed := range []bool{false, true} {
		r, late := newRig(t), map[string][]byte{}
		r.store.unconditional = true
		r.write(100)
		r.round()
		r.store.refuse = func(name string, data []byte) error {
			if late[name] == nil {
				late[name] = data
			}
			return errFault
		}
		r.write(100)
		r.failing("a planted fault")
		r.store.refuse = nil
		if killed {
			r.restart()
		}
		for range 3 {
			r.write(100)
			r.pass(100 * time.Second)
			r.round()
		}
		maps.Copy(r.store.objects, late)
		if killed { // its successor cannot have the same bytes, but checks the store
			r.write(100)
			r.pass(100 * time.Second)
			r.round()
		}
		r.mustRestore(r.store, r.index())
	}
}

func TestTheLateFirstStepOfAKilledServerIsNoClone(t *testing.T) {
	t.Parallel()
	r, late := newRig(t), map[string][]byte{}
	r.write(100)
	r.round()
	r.restart()
	r.round()
	r.store.refuse = func(name string, data []byte) error {
		late[name] = data
		return errFault
	}
	r.write(100)
	r.failing("a planted fault")
	r.store.refuse = nil
	r.restart()
	r.w.CheckOwner(t.Context())
	maps.Copy(r.store.objects, late)
	r.write(100)
	r.round()
	r.mustRestore(r.store, r.index())
}

func TestStoresThatRefuseASecondWrite(t *testing.T) {
	t.Parallel()
	for _, refusal := range []error{errFault, objstore.ErrUnavailable} {
		r := newRig(t)
		r.store.refuse = func(name string, _ []byte) error {
			if r.store.objects[name] != nil {
				return refusal
			}
			return nil
		}
		for range 10 {
			r.write(100)
			r.round()
		}
		if refusal == errFault { // responses are lost, too
			calls := 0
			r.store.fault = func() (refused, lost bool) { calls++; return false, calls <= 4 }
			r.write(200_000)
			for range 4 {
				r.w.Round(t.Context())
			}
			r.round()
		}
		r.store.each("blobs/00000000000000000000", func(name string) { t.Error("a test object is left: ", name) })
		r.mustRestore(r.store, r.index())
	}
}

func TestAFullStoreFreesItself(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	junk := func() {
		noise := make([]byte, 200_000)
		rand.Read(noise)
		r.c.MustProduce(t, "junk", 0, noise)
	}
	for range 3 {
		junk()
		r.round()
		r.erase("junk")
		r.pass(keep / 8)
		r.round()
	}
	room := r.store.bytes()
	r.store.refuse = func(_ string, data []byte) error {
		if r.store.bytes()+len(data) > room {
			return errors.New("no space left")
		}
		return nil
	}
	junk()
	r.failing("no space left")
	r.restart() // not even its test object fits
	r.failing("no space left")
	r.pass(keep + time.Minute)
	r.w.Round(t.Context())
	r.round()
	r.mustRestore(r.store, r.index())
}

// The older points may be all that is left.
func TestNothingExpiresWhileTheNewestStateLacksObjects(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.c.MustProduce(t, "junk", 0, []byte("junk"))
	r.round()
	older := maps.Clone(r.store.objects)
	r.erase("junk")
	r.pass(keep / 8)
	r.round()
	r.store.each("blobs/", func(name string) {
		if older[name] == nil {
			delete(r.store.objects, name)
		}
	})
	r.store.refuse = func(string, []byte) error { return errFault }
	r.pass(2 * keep)
	r.refused("uploading them again")
	r.refused("a planted fault")
}

// emptyListings is a store behind a proxy that answers listings by itself.
type emptyListings struct{ *store }

func (emptyListings) List(context.Context, string, string, func(objstore.Entry) error) error {
	return nil
}

func TestEmptyNeedsProof(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := r.archive(r.store).On(emptyListings{r.store}).Source(ctx, backup.Target{})
	if err == nil || errors.Is(err, archive.ErrEmpty) {
		t.Error(err)
	}
}

func TestFlushTriesUntilItsTimeIsOver(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	for retryAnyError, refusal := range map[bool]error{false: objstore.ErrUnavailable, true: errFault} {
		r.write(100)
		left := 1
		r.store.refuse = func(string, []byte) error {
			left--
			if left >= 0 {
				return refusal
			}
			return nil
		}
		testkit.Must(t, r.w.Flush(t.Context(), retryAnyError))
		r.mustRestore(r.store, r.index())
	}
	saved := r.index()
	r.write(100)
	r.write(100)
	ctx, cancel := context.WithCancel(t.Context())
	r.store.refuse = func(string, []byte) error {
		cancel()
		return errFault
	}
	mustSay(t, r.w.Flush(ctx, true), fmt.Sprintf("lacks the writes from index %d to %d", saved+1, r.index()))
	mustSay(t, r.w.Flush(t.Context(), false), "a planted fault")
}

func TestALossIsNotForgottenWhileAPointIsPending(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for range 5 {
		r.write(900_000)
	}
	r.round()
	first := newStore(r.store.objects)
	r.c.MustProduce(t, "junk", 0, []byte("junk")) // in the next segment, as a reason for a point
	r.round()
	r.erase("junk")
	r.store.refuse = func(name string, _ []byte) error {
		if name[0] == 's' {
			return errFault
		}
		return nil
	}
	first.each("blobs/", func(name string) { delete(r.store.objects, name) })
	r.pass(keep / 8)
	r.failing("uploading them again")
	r.store.refuse = nil
	r.round()
	r.mustRestore(r.store, r.index())
}

// rigWithPendingPoint has a store that refuses steps, and a pending point that adds no write.
func rigWithPendingPoint(t *testing.T) *rig {
	r := newRig(t)
	r.write(100)
	r.c.MustProduce(t, "junk", 0, []byte("junk"))
	r.c.MustDo(t, "DELETE", "/broker/topics/junk", "")
	r.round()
	r.c.MustDo(t, "POST", "/admin/erase", "") // as a reason for a point
	r.round()
	r.store.refuse = func(name string, _ []byte) error {
		if name[0] == 's' {
			return errFault
		}
		return nil
	}
	r.pass(keep / 8)
	r.failing("a planted fault")
	testkit.Must(t, r.w.Flush(t.Context(), false))
	return r
}

func TestFlushDoesNotTrustAStoreThatHasChanged(t *testing.T) {
	t.Parallel()
	r := rigWithPendingPoint(t)
	clear(r.store.objects)
	r.pass(keep / 8)
	r.w.Round(t.Context()) // its audit notices the change
	mustSay(t, r.w.Flush(t.Context(), false), "a planted fault")
	r.store.refuse = nil
	testkit.Must(t, r.w.Flush(t.Context(), false))
	r.mustRestore(r.store, r.index())
}

// The server stops before an audit has noticed the change.
func TestAPendingPointIsNotPutIntoAnEmptiedStore(t *testing.T) {
	t.Parallel()
	r := rigWithPendingPoint(t)
	clear(r.store.objects)
	r.store.refuse = nil
	testkit.Must(t, r.w.Flush(t.Context(), true))
	r.mustRestore(r.store, r.index())
}

// Two disks take turns, once while the server is stopped. So the one that returns has the higher numbers.
func TestADiskThatReturnsIsNoClone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	other := maps.Clone(r.store.objects)
	r.restart()
	for range 3 {
		r.write(100)
		r.round()
	}
	r.restart()
	for range 2 {
		r.store.objects, other = other, r.store.objects
		r.write(100)
		r.round()
	}
	r.mustRestore(r.store, r.index())
}

// The disk is changed for one with a shorter backup of another log, where the next number is free.
func TestAStrayStepDoesNotTakeOverAnotherLogsBackup(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, point := range []bool{false, true} {
		r, other := newRig(t), newRig(t)
		other.write(100)
		other.round()
		for range 3 {
			r.write(100)
			r.round()
		}
		r.store.objects = other.store.objects
		r.write(100)
		if point {
			r.c.MustProduce(t, "junk", 0, []byte("junk"))
			r.erase("junk")
		}
		for range 2 {
			r.w.Round(t.Context())
			r.pass(100 * time.Second)
			r.write(100)
		}
		if !r.w.Stats.Stopped() {
			t.Fatalf("point %t: it goes on:\n%s", point, &r.said)
		}
		other.mustRestore(other.store, other.index())
	}
}

func TestRereadingMayBeMoreFrequentThanAudits(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.reread = 5 * time.Minute
	r.restart()
	r.write(100)
	idle := func() {
		for range 2 * r.reread / (10 * time.Second) {
			r.round()
			r.pass(10 * time.Second)
		}
	}
	idle()
	r.store.each("blobs/", func(name string) { r.store.objects[name] = []byte("rot") })
	idle()
	if _, _, err := r.restore(r.store, backup.Target{}); err != nil || !r.warning(archive.WarnEarlier) {
		t.Error(err, &r.said)
	}
}

// An audit follows an upload at once, so it would always miss the newest objects.
func TestAListingThatLagsIsNoLoss(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	r.store.refuse = func(name string, _ []byte) error {
		r.store.unlisted[name] = true
		return nil
	}
	for _, size := range []int{100, 200_000, 100} {
		r.store.unlisted = map[string]bool{}
		r.write(size)
		r.pass(keep / 8)
		r.round()
	}
	if strings.Contains(r.said.String(), "archived or changed") {
		t.Error(&r.said)
	}
}

// The successor's backup has a loss just when the old server wakes up. The old steps are what still restores.
func TestADisplacedWriterDeletesNoEarlierState(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range 3 {
		r.tick(100)
	}
	next, _ := r.restored(r.store, backup.Target{})
	next.tick(100)
	next.tick(100)
	r.store.damageNewestStep()
	r.write(100)
	r.refused("different log")
}

func (s *store) damageNewestStep() {
	var newest string
	s.each("steps/", func(name string) { newest = name })
	s.objects[newest] = []byte("rot")
}

// What a failed load has read must not count as the writer's own in the next.
func TestAFailedLoadDoesNotTakeOverAnotherLogsBackup(t *testing.T) {
	t.Parallel()
	r, other := newRig(t), newRig(t)
	other.tick(100)
	other.store.damageNewestStep()
	r.write(100)
	r.write(100)
	for failing := 1; failing <= 12; failing++ {
		r.store = newStore(other.store.objects)
		r.restart()
		calls := 0
		r.store.fault = func() (refused, lost bool) {
			calls++
			return calls == failing, false
		}
		r.w.Round(t.Context())
		r.w.Round(t.Context())
		if !r.w.Stats.Stopped() || r.store.calls["put"] > 0 {
			t.Fatalf("it goes on after request %d has failed:\n%s", failing, &r.said)
		}
	}
}

// The bytes for the version and for encryption have no checksum.
func TestRotInAHeaderIsDamage(t *testing.T) {
	t.Parallel()
	const versionAt, encryptedAt = 8, 9
	for _, key := range []bool{false, true} {
		r := newRig(t)
		if key {
			r.keyFile = r.fileWith(strings.Repeat("a", 32))
			r.restart()
		}
		for range 3 {
			r.tick(100)
		}
		sound := r.store.objects
		for _, at := range []int{versionAt, encryptedAt} {
			for _, prefix := range []string{"blobs/", "steps/00000000000000000002"} {
				r.store = newStore(sound)
				r.store.each(prefix, func(name string) {
					r.store.objects[name] = slices.Clone(sound[name])
					r.store.objects[name][at] ^= 1
				})
				_, _, err := r.restore(r.store, backup.Target{})
				mustSay(t, err, "the backup is damaged")
				if prefix != "blobs/" { // a load does not read those
					r.restart()
					r.round()
				}
			}
		}
		r.store = newStore(sound)
		r.store.each("steps/00000000000000000003", func(name string) { r.store.objects[name][versionAt]++ })
		r.restart()
		r.refused("version 2") // a later release may have written the last steps
	}
}

// Somebody has thawed them for a restore, which lasts only for days.
func TestThawedObjectsAreUploadedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.reread = 0
	r.restart()
	r.tick(100)
	r.store.each("blobs/", func(name string) { r.store.archived[name] = true })
	r.store.thawed = true
	r.pass(keep / 8)
	r.round()
	r.store.thawed = false
	r.mustRestore(r.store, r.index())
}

// A file system with checksums answers a flipped bit with an I/O error.
func TestABadBlockIsHealed(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"blobs/", "steps/00000000000000000002"} {
		r := newRig(t)
		r.reread = time.Minute
		for range 3 {
			r.tick(100)
		}
		r.store.badBlocks = map[string]bool{}
		r.store.each(prefix, func(name string) { r.store.badBlocks[name] = true })
		r.restart()
		for range 12 {
			r.pass(time.Minute)
			r.w.Round(t.Context())
		}
		r.round()
		r.mustRestore(r.store, r.index())
	}
}
