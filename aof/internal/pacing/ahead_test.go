package pacing_test

import (
	"bytes"
	"testing"

	"ayder/aof/internal/disk"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

// scratchedFile has one unreadable block. Like the kernel, it returns the bytes before that one.
type scratchedFile struct {
	disk.File
	data     []byte
	badAt    int64
	failures int
}

func (f *scratchedFile) ReadAt(p []byte, off int64) (int, error) {
	if off < f.badAt+disk.BlockBytes && off+int64(len(p)) > f.badAt {
		f.failures++
		return copy(p, f.data[min(off, f.badAt):f.badAt]), &disk.Damage{Pos: off, Reason: "cannot be read"}
	}
	return bytes.NewReader(f.data).ReadAt(p, off)
}

// A disk may retry for seconds before it fails a read, and commits wait meanwhile.
func TestReadingAheadMeetsAnUnreadableBlockOnlyOnce(t *testing.T) {
	const step, badAt = 64 << 10, 5*piece + 3*disk.BlockBytes
	want := bytes.Clone(content)
	clear(want[badAt : badAt+disk.BlockBytes])
	failures := func(reading func(disk.File) disk.File) int {
		raw, got := &scratchedFile{data: content, badAt: badAt}, make([]byte, fileBytes)
		f := reading(raw)
		for at := 0; at < fileBytes; at += step {
			_, err := disk.ReadTolerantly(f, got[at:at+step], int64(at))
			testkit.Must(t, err)
		}
		if !bytes.Equal(got, want) {
			t.Error("more has changed than the unreadable block")
		}
		return raw.failures
	}
	j := newRig(t).Job(slow.CatchUp)
	if ahead, exact := failures(j.ReadingAhead), failures(j.Reading); ahead > exact+1 {
		t.Errorf("%d reads have failed, and %d without reading ahead", ahead, exact)
	}
}
