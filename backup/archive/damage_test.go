package archive_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The server's own log is damaged.

// rot has the last message read with a wrong bit.
func (r *rig) rot() {
	value := r.written[len(r.written)-1].value
	r.reading = func(p []byte) error {
		if i := bytes.Index(p, value); i >= 0 {
			p[i] ^= 1
		}
		return nil
	}
}

// failing is a round that must report a failure, and say why.
func (r *rig) failing(why string) {
	r.Helper()
	r.w.Round(r.Context())
	if !r.w.Stats.Failing() || !strings.Contains(r.said.String(), why) {
		r.Fatalf("want a failure with %q:\n%s", why, &r.said)
	}
}

// loseFirstSegment starts the server again without it.
func (r *rig) loseFirstSegment() {
	testkit.Must(r, r.server.Stop())
	paths := r.server.Disk().Paths()
	slices.Sort(paths)
	r.server.Disk().Delete(paths[slices.IndexFunc(paths, func(p string) bool { return strings.HasSuffix(p, ".aof") })])
	r.server.Start()
	r.c = r.server.Connect(r)
	r.restart()
}

func TestALostSegmentStaysInTheBackup(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for range 7 {
		r.write(900_000)
	}
	r.round()
	r.loseFirstSegment()
	for range 2 {
		r.write(100)
		r.round()
		r.pass(2 * keep)
	}
	r.mustRestore(r.store, r.index())

	r.store = newStore(nil) // a backup that begins now cannot be whole
	r.restart()
	r.failing("lacks messages")
	_, _, err := r.restore(r.store, backup.Target{})
	mustSay(t, err, "ayder restore saves what is readable")
}

func TestADamagedCopyFailsUntilTheLogIsRepaired(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	r.write(100)
	r.rot()
	for range 3 {
		r.failing("is damaged")
		r.pass(2 * keep)
	}
	r.restored(r.store, backup.Target{Index: &r.written[0].index}) // the last sound state has not expired
	r.reading = nil
	r.round()
	r.mustRestore(r.store, r.index())
}

// A compressed segment answers with an error where another would return wrong bytes.
func TestDamageToWhatWasUploadedDoesNotStopPoints(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for range 4 {
		r.write(100)
		r.round()
	}
	for range 5 {
		r.write(900_000)
	}
	r.c.MustProduce(t, "junk", 0, []byte("junk")) // in the next segment, as a reason for a point
	r.round()
	r.erase("junk")
	r.reading = func(p []byte) error {
		if bytes.Contains(p, r.written[2].value) {
			return aof.ErrDamaged
		}
		return nil
	}
	r.pass(keep / 8)
	r.round()
	r.mustRestore(r.store, r.index())
}

// The buffer grows for a large frame, but not in search of a good one: a segment may not fit into memory.
func TestDamageDoesNotGrowTheBuffer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.rot()
	for range 4 {
		r.write(900_000)
	}
	rot, largest := r.reading, 0
	r.reading = func(p []byte) error { largest = max(largest, cap(p)); return rot(p) }
	r.failing("is damaged")
	if largest > archive.ChunkBytes {
		t.Errorf("a buffer of %d bytes", largest)
	}
}

func TestAFrameLargerThanAChunk(t *testing.T) {
	t.Parallel()
	large := servertest.Options{Args: []string{"--segment-bytes=12MiB", "--body-bytes=3MiB"}}
	r := rigOn(t, servertest.New(t, large), newStore(nil))
	for range 2 { // at the beginning of a segment, and after another frame
		r.write(archive.ChunkBytes + 100)
		r.round()
	}
	if _, got, err := r.restore(r.store, backup.Target{}); err != nil || got.Messages != 2 {
		t.Errorf("%+v, %v", got, err)
	}
}

// The backup has the messages from before the rewrite, and the new file rots.
func TestAPointDoesNotReplaceASoundCopy(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, needed := range []bool{false, true} {
		r := newRig(t)
		r.write(100)
		r.c.MustProduce(t, "junk", 0, []byte("junk"))
		r.round()
		saved := r.index()
		r.rot()
		r.c.MustDo(t, "DELETE", "/broker/topics/junk", "")
		if !needed { // otherwise the frame of the deletion is rewritten before its upload
			r.round()
		}
		r.c.MustDo(t, "POST", "/admin/erase", "")
		for range 2 {
			r.pass(2 * keep)
			r.w.Round(t.Context())
			said := strings.Contains(r.said.String(), "keeps its sound copy")
			if !said || r.w.Stats.Failing() != needed || r.warning(archive.WarnNoPoint) == needed {
				t.Fatalf("needed %t:\n%s", needed, &r.said)
			}
			r.mustRestore(r.store, saved)
		}
		r.reading = nil
		r.round()
		r.mustRestore(r.store, r.index())
		if r.warning(archive.WarnNoPoint) {
			t.Error("the warning stays")
		}
	}
}

// Another node has the frames, so the backup waits for the refill.
func TestAReplicaUploadsNoDamage(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.replica = true
	r.restart()
	r.write(100)
	r.round()
	r.write(100)
	r.rot()
	r.refused("keeps its sound copy")
	r.reading = nil
	r.round()
	r.mustRestore(r.store, r.index())
}

// No checksum of a frame covers the header, nor a frame that has become zeros.
func TestDamageBetweenFramesIsFound(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	size := func() int {
		c, err := archivetest.Log{Client: r.c}.Contents()
		testkit.Must(t, err)
		return int(c.Pieces[0].Size)
	}
	r.write(256)
	before := size()
	r.write(256)
	overhead := size() - before - 256
	r.write(2*aof.BlockBytes - size() - overhead)
	r.write(aof.BlockBytes - overhead) // the third block is one frame
	if size() != 3*aof.BlockBytes {
		t.Fatal("the frames end at ", size())
	}
	r.write(256)
	for _, damagedAt := range []int{0, 2 * aof.BlockBytes} {
		r.store = newStore(nil)
		r.restart()
		r.said.Reset()
		r.zeroBlock = &damagedAt
		r.failing("is damaged in the log")
	}
}

func TestRotInWhatWasUploadedIsNoClone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	r.rot()
	r.restart()
	r.write(100)
	r.round()
	r.mustRestore(r.store, r.index())
}
