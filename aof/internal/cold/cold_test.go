package cold

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ayder/aof/internal/disk"
	"ayder/internal/codec"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const testSeed = 0x1234567890

type memFile struct {
	disk.File
	b []byte
}

func (f memFile) ReadAt(p []byte, off int64) (int, error) { return bytes.NewReader(f.b).ReadAt(p, off) }
func (f memFile) Size() (int64, error)                    { return int64(len(f.b)), nil }

// sample is a segment with every kind of frame and section, and gaps between frames.
type sample struct {
	plain, cold []byte
	sections    map[record.Stream][]record.Section
}

func newSample(t testing.TB, frames, streams int, body func(*rand.Rand) []byte) *sample {
	x := &sample{plain: make([]byte, disk.BlockBytes), sections: map[record.Stream][]record.Section{}}
	path, random := filepath.Join(t.TempDir(), "cold"), rand.New(rand.NewPCG(1, 2))
	w, err := NewWriter(disk.OS(), path, testSeed, func() error { return nil })
	testkit.Must(t, err)
	for index := range uint64(frames) {
		h := record.Header{Index: index + 1, Term: 1, TimeMs: 3 * index, Durable: index, Kind: record.KindBatch}
		b := make([]byte, record.FrameHeaderBytes)
		if h.Sections = random.Uint32N(6); h.Sections == 5 {
			h.Kind = record.KindRaft
			h.Sections = 0
			b = append(b, "no-op"...)
		}
		for range h.Sections {
			s := record.Stream{Topic: 1, Partition: uint32(random.IntN(streams))}
			sec := record.Section{
				Type: record.SectionGroupCommit, Flags: uint8(random.IntN(8)), Stream: s, FrameMs: h.TimeMs,
				Base: 3 * uint64(len(x.sections[s])), Count: 1 + random.Uint32N(3), Body: body(random),
			}
			if random.IntN(9) > 0 {
				sec.Type = record.SectionRecords
				x.sections[s] = append(x.sections[s], sec)
			}
			b = sec.AppendTo(b)
		}
		h.Size = uint32(len(b))
		record.PutHeader(b, &h, testSeed)
		testkit.Must(t, w.Add(&record.Frame{Header: h, Payload: b[record.FrameHeaderBytes:]}, int64(len(x.plain))))
		x.plain = append(x.plain, b...)
		end := record.AlignedSize(len(x.plain))
		if random.IntN(20) == 0 {
			end = int(disk.BlockUp(int64(end)))
		}
		x.plain = append(x.plain, make([]byte, end-len(x.plain))...)
	}
	testkit.Must(t, errors.Join(w.Finish(int64(len(x.plain)), func([]byte, int64) {}), w.Close()))
	x.cold, err = os.ReadFile(path)
	testkit.Must(t, err)
	return x
}

func text(r *rand.Rand) []byte { return bytes.Repeat([]byte("message "), 40)[:r.IntN(320)] }

func noise(size int) func(*rand.Rand) []byte {
	return func(r *rand.Rand) []byte {
		b := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{byte(r.Int()), byte(r.Int()), byte(r.Int())}).Read(b)
		return b
	}
}

// unreadable finds each section by its offset and time, and counts the blocks that are reported as damaged.
func (x *sample) unreadable(t *testing.T) int {
	var r Reader
	r.Reset(memFile{b: x.cold}, nil)
	bad := map[int64]bool{}
	for s, all := range x.sections {
		for _, want := range all {
			run, err := r.Find(s, want.Base, NewestMs(&want))
			if d, ok := errors.AsType[*disk.Damage](err); ok {
				bad[d.Pos] = true
				continue
			}
			got := run.Next()
			for got != nil && got.Base < want.Base {
				got = run.Next()
			}
			if got == nil || got.FrameMs != want.FrameMs || !bytes.Equal(got.AppendTo(nil), want.AppendTo(nil)) {
				t.Fatalf("offset %d of %v: %v, %v", want.Base, s, got, err)
			}
		}
	}
	return len(bad)
}

func TestBackgroundWorkPausesWithinAStripe(t *testing.T) {
	x, pauses := newSample(t, 100, 3, noise(8<<10)), 0
	p := Paced(memFile{b: x.cold}, int64(len(x.plain)), func() error { pauses++; return nil })
	_, err := p.ReadAt(make([]byte, 1), disk.BlockBytes)
	steps, reading := len(x.plain)/stepBytes, pauses // decoding and assembling each go over all bytes
	err = errors.Join(err, p.src.verify(int64(len(x.cold)), checksum{to: disk.BlockBytes}))
	if err != nil || reading <= steps || pauses-reading < steps-1 {
		t.Errorf("%d steps; %d pauses, %d of them while reading: %v", steps, pauses, reading, err)
	}
}

