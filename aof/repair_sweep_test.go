package aof_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// smallFramesRig is a closed log of one segment with so many frames of one size, each directly after the other.
func smallFramesRig(t *testing.T, frames, size int) *rig {
	r := newRig(t)
	for range frames {
		r.put(size)
	}
	r.log.Step()
	r.mustClose()
	return r
}

// emptyFrame fills the start of b with a frame without sections.
func emptyFrame(b []byte, index, seed uint64) {
	h := record.Header{Size: record.FrameHeaderBytes, Index: index, Term: 1, Durable: index - 1, Kind: record.KindBatch}
	record.PutHeader(b, &h, seed)
}

// The seed of a wiped header is no secret, so a message may hold a frame that is sealed with it.
func TestAMessageDoesNotPassForTheFramesOfAWipedHeader(t *testing.T) {
	for _, c := range []struct {
		fill  string
		bytes int
		want  string
	}{
		{"\x00", aof.BlockBytes, "of 5"},
		{"\xff", aof.BlockBytes, "of 5"},
		{"text", aof.BlockBytes, "of 5"},
		{"\x00", aof.BlockBytes + 512, "of 0"}, // the first frame too: nothing tells the seed
	} {
		r := smallFramesRig(t, 5, 1000)
		wiped := bytes.Repeat([]byte(c.fill), c.bytes)[:c.bytes]
		r.editFrame(aof.BlockBytes+1000, func(b []byte) { emptyFrame(b[200:], 99, binary.LittleEndian.Uint64(wiped)) })
		r.edit(r.path(".aof", 0), func(b []byte) { copy(b, wiped) })
		if got := holesOf(mustSalvage(t, r.fs, nil)); got != c.want {
			t.Errorf("%d bytes of %q: holes %s, want %s", c.bytes, c.fill, got, c.want)
		}
	}
}

func TestHeadersInADamagedMessageHideNoFrames(t *testing.T) {
	const size = 5000
	for damaged := range 3 {
		r := smallFramesRig(t, 5, size)
		r.edit(r.path(".aof", 0), func(b []byte) {
			for at := 200; at+record.FrameHeaderBytes < size; at += record.FrameHeaderBytes {
				header := b[aof.BlockBytes+damaged*size+at:]
				emptyFrame(header, 99, 0)
				binary.LittleEndian.PutUint32(header[8:], size)
			}
		})
		if got, want := holesOf(mustSalvage(t, r.fs, nil)), fmt.Sprintf("%d-%[1]d of 5", damaged+1); got != want {
			t.Errorf("holes %s, want %s", got, want)
		}
	}
}

// A block that the disk wrote to the wrong place holds frames with good checksums.
func TestAMisplacedBlockCostsOnlyWhatItOverwrote(t *testing.T) {
	t.Parallel()
	const frames, block = 50, aof.BlockBytes
	for _, size := range []int{504, 512} { // across the ends of blocks, and not
		for n := range 42 {
			from, to := n/6, n%6
			if from == to {
				continue
			}
			r := smallFramesRig(t, frames, size)
			first, last := frames, 0 // of those that change
			r.edit(r.path(".aof", 0), func(b []byte) {
				b = b[block:]
				for i, v := range b[from*block:][:block] {
					if at := to*block + i; b[at] != v {
						b[at] = v
						first = min(first, at/size+1)
						last = at/size + 1
					}
				}
			})
			s := mustSalvage(t, r.fs, nil)
			if got, want := holesOf(s), fmt.Sprintf("%d-%d of %d", first, last, frames); got != want {
				t.Fatalf("frames of %d bytes, block %d over %d: holes %s, want %s", size, from, to, got, want)
			}
			lost := last - first + 1
			mustEqual(t, s.Holes()[0].BytesMax >= uint64(lost*size), true)
			mustBe(t, s.Rebuild(repair.RebuildOptions{NewState: []byte("state")}), nil)
			got := r.mustReport()
			mustEqual(t, []any{got.OK(), got.Messages}, []any{true, frames - lost})
		}
	}
}

func TestAStaleFrameInPaddingCostsNothing(t *testing.T) {
	r := smallFramesRig(t, 4, 512)
	r.edit(r.path(".aof", 0), func(b []byte) {
		b = b[aof.BlockBytes:]
		copy(b[aof.BlockBytes:], b[3*512:][:512]) // as if the first block had been in flight
		copy(b[3*512:], b[:512])
	})
	mustBe(t, mustSalvage(t, r.fs, nil).Rebuild(repair.RebuildOptions{}), nil)
	got := r.mustReport()
	mustEqual(t, []any{got.OK(), got.Messages}, []any{true, 4})
}
