package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"

	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// survey is the oracle's own reading of a data directory or a backup, by docs/FORMAT.md and without package aof, whose
// judgement is under test. A frame is readable if its checksum is right and so is the header of its segment. An
// unreadable block needs no special case: its bytes are overwritten too.
type survey struct {
	files     []file
	values    map[sum]bool
	unsure    map[sum]bool    // values in segments without a header: the tools may keep them, or name them
	frames    map[uint64]bool // indexes that can be replayed
	rewritten bool            // some segment is
	cold      bool            // likewise

	covered uint64 // index of the oldest sound checkpoint
	reach   uint64 // and the last index that it knows something of
	proven  uint64 // a frame, a sidecar or a checkpoint shows that the log was durable up to here
}

type file struct {
	name   string
	size   int
	sum    sum
	frames []extent
}

type extent struct{ at, size int }

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	u32        = binary.LittleEndian.Uint32
	u64        = binary.LittleEndian.Uint64
)

func sound(b, crc []byte) bool { return crc32.Checksum(b, castagnoli) == u32(crc) }

func surveyOf(dir string) *survey {
	s := &survey{values: map[sum]bool{}, unsure: map[sum]bool{}, frames: map[uint64]bool{}}
	entries, err := os.ReadDir(dir)
	must(err)
	for _, e := range entries {
		name, _, _ := strings.Cut(e.Name(), "@")
		read := map[string]func(*file, []byte){
			".aof": s.segment, ".ready": s.segment, ".idx": s.sidecar, ".ckp": s.checkpoint,
		}[filepath.Ext(name)]
		if read == nil {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		must(err)
		f := file{name: e.Name(), size: len(b), sum: sumOf(b)}
		read(&f, b)
		s.files = append(s.files, f)
	}
	return s
}

func (s *survey) segment(f *file, b []byte) {
	if len(b) < blockBytes {
		return
	}
	headed := sound(b[:blockBytes-4], b[blockBytes-4:])
	if s.coldSegment(f, b, headed) {
		return
	}
	seed, rewritten := u64(b[24:]), u32(b[8:]) > 1
	s.rewritten = s.rewritten || rewritten
	for at := blockBytes; ; at++ {
		skip := bytes.Index(b[at:], []byte("AYF1"))
		if skip < 0 {
			return
		}
		at += skip
		switch frame, err := record.ReadFrame(b[at:], seed); {
		case !headed && (err == nil || errors.Is(err, record.ErrChecksum)):
			frame.Payload = b[at+record.FrameHeaderBytes : at+int(frame.Size)]
			addValues(s.unsure, &frame)
		case err == nil:
			f.frames = append(f.frames, extent{at, int(frame.Size)})
			s.frames[frame.Index] = s.frames[frame.Index] || !rewritten
			s.proven = max(s.proven, frame.Durable)
			addValues(s.values, &frame)
		}
	}
}

func addValues(to map[sum]bool, f *record.Frame) {
	sections := f.Iter()
	for section, ok := sections.Next(); ok; section, ok = sections.Next() {
		if section.Type != record.SectionRecords {
			continue
		}
		section, _ = recordbatch.Expand(section, nil) // a damaged one has no records
		records := section.Records()
		for r, ok := records.Next(); ok; r, ok = records.Next() {
			to[sumOf(r.Value)] = true
		}
	}
}

func (s *survey) sidecar(_ *file, b []byte) {
	if len(b) < 96 || !bytes.HasPrefix(b, []byte("AYDERIDX\x01\x00\x00\x00")) {
		return
	}
	if head := 96 + 48*int(u32(b[64:])); head <= len(b) && sound(b[16:head], b[12:]) && sound(b[head:], b[76:]) {
		s.proven = max(s.proven, u64(b[32:]))
	}
}

func (s *survey) checkpoint(f *file, b []byte) {
	var named uint64 // in a data directory the name is proof enough
	if _, err := fmt.Sscanf(f.name, "checkpoint-%d.ckp", &named); err == nil && !strings.Contains(f.name, "@") {
		s.proven = max(s.proven, named)
	}
	if len(b) < 64 || !bytes.HasPrefix(b, []byte("AYDERCKP\x01\x00\x00\x00")) ||
		!sound(b[16:64], b[12:]) || !sound(b[64:], b[32:]) {
		return
	}
	index := u64(b[16:])
	s.proven = max(s.proven, index)
	if s.covered == 0 || index < s.covered {
		s.covered, s.reach = index, u64(b[56:])
	}
}

// gap is the first index that a replay needs and cannot have. From it on, commands may be lost.
func (s *survey) gap() uint64 {
	if gap := s.gapAfter(s.covered); gap > s.reach {
		return gap
	}
	return s.gapAfter(0)
}

func (s *survey) gapAfter(index uint64) uint64 {
	for index++; s.frames[index]; index++ {
	}
	return index
}

// inUnprovenTail reports whether w is in an end of the log that looks as if it had never been acknowledged
// (docs/FORMAT.md, "What cannot be detected").
func (s *survey) inUnprovenTail(w write) bool {
	return w.index > s.proven && w.index >= s.gapAfter(s.proven)
}

// mustKeep reports whether w has to survive even a repair with --cut.
func (s *survey) mustKeep(w write) bool { return s.values[w.sum] && !s.inUnprovenTail(w) }
