package cold

import (
	"bytes"
	"cmp"
	"errors"
	"hash/crc32"

	"ayder/aof/internal/disk"
	"ayder/internal/codec"
)

// tableBytes is odd. A copy of the table ends the file, so a cold file is known by its length even without its header,
// and no message at the end of a plain segment can pose as a table.
const tableBytes = TableTo - TableFrom - 1

// table says where everything else is.
type table struct {
	seed     uint64
	size     uint32 // of the original file
	sum      uint32 // of all bytes between the two tables' blocks
	root     extent // of the first directory
	distance uint32 // from there to the second
	stripes  []stripe

	decodedMax uint32 // what all blocks of a stripe can decode to
}

// stripe is a stretch of whole frames.
type stripe struct {
	from, to uint32 // in the original file
	layout   extent // the first copy; the blocks follow it
	end      uint32 // of the second copy
}

func (t *table) encode() []byte {
	b := le.AppendUint64(make([]byte, 4, tableBytes), t.seed)
	for _, v := range [...]uint32{t.size, t.sum, t.root.pos, t.root.size, t.distance, uint32(len(t.stripes))} {
		b = le.AppendUint32(b, v)
	}
	for _, s := range t.stripes {
		b = le.AppendUint32(le.AppendUint32(le.AppendUint32(b, s.to), s.layout.size), s.end)
	}
	b = b[:tableBytes]
	le.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

func decodeTable(b []byte) (t table, ok bool) {
	r := codec.NewReader(b)
	r.Require(r.Uint32() == crc32.Checksum(b[4:], castagnoli))
	t.seed = r.Uint64()
	t.size = r.Uint32()
	t.sum = r.Uint32()
	t.root, t.distance = extent{r.Uint32(), r.Uint32()}, r.Uint32()
	s, largest := stripe{to: disk.BlockBytes, end: disk.BlockBytes}, uint32(blockBytes)
	for n := r.Uint32(); n > 0 && !r.Failed(); n-- {
		s = stripe{from: s.to, to: r.Uint32(), layout: extent{s.end, r.Uint32()}, end: r.Uint32()}
		r.Require(s.from < s.to && s.to-s.from <= stripeBytesMax && s.to <= t.size)
		t.stripes, largest = append(t.stripes, s), max(largest, s.to-s.from)
	}
	t.decodedMax = 2 * largest
	return t, !r.Failed()
}

// load reads the table, once.
func (s *source) load() error {
	if s.decodedMax != 0 {
		return nil
	}
	err := s.loadAt(TableFrom)
	if !errors.Is(err, disk.ErrDamaged) {
		return err
	}
	if length, failed := s.file.Size(); failed != nil {
		return failed
	} else if length%disk.BlockBytes == tableBytes {
		return s.loadAt(uint32(length - tableBytes))
	}
	return err
}

func (s *source) loadAt(pos uint32) error {
	b, err := s.read(extent{pos, tableBytes})
	if err != nil {
		return err
	}
	t, ok := decodeTable(b)
	if !ok {
		return damaged(pos, "invalid table")
	}
	s.table = t
	return nil
}

// Recognize returns the original size and the seed of a cold file whose header is damaged, or else zeros.
func Recognize(f disk.File) (size int64, seed uint64, err error) {
	if length, err := f.Size(); err != nil || length%disk.BlockBytes != tableBytes {
		return 0, 0, err
	}
	s := source{file: f}
	if err := s.load(); !errors.Is(err, disk.ErrDamaged) {
		return int64(s.size), s.seed, err
	}
	return 0, 0, nil
}

// Verify checks every stored byte of a file of that length. Readers do not notice damage to what is stored twice.
func Verify(f disk.File, length int64) error {
	return (&source{file: f}).verify(length, checksum{to: disk.BlockBytes})
}

// checksum is that of a file's bytes after the header block, up to a position.
type checksum struct {
	sum, to uint32
}

// summedFile takes the checksum of a file that is read in order, so that verifying need not read it again. It also
// reads what its reader skips.
type summedFile struct {
	disk.File
	checksum
}

func (f *summedFile) ReadAt(p []byte, off int64) (int, error) {
	if to := int64(f.to); off > to {
		if _, err := f.ReadAt(make([]byte, off-to), to); err != nil {
			return 0, err
		}
	}
	n, err := f.File.ReadAt(p, off)
	if seen := int(int64(f.to) - off); seen >= 0 && seen < n {
		f.sum, f.to = crc32.Update(f.sum, crc32.IEEETable, p[seen:n]), uint32(off)+uint32(n)
	}
	return n, err
}

// verify reads what follows the part whose checksum is known.
func (s *source) verify(length int64, known checksum) error {
	if err := s.loadAt(TableFrom); err != nil {
		return err
	}
	sum, end := known.sum, uint32(length-tableBytes)
	for p := (extent{pos: known.to}); p.pos < end; p.pos = p.end() {
		p.size = min(writeBlocks*disk.BlockBytes, end-p.pos)
		b, err := s.read(p)
		if err = cmp.Or(err, s.step(len(b))); err != nil {
			return err
		}
		sum = crc32.Update(sum, crc32.IEEETable, b)
	}
	b, err := s.read(extent{end, tableBytes})
	if err == nil && (sum != s.sum || !bytes.Equal(b, s.encode())) {
		err = &disk.Damage{Reason: "checksum mismatch in the compressed file"}
	}
	return err
}
