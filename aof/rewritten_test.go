package aof_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// Segments that were rewritten: what they need, and what damage to them does.

// Without the state behind them rewritten segments are not the log's beginning: nothing is replayed from them.
func TestRewrittenSegmentsNeedTheirCheckpoint(t *testing.T) {
	r := newRig(t, small)
	r.mixed(8, 2000)
	r.cover()
	r.reclaim(floors{one: r.next[one] - 2}.live())
	if err := r.log.Close(); err != nil {
		t.Fatal(err)
	}
	r.o.ReplayAfter = 0
	mustBe(t, r.open(), aof.ErrDamaged)
	for _, p := range r.fs.Paths() {
		if strings.HasSuffix(p, ".ckp") {
			r.fs.Delete(p)
		}
	}
	report, err := repair.Check(r.fs, rigDir, nil)
	if err != nil || report.OK() {
		t.Errorf("%+v %v", report, err)
	}
}

// What is wrong with a rewritten file is damage: it was durable as a whole before it had its name.
func TestRewrittenSegmentDamaged(t *testing.T) {
	t.Parallel()
	reseal := func(b []byte) { binary.LittleEndian.PutUint32(b[4092:], castagnoli(b[:4092])) }
	le := binary.LittleEndian
	for what, edit := range map[string]func(b []byte) []byte{
		"a frame":    func(b []byte) []byte { b[aof.BlockBytes+100] ^= 1; return b },
		"the header": func(b []byte) []byte { b[70] ^= 1; return b },
		"cut short":  func(b []byte) []byte { return b[:len(b)-aof.BlockBytes] },
		"frames in the header": func(b []byte) []byte {
			le.PutUint64(b[88:], le.Uint64(b[88:])+1)
			reseal(b)
			return b
		},
		"end in the header": func(b []byte) []byte {
			le.PutUint64(b[80:], le.Uint64(b[80:])-8)
			reseal(b)
			return b
		},
		"first index in the header": func(b []byte) []byte { le.PutUint64(b[64:], 2); reseal(b); return b },
		"last index in the header":  func(b []byte) []byte { le.PutUint64(b[72:], 0); reseal(b); return b },
	} {
		t.Run(what, func(t *testing.T) {
			r := newRig(t, small)
			r.mixed(8, 2000)
			r.cover()
			r.reclaim(floors{one: r.next[one] - 2}.live())
			if err := r.log.Close(); err != nil {
				t.Fatal(err)
			}
			for _, p := range r.fs.Paths() { // so that Open reads the file
				if strings.HasSuffix(p, ".idx") {
					r.fs.Delete(p)
				}
			}
			path := r.path(".aof", 0)
			b, _ := r.fs.Get(path)
			r.fs.Put(path, edit(b))
			report, err := repair.Check(r.fs, rigDir, nil)
			if err != nil || report.OK() {
				t.Errorf("check: %+v %v", report, err)
			}
			mustBe(t, r.open(), aof.ErrDamaged)
			if err := repair.Dump(new(bytes.Buffer), r.fs, rigDir); err != nil {
				t.Error("dump:", err)
			}
		})
	}
}

// A sidecar that is missing, of the old file, or made for another one is made again.
func TestRewrittenSegmentsSidecar(t *testing.T) {
	r := newRig(t, small)
	r.mixed(8, 2000)
	r.cover()
	old, _ := r.fs.Get(r.path(".idx", 0))
	r.reclaim(floors{one: r.next[one] - 2}.live())
	want := map[record.Stream][]uint64{two: from(0, r.next[two])}
	r.reopenAndExpect(want)
	path := r.path(".idx", 0)
	r.fs.Put(path, old)
	r.reopenAndExpect(want)
	r.fs.Delete(path)
	r.reopenAndExpect(want)
	if now, ok := r.fs.Get(path); !ok || bytes.Equal(now, old) {
		t.Error("not made again")
	}
}

// A cut of the end takes nothing from what was rewritten.
func TestTruncateBehindRewrittenSegments(t *testing.T) {
	x := newFollower(t, small)
	x.fill(8, 3000, true)
	keep := x.last()
	x.checkpoint(keep)
	if _, err := x.log.Reclaim(aof.Floors(func(record.Stream) uint64 { return x.records() - 12 }),
		aof.ReclaimOptions{}); err != nil {
		t.Fatal(err)
	}
	first := x.log.FirstIndex()
	before, _ := x.log.Earliest(one)
	x.drop(first)
	x.fill(x.log.Segments()+3, 3000, true)
	x.cut(keep + 1)
	x.put(300, 400)
	x.thread.Close()
	if err := x.log.Close(); err != nil {
		t.Fatal(err)
	}
	mustCheck(t, x.fs)
	x.mustOpen()
	for i, e := range x.model {
		h, payload, err := x.log.Entry(first+uint64(i), nil)
		if err != nil || h.Term != e.term || !bytes.Equal(payload, e.payload) {
			t.Fatal(i, h, err)
		}
	}
	if u, _ := x.log.Stream(one); first == 1 || u.First != before || u.Messages != x.records()-before {
		t.Errorf("first index %d, %+v, %d messages from %d wanted", first, u, x.records()-before, before)
	}
	if err := x.log.Truncate(first); err == nil {
		t.Error("cut below the checkpoint")
	}
}