func TestRoundTrip(t *testing.T) {
	for name, x := range map[string]*sample{
		"no frames":    newSample(t, 0, 1, text),
		"one stream":   newSample(t, 1000, 1, text),
		"many pages":   newSample(t, 1000, 700, text),
		"many stripes": newSample(t, 20, 3, noise(300<<10)),
	} {
		size := int64(len(x.plain))
		got, err := io.ReadAll(io.NewSectionReader(strictly(memFile{b: x.cold}, size), 0, size))
		if err != nil || !bytes.Equal(got, x.plain) || x.unreadable(t) > 0 {
			t.Error(name, err)
		}
		if len(x.cold) > len(x.plain)+3*disk.BlockBytes {
			t.Errorf("%s: %d bytes have grown to %d", name, len(x.plain), len(x.cold))
		}
	}
}

func TestAFlippedBitIsFoundAndCostsAtMostItsBlock(t *testing.T) {
	testkit.Slow(t)
	x := newSample(t, 100, 3, text)
	for at := TableFrom; at < len(x.cold); at += 23 {
		x.cold[at] ^= 4
		err := Verify(memFile{b: x.cold}, int64(len(x.cold)))
		if !errors.Is(err, disk.ErrDamaged) || x.unreadable(t) > 1 {
			t.Fatal(at, err, x.unreadable(t))
		}
		x.cold[at] ^= 4
	}
}

// blocks lists those of the sample, without second copies.
func (x *sample) blocks() []extent {
	var r Reader
	r.Reset(memFile{b: x.cold}, nil)
	_, _ = r.entryAfter(0, 0)
	all := []extent{r.root, r.leaf.at, r.stripes[0].layout}
	for _, e := range r.leaf.entries {
		all = append(all, e.block)
	}
	return all
}

func TestABlockTakesNoMoreMemoryThanItsStripe(t *testing.T) {
	x := newSample(t, 100, 1, text)
	at := x.blocks()[3]
	for _, claimed := range []uint32{100, 1 << 20, 1<<32 - 1} {
		b, s := x.cold[at.pos:at.end()], source{file: memFile{b: x.cold}}
		le.PutUint32(b[4:], claimed)
		le.PutUint32(b, blockSum(b, testSeed, at.pos))
		testkit.Must(t, s.load())
		if got, err := s.appendBlock(nil, at); !errors.Is(err, disk.ErrDamaged) || cap(got) > 200 {
			t.Errorf("a claim of %d bytes has taken %d: %v", claimed, cap(got), err)
		}
	}
}

// FuzzFile gets past the checksums: it makes a valid file of any runs, layout and directory, and then edits the table.
func FuzzFile(f *testing.F) {
	x := newSample(f, 8, 2, text)
	s := source{file: memFile{b: x.cold}}
	testkit.Must(f, s.load())
	content := func(n int) []byte { b, _ := s.appendBlock(nil, x.blocks()[n]); return b }
	seed := codec.NewReader(content(2)[4:])
	seed.Prefixed()
	f.Add(content(3), seed.Rest(), []byte{}, []byte{})
	f.Fuzz(func(t *testing.T, runs, frames, page, edits []byte) {
		file := make([]byte, disk.BlockBytes)
		add := func(data []byte) extent {
			b := append(le.AppendUint32(make([]byte, 4), uint32(len(data))), data...)
			at := extent{uint32(len(file)), uint32(len(b))}
			le.PutUint32(b, blockSum(b, testSeed, at.pos))
			file = append(file, b...)
			return at
		}
		made, blocks := s.table, appendNumbers(nil, uint64(blockHeaderBytes+len(runs)), 3)
		made.stripes = slices.Clone(made.stripes)
		made.stripes[0].layout = add(slices.Concat(content(2)[:4], []byte{byte(len(blocks))}, blocks, frames))
		e := entry{stream: 1 << 32, next: 100, block: add(runs)}
		e.block = add(slices.Concat(page, encodeEntries([]entry{e})))
		made.root = add(encodeEntries([]entry{e}))
		table := made.encode()
		for i := range min(len(edits), 64) {
			table[12+i] ^= edits[i]
		}
		le.PutUint32(table, crc32.Checksum(table[4:], castagnoli))
		copy(file[TableFrom:], table)

		got := make([]byte, len(x.plain))
		_, err := strictly(memFile{b: file}, int64(len(got))).ReadAt(got, 0)
		if err == nil && len(edits) == 0 && !bytes.Equal(got, x.plain) {
			t.Error("other bytes have passed as the original")
		}
		_, _ = Remains(memFile{b: file}, int64(len(got))).ReadAt(got, 0)
		var r Reader
		r.Reset(memFile{b: file}, nil)
		run, err := r.Find(record.Stream{Topic: 1}, 0, 0)
		for run.Next() != nil {
		}
		if err != nil && !errors.Is(err, disk.ErrDamaged) {
			t.Error(err)
		}
	})
}

// strictly is NewPlain as a writer checks its file: damage is an error.
func strictly(f memFile, size int64) *Plain {
	p := NewPlain(f, size)
	p.strict = true
	return p
}
