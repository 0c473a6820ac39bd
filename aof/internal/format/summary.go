package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// A summary, <first index>.summary, adds up the stream tables of neighbouring sidecars. It is derived data.
//
//	head    0 magic "AYDERSUM" | 8 version u32 | 12 crc32c of the rest | 16 segments u32 | 20 streams u32
//	segment 0 crc32c of its sidecar's fixed part u32 | 4 sections u32 | 8 messages u64 | 16 bytes u64
//	stream  0 as in a sidecar, with start and count zero | 48 segments that hold it u64, a bit each

const (
	summaryMagic       = "AYDERSUM"
	summaryTotalBytes  = 24
	summaryStreamBytes = streamBytes + 8

	// SummarySegmentsMax is how many segments a summary can have: one bit each in a word.
	SummarySegmentsMax = 64
)

var errSummary = errors.New("the summary is damaged, or does not fit the sidecars")

// Summary is what some neighbouring segments hold.
type Summary struct {
	Totals  []Total     // by segment
	Runs    []StreamRun // each stream's runs as one, sorted by stream
	holders []uint64    // by run
}

// Total is what one segment holds of all streams.
type Total struct {
	sidecar, Sections uint32
	Messages, Bytes   uint64
}

// Summarize adds up the stream tables of sealed neighbours.
func Summarize(segs []*Segment) *Summary {
	y := &Summary{Totals: make([]Total, len(segs))}
	sums, holders := map[record.Stream]*StreamRun{}, map[record.Stream]uint64{}
	for i, s := range segs {
		t := &y.Totals[i]
		for _, r := range s.Runs() {
			sum := sums[r.Stream]
			if sum == nil {
				sum = &StreamRun{Stream: r.Stream, First: r.First}
				sums[r.Stream] = sum
			}
			sum.Next = r.Next
			sum.Messages += r.Messages
			sum.Bytes += r.Bytes
			t.Sections += r.Count
			t.Messages += r.Messages
			t.Bytes += r.Bytes
			holders[r.Stream] |= 1 << i
		}
	}
	y.Runs, y.holders = make([]StreamRun, 0, len(sums)), make([]uint64, len(sums))
	for _, sum := range sums {
		y.Runs = append(y.Runs, *sum)
	}
	slices.SortFunc(y.Runs, func(a, b StreamRun) int { return compareStreams(a.Stream, b.Stream) })
	for i, r := range y.Runs {
		y.holders[i] = holders[r.Stream]
	}
	return y
}

// Holders lists the numbers of the segments that have records of one of the summary's streams.
func (y *Summary) Holders(s record.Stream) []int {
	i, _ := slices.BinarySearchFunc(y.Runs, s, func(r StreamRun, s record.Stream) int {
		return compareStreams(r.Stream, s)
	})
	list := make([]int, 0, SummarySegmentsMax)
	for set := y.holders[i]; set != 0; set &= set - 1 {
		list = append(list, bits.TrailingZeros64(set))
	}
	return list
}

// Write saves the summary of segs, and ties it to the sidecars that they have now.
func (y *Summary) Write(fsys disk.FS, dir string, segs []*Segment) error {
	for i, s := range segs {
		h, crc, err := peekSidecar(fsys, dir, s)
		if err != nil || h.Last != s.Last || h.End != s.End || h.MinTime != s.MinTime || h.MaxTime != s.MaxTime {
			return errors.Join(errSummary, err)
		}
		y.Totals[i].sidecar = crc
	}
	return disk.WriteAtomically(fsys, SummaryPath(dir, segs[0].First), y.encode())
}

func (y *Summary) encode() []byte {
	le, b := binary.LittleEndian, []byte(summaryMagic)
	for _, v := range [...]int{formatVersion, 0, len(y.Totals), len(y.Runs)} {
		b = le.AppendUint32(b, uint32(v))
	}
	for _, t := range y.Totals {
		b = le.AppendUint32(le.AppendUint32(b, t.sidecar), t.Sections)
		b = le.AppendUint64(le.AppendUint64(b, t.Messages), t.Bytes)
	}
	for i := range y.Runs {
		b = le.AppendUint64(appendStream(b, &y.Runs[i]), y.holders[i])
	}
	le.PutUint32(b[12:], crc32.Checksum(b[headCRCFrom:], castagnoli))
	return b
}

func decodeSummary(b []byte) (*Summary, error) {
	r := codec.NewReader(b)
	r.Require(string(r.Bytes(uint64(len(summaryMagic)))) == summaryMagic && r.Uint32() == formatVersion)
	crc := r.Uint32()
	segments := int64(r.Uint32())
	streams := int64(r.Uint32())
	if r.Failed() || crc != crc32.Checksum(b[headCRCFrom:], castagnoli) || segments == 0 ||
		segments > SummarySegmentsMax || int64(r.Len()) != segments*summaryTotalBytes+streams*summaryStreamBytes {
		return nil, errSummary
	}
	y := &Summary{make([]Total, segments), make([]StreamRun, streams), make([]uint64, streams)}
	for i := range y.Totals {
		y.Totals[i] = Total{r.Uint32(), r.Uint32(), r.Uint64(), r.Uint64()}
	}
	for i := range y.Runs {
		run, set := readStream(r.Bytes(streamBytes)), r.Uint64()
		if run.Next <= run.First || run.Messages == 0 || set == 0 || set>>segments != 0 ||
			(i > 0 && compareStreams(y.Runs[i-1].Stream, run.Stream) >= 0) {
			return nil, errSummary
		}
		y.Runs[i], y.holders[i] = run, set
	}
	return y, nil
}

// ReadSummary returns the summary that begins with segs[0], and the fixed parts of its segments' sidecars. It fails
// unless those are the sidecars that it was made of, and each of its segments is followed by the next one of segs.
func ReadSummary(fsys disk.FS, dir string, segs []*Segment) (*Summary, []SidecarHeader, error) {
	b, err := disk.ReadFile(fsys, SummaryPath(dir, segs[0].First))
	if err != nil {
		return nil, nil, err
	}
	y, err := decodeSummary(b)
	if err != nil || len(y.Totals) >= len(segs) {
		return nil, nil, errSummary
	}
	heads := make([]SidecarHeader, len(y.Totals))
	for i, t := range y.Totals {
		h, crc, err := peekSidecar(fsys, dir, segs[i])
		if err != nil || crc != t.sidecar || h.Last+1 != segs[i+1].First {
			return nil, nil, errors.Join(errSummary, err)
		}
		heads[i] = h
	}
	return y, heads, nil
}

// peekSidecar reads only the fixed part of a sidecar, which it cannot verify. That part has the checksums of the rest,
// so its own checksum identifies the file.
func peekSidecar(fsys disk.FS, dir string, s *Segment) (h SidecarHeader, crc uint32, err error) {
	path := SidecarPath(dir, s.First)
	f, err := fsys.Open(path, disk.ReadOnly)
	if err != nil {
		return h, 0, err
	}
	defer f.Close()
	b := make([]byte, sidecarHeaderBytes)
	if _, err = f.ReadAt(b, 0); err != nil {
		return h, 0, fmt.Errorf("%s: %w", path, err)
	}
	if h, err = decodeSidecarHeader(b); err == nil {
		err = h.Matches(s)
	}
	return h, crc32.Checksum(b, castagnoli), err
}
