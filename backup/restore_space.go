package backup

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"ayder/aof"
	"ayder/aof/repair"
)

// A backup has its segments without compression, and may have many that the log has since deleted. So it can be larger
// than the volume that it came from. A restore compresses as many segments as it must, and finds out before it begins
// whether that will do.

var errTooLarge = errors.New("the restore is not expected to fit")

// sizes returns that of all segments together, that of the largest, and that of the checkpoint.
func (w *plan) sizes() (segments, largest, checkpoint int64) {
	for _, f := range w.segments {
		segments, largest = segments+f.Size, max(largest, f.Size)
	}
	if w.checkpoint != nil {
		checkpoint = w.checkpoint.Size
	}
	return segments, largest, checkpoint
}

// freeBytes is as good as unlimited if the file system does not tell.
func (d *destination) freeBytes() int64 {
	const unlimited = math.MaxInt64 / 2
	free, size := d.fs.Space(d.dir)
	if size == 0 {
		return unlimited
	}
	return int64(min(free, unlimited))
}

// checkSpace refuses a restore that would not fit even if all of it shrank like the best sample, and warns of one that
// would not fit by the average. A sample that cannot be read is left for the restore itself to report.
func (d *destination) checkSpace() error {
	w := d.plan
	if len(w.segments) == 0 {
		return nil
	}
	last := w.segments[len(w.segments)-1]
	sealed, largest, others := w.sizes()
	sealed -= last.Size
	shared := int64(0) // of the room for a fetched segment, what the last one may take afterwards
	if w.fetched {     // a file is there twice for a while
		others, shared = 2*others+largest, largest-last.Size
	}
	room := d.freeBytes() + d.leftoverBytes()
	if sealed+others+max(largest, aof.SegmentBytesDefault) <= room {
		return nil
	}
	_, _, lastBytes, err := repair.SampleCompression(&last.Piece, w.read, 0)
	others += lastBytes
	if err != nil || sealed+others <= room {
		return nil
	}
	best, average, known := w.sampleCompression(sealed)
	needed := int64(average*float64(sealed)) + others
	if !known || needed <= room {
		return nil
	}
	figures := fmt.Sprintf("it needs about %d MiB with compression, and %s has room for %d MiB",
		needed>>20+1, d.dir, room>>20)
	least := int64(best*float64(sealed-sealed/sampleErrorDivisor)) + others - shared
	if least > room && !d.target.Force {
		return fmt.Errorf("%w: %s; use a larger volume, or try all the same with ayder restore --force",
			errTooLarge, figures)
	}
	d.target.warn("the restore may not fit: " + figures)
	return nil
}

// leftoverBytes is the space that an interrupted restore has taken.
func (d *destination) leftoverBytes() (bytes int64) {
	names, _ := d.fs.List(d.dir) // begin reports a directory that cannot be read
	for _, name := range names {
		if info, err := d.fs.Stat(filepath.Join(d.dir, name)); err == nil && isMadeByRestore(name) {
			bytes += info.Size()
		}
	}
	return bytes
}

// sampleCompression returns the share of their bytes that compression leaves of the first segments, which have that
// size together. Its samples are spread evenly over those bytes.
func (w *plan) sampleCompression(sealed int64) (best, average float64, known bool) {
	best = 1
	end, taken := int64(0), int64(0)
	for _, f := range w.segments[:len(w.segments)-1] {
		end += f.Size
		weight := (end*samplesMax+sealed/2)/sealed - taken
		if weight == 0 {
			continue
		}
		before, after, _, err := repair.SampleCompression(&f.Piece, w.read, sampleBytes)
		if err != nil {
			return 0, 0, false
		}
		share := min(float64(after)/float64(max(before, 1)), 1)
		best, average = min(best, share), average+share*float64(weight)/samplesMax
		taken += weight
	}
	return best, average, true
}

// noteCopied follows each segment, in their order. It compresses the segment if the target asks for that. While the
// rest of the restore and a server's start might not fit, it compresses the others too, oldest first. The last one
// stays plain, because it will grow.
func (d *destination) noteCopied(f *File) error {
	d.uncopiedBytes -= f.Size
	switch {
	case d.compressed[f] || f.Last >= d.plan.index:
	case d.target.Compress && d.plan.checkpoint != nil && f.Last < d.plan.checkpoint.Last:
		return d.copier.Compress(f.First, f.Last)
	default:
		size, err := aof.FileSize(d.fs, filepath.Join(d.dir, f.Name))
		if err != nil {
			return err
		}
		d.segmentBytes = max(d.segmentBytes, size) // a piece lacks its segment's unused end
		d.plain, d.plainBytes = append(d.plain, f), d.plainBytes+f.Size
	}
	for len(d.plain) > 0 && d.freeBytes() < d.wantedBytes() {
		if !d.target.Compress && !d.warned {
			d.warned = true
			d.target.warn("space is short, so segments are compressed as they are restored")
		}
		oldest := d.plain[0]
		if err := d.copier.Compress(oldest.First, oldest.Last); err != nil {
			return err
		}
		d.plain, d.plainBytes = d.plain[1:], d.plainBytes-oldest.Size
	}
	return nil
}

// wantedBytes is the space for the rest of the restore without compression, and for what a server adds to it.
func (d *destination) wantedBytes() int64 {
	sidecars := (d.uncopiedBytes + d.plainBytes) / sidecarDivisor
	return d.uncopiedBytes + sidecars + copiesToStart*(d.segmentBytes+d.checkpointBytes)
}
