package cold

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/zstd"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// ErrUnverified means that a new file did not read back as what it was made from. That says nothing of the original.
var ErrUnverified = errors.New("the compressed copy does not read back as it was written")

// Writer makes a cold file from a segment's frames. It holds one stripe at a time.
type Writer struct {
	fs    disk.FS
	path  string
	file  disk.File
	pause func() error
	zstd  *zstd.Encoder
	err   error // the first; nothing is written after it

	sorter  sorter
	packer  packer
	end     uint32 // of the last frame, in the original
	table   table
	entries []entry

	pos  uint32 // the length of the file, buf included
	buf  []byte // page-aligned; what is not written yet
	free func()
}

// NewWriter creates the file. pause is called between short pieces of work, and its error ends them.
func NewWriter(fsys disk.FS, path string, seed uint64, pause func() error) (w *Writer, err error) {
	w = &Writer{fs: fsys, path: path, pause: pause, end: disk.BlockBytes, pos: disk.BlockBytes}
	w.table.seed, w.sorter.byStream = seed, map[uint64]*streamSections{}
	// Text without repeats, such as hexadecimal or base64, shrinks only by the coding of its letters.
	w.zstd, _ = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes),
		zstd.WithAllLitEntropyCompression(true),
		zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false)) // the options are valid
	if w.buf, w.free, err = disk.AnonBlocks(writeBlocks); err != nil {
		return nil, err
	}
	w.buf = w.buf[:0:len(w.buf)]
	if w.file, err = fsys.Open(path, disk.CreateBlocks); err != nil {
		w.free()
		return nil, err
	}
	return w, nil
}

// Close releases the file and the memory, whether or not the file is finished.
func (w *Writer) Close() error {
	w.free()
	return w.file.Close()
}

// Add takes the next frame, which is at pos in the original.
func (w *Writer) Add(f *record.Frame, pos int64) error {
	if err := w.sorter.add(f, int(pos-int64(w.end)), w.table.seed); err != nil {
		return err
	}
	w.end = uint32(pos) + uint32(record.AlignedSize(int(f.Size)))
	if len(w.sorter.mem) >= stripeBytes {
		w.writeStripe()
	}
	return w.err
}

// Bytes is the length of the file so far, without the stripe that is still in memory.
func (w *Writer) Bytes() int64 { return int64(w.pos) }

// Finish completes the file for a segment of size bytes, syncs it, and reads all of it back from the disk. header fills
// in the first block around the table, given the file's length.
func (w *Writer) Finish(size int64, header func(block []byte, length int64)) error {
	if len(w.sorter.mem) > 0 {
		w.writeStripe()
	}
	w.writeDirectory()
	if w.err != nil {
		return w.err
	}
	w.table.size = uint32(size)
	table, block := w.table.encode(), append(w.buf, disk.ZeroBlock[:]...)
	copy(block[TableFrom:], table)
	header(block, int64(w.pos)+tableBytes)
	if err := disk.WriteBlocks(w.file, block, 0); err != nil {
		return err
	}
	f, err := w.fs.Open(w.path, disk.Extend) // the table is no whole block
	if err != nil {
		return err
	}
	if err = disk.WriteBlocks(f, table, int64(w.pos)); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err = w.verify(block); errors.Is(err, disk.ErrDamaged) {
		return fmt.Errorf("%w: %v", ErrUnverified, InFile(w.path, err))
	}
	return err
}

// writeDirectory writes both copies, which share no block of the disk.
func (w *Writer) writeDirectory() {
	slices.SortFunc(w.entries, compareEntries)
	var blocks [][]byte
	var root []entry
	write := func(entries []entry) extent {
		blocks = append(blocks, appendEncoded(nil, encodeEntries(entries), w.zstd))
		return w.writeBlock(blocks[len(blocks)-1])
	}
	start := w.pos
	for page := range slices.Chunk(w.entries, pageEntries) {
		last := page[len(page)-1]
		root = append(root, entry{stream: last.stream, next: last.next, block: write(page)})
		w.rest()
	}
	w.table.root = write(root)
	w.flush()
	w.table.distance = w.pos - start
	for _, b := range blocks {
		w.writeBlock(b)
	}
	w.flush()
}

// writeBlock gives a block its checksum and adds it to the file.
func (w *Writer) writeBlock(b []byte) extent {
	at := extent{w.pos, uint32(len(b))}
	le.PutUint32(b, blockSum(b, w.table.seed, at.pos))
	for len(b) > 0 {
		n := min(len(b), cap(w.buf)-len(w.buf))
		w.buf = append(w.buf, b[:n]...)
		w.pos += uint32(n)
		b = b[n:]
		if len(w.buf) == cap(w.buf) {
			w.flush()
		}
	}
	return at
}

// flush writes what has gathered, padded to whole blocks of the disk.
func (w *Writer) flush() {
	at := int64(w.pos) - int64(len(w.buf))
	b := append(w.buf, disk.ZeroBlock[:disk.BlockUp(int64(w.pos))-int64(w.pos)]...)
	if w.err == nil {
		w.err = disk.WriteBlocks(w.file, b, at)
	}
	w.buf = b[:0]
	w.pos = uint32(at) + uint32(len(b))
	w.table.sum = crc32.Update(w.table.sum, crc32.IEEETable, b)
	w.rest()
}

func (w *Writer) rest() {
	if w.err == nil {
		w.err = w.pause()
	}
}

// verify makes sure that the file gives the original bytes back, and that the directory finds every run.
func (w *Writer) verify(header []byte) error {
	f, err := w.fs.Open(w.path, disk.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	disk.DropCache(f)
	defer disk.DropCache(f)
	p := Plain{strict: true, src: source{file: f, pause: w.pause}, mem: w.sorter.mem}
	w.packer = packer{}
	if b, err := p.src.read(extent{0, disk.BlockBytes}); err != nil || !bytes.Equal(b, header) {
		return cmp.Or(err, damaged(0, "another header"))
	}
	if err := p.src.load(); err != nil {
		return err
	}
	summed := &summedFile{f, checksum{to: disk.BlockBytes}}
	p.src.file = summed
	for _, s := range p.src.stripes {
		if err := p.expand(s); err != nil {
			return err
		}
	}
	p.src.file = f
	r := Reader{source: p.src}
	for _, want := range w.entries {
		if e, err := r.entryAfter(want.stream, want.next-1); e != want {
			return cmp.Or(err, damaged(want.block.pos, "the directory lacks it"))
		}
	}
	return p.src.verify(int64(w.pos)+tableBytes, summed.checksum)
}
