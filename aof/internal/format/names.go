package format

import (
	"encoding/binary"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"ayder/aof/internal/disk"
)

// Parts of file names. Numbers in them have 20 digits.
const (
	SegmentSuffix    = ".aof"
	SidecarSuffix    = ".idx"
	SummarySuffix    = ".summary"
	sparePrefix      = "spare-"
	ReadySuffix      = ".ready"
	checkpointPrefix = "checkpoint-"
	checkpointSuffix = ".ckp"
)

// JournalName is the file that lists the steps of a repair. While it exists the log does not open.
const JournalName = "REPAIRING"

// ScratchName is the file in which compaction keeps what does not fit in memory. It is no part of the log.
const ScratchName = "compaction" + disk.TmpSuffix

// The kinds of markers: empty files whose names say something about an index of one log.
const (
	BeginMarker     = "begin"
	CommittedMarker = "committed"
)

// MarkerPath is the path of a log's marker at this index.
func MarkerPath(dir, kind string, index uint64, log LogID) string {
	return filepath.Join(dir, fmt.Sprintf("%s-%020d.%x", kind, index, log[:markerIDBytes]))
}

// markerIDBytes is how much of the log's id a marker's name has.
const markerIDBytes = 8

// ParseMarkerName returns the index in the name of a marker of this kind, of any log.
func ParseMarkerName(name, kind string) (uint64, bool) {
	name, log, _ := strings.Cut(name, ".")
	index, ok := numberIn(name, kind+"-", "")
	return index, ok && len(log) == 2*markerIDBytes
}

// SegmentPath is the path of the segment with this first index.
func SegmentPath(dir string, first uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", first, SegmentSuffix))
}

// SparePath is the path of the spare with this sequence number.
func SparePath(dir string, sequence uint64, suffix string) string {
	return filepath.Join(dir, fmt.Sprintf("%s%020d%s", sparePrefix, sequence, suffix))
}

// SidecarPath is the path of the sidecar with this first index.
func SidecarPath(dir string, first uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", first, SidecarSuffix))
}

// SummaryPath is the path of the summary with this first index.
func SummaryPath(dir string, first uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", first, SummarySuffix))
}

// CheckpointPath is the path of the checkpoint with this index.
func CheckpointPath(dir string, index uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%s%020d%s", checkpointPrefix, index, checkpointSuffix))
}

// ParseSegmentName returns the first index in the name of a segment.
func ParseSegmentName(name string) (uint64, bool) { return numberIn(name, "", SegmentSuffix) }

// ParseSidecarName returns the first index in the name of a sidecar.
func ParseSidecarName(name string) (uint64, bool) { return numberIn(name, "", SidecarSuffix) }

// ParseSpareName returns the sequence number in the name of a spare.
func ParseSpareName(name string) (uint64, bool) { return numberIn(name, sparePrefix, ReadySuffix) }

// ParseCheckpointName returns the index in the name of a checkpoint.
func ParseCheckpointName(name string) (uint64, bool) {
	return numberIn(name, checkpointPrefix, checkpointSuffix)
}

// numberIn parses the number of a name like prefix00…042suffix.
func numberIn(name, prefix, suffix string) (uint64, bool) {
	s, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return 0, false
	}
	s, ok = strings.CutSuffix(s, suffix)
	if !ok || len(s) != 20 {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil
}

// Owns reports whether a name in a log's directory is one that the log gives.
func Owns(name string) bool {
	if rest, temporary := strings.CutSuffix(name, disk.TmpSuffix); temporary {
		name = strings.TrimSuffix(rest, disk.ReplacedSuffix)
	}
	for _, n := range [...]struct{ prefix, suffix string }{
		{"", SegmentSuffix},
		{"", SidecarSuffix},
		{"", SummarySuffix},
		{"", SegmentSuffix + SidecarSuffix},
		{sparePrefix, ReadySuffix},
		{sparePrefix, ""},
		{checkpointPrefix, checkpointSuffix},
	} {
		if _, ok := numberIn(name, n.prefix, n.suffix); ok {
			return true
		}
	}
	return false
}

// FileID is the ID of a segment or a checkpoint: a segment's seed, or the checksum in a checkpoint's header.
func FileID(r io.ReaderAt) (string, error) {
	var b [40]byte
	if _, err := r.ReadAt(b[:], 0); err != nil {
		return "", err
	}
	le := binary.LittleEndian
	switch string(b[:8]) {
	case segmentMagic:
		return SeedID(le.Uint64(b[24:])), nil
	case checkpointMagic:
		return checkpointID(le.Uint32(b[12:])), nil
	}
	return "", fmt.Errorf("%w: not a segment or checkpoint header", disk.ErrDamaged)
}

func checkpointID(crc uint32) string { return fmt.Sprintf("%08x", crc) }

// SeedID is the FileID of the segment with this seed.
func SeedID(seed uint64) string { return fmt.Sprintf("%016x", seed) }
