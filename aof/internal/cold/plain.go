package cold

import (
	"cmp"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sort"

	"ayder/aof/internal/disk"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// Plain reads a cold file as the segment that it was made from, after the header block. Damage shows as it does there:
// a frame that lacks a section has a wrong checksum, and one of which nothing is known is zeros. It keeps one stripe,
// so it is meant to be read in order, and by one goroutine.
type Plain struct {
	disk.File
	strict, remains bool
	src             source
	size            int64
	at              stripe // whose bytes mem has
	damage          error  // the first in that stripe
	mem, decoded    []byte
	runs            []RunIter
}

// NewPlain reads f as a segment of size bytes.
func NewPlain(f disk.File, size int64) *Plain {
	return &Plain{File: f, src: source{file: f}, size: size}
}

// Paced is NewPlain for background work. pause is called between short pieces of it, and its error ends them.
func Paced(f disk.File, size int64, pause func() error) *Plain {
	p := NewPlain(f, size)
	p.src.pause = pause
	return p
}

// Remains is NewPlain, except that a frame which lacks sections is a valid, shorter one.
func Remains(f disk.File, size int64) *Plain {
	p := NewPlain(f, size)
	p.remains = true
	return p
}

// IsAt reports whether a position is in the stripe that p keeps, or follows it.
func (p *Plain) IsAt(pos int64) bool { return int64(p.at.from) <= pos && pos <= int64(p.at.to) }

// Reopen continues with f, which is the same file.
func (p *Plain) Reopen(f disk.File) {
	p.File = f
	p.src.file = f
	if p.damage != nil { // a read error may pass
		p.at = stripe{}
	}
}

// Trim gives up the memory that only decoding needs, which is about as much as the stripe takes.
func (p *Plain) Trim() {
	p.decoded, p.runs = nil, nil
	p.src.stored = nil
}

// Bytes is about the memory that p holds.
func (p *Plain) Bytes() int { return tableBytes + cap(p.mem) + cap(p.decoded) + cap(p.src.stored) }

// Size implements disk.File.
func (p *Plain) Size() (int64, error) { return p.size, nil }

// DropCache is for disk.DropCache. It drops all of the file, whose positions are not those of the segment.
func (p *Plain) DropCache(int64) { disk.DropCache(p.File) }

// ReadAt implements disk.File.
func (p *Plain) ReadAt(b []byte, off int64) (int, error) {
	if err := p.tolerate(p.src.load()); err != nil {
		return 0, err
	}
	clear(b)
	all, end := p.src.stripes, off+int64(len(b))
	i := sort.Search(len(all), func(i int) bool { return int64(all[i].to) > off })
	for ; i < len(all) && int64(all[i].from) < end; i++ {
		if err := p.expand(all[i]); err != nil {
			return 0, err
		}
		ahead := int64(all[i].from) - off
		copy(b[max(ahead, 0):], p.mem[max(-ahead, 0):])
	}
	if end > p.size {
		return int(max(p.size-off, 0)), io.EOF
	}
	return len(b), nil
}

// expand puts a stripe's original bytes into mem.
func (p *Plain) expand(s stripe) error {
	if p.at == s {
		return nil
	}
	p.at, p.damage = stripe{}, nil
	b, err := p.src.eitherBlock(nil, s.layout, s.end-s.layout.end())
	if err := p.tolerate(err); err != nil {
		return err
	}
	l, size := decodeLayout(b), int(s.to-s.from)
	p.mem, p.decoded = stripeBuffer(p.mem, size)[:size], stripeBuffer(p.decoded, size)
	if err := p.readRuns(l, s.layout.end()); err != nil {
		return err
	}
	sum, rest := uint32(0), p.mem
	for l.nextRow() {
		h, gap := l.row.header()
		size := (uint64(h.Size) + 7) &^ 7
		if h.Size < record.FrameHeaderBytes || gap > uint64(len(rest)) || gap+size > uint64(len(rest)) {
			break
		}
		clear(rest[:gap+size])
		p.assemble(rest[gap:gap+size:gap+size], h, l)
		sum, rest = crc32.Update(sum, crc32.IEEETable, rest[:gap+size]), rest[gap+size:]
		if err := p.src.step(int(size)); err != nil {
			return err
		}
	}
	clear(rest)
	p.at = s
	if p.damage == nil && crc32.Update(sum, crc32.IEEETable, rest) != l.sum {
		clear(p.mem)
		return p.tolerate(damaged(s.layout.pos, "its stripe does not decode to the original"))
	}
	return nil
}

// stripeBuffer empties a buffer for a stripe. A new one also fits the next stripe, if that is a little larger.
func stripeBuffer(b []byte, size int) []byte {
	if cap(b) < size {
		return make([]byte, 0, size+min(size, stripeBytes)/8)
	}
	return b[:0]
}

// tolerate notes damage, and returns any other error.
func (p *Plain) tolerate(err error) error {
	if p.strict || !errors.Is(err, disk.ErrDamaged) {
		return err
	}
	p.damage = cmp.Or(p.damage, err)
	return nil
}

// readRuns decodes the blocks from pos on. The runs of a damaged one are empty.
func (p *Plain) readRuns(l *layout, pos uint32) (err error) {
	p.runs = slices.Delete(p.runs, 0, len(p.runs))
	for l.blocks.Len() > 0 {
		block, from := extent{pos, uint32(l.blocks.Uvarint())}, len(p.decoded)
		if p.decoded, err = p.src.appendBlock(p.decoded, block); err == nil {
			err = p.src.step(len(p.decoded) - from)
		}
		if err := p.tolerate(err); err != nil {
			return err
		}
		content := codec.NewReader(p.decoded[from:])
		for n := l.blocks.Uvarint(); n > 0 && len(p.runs) < len(p.mem)/record.SectionHeaderBytes; n-- {
			p.runs = append(p.runs, nextRun(&content))
		}
		pos = block.end()
	}
	return nil
}

// assemble makes the next frame in dst, which is zeros of its size with padding.
func (p *Plain) assemble(dst []byte, h record.Header, l *layout) {
	b := dst[:record.FrameHeaderBytes]
	pieces := h.Sections
	found := uint32(0)
	if h.Kind != record.KindBatch {
		pieces = 1
	}
	for i := uint32(0); i < pieces && l.picks.Len() > 0; i++ {
		switch sec := l.nextSection(p.runs); {
		case sec == nil:
		case sec.Count == 0:
			b, found = append(b, sec.Body...), found+1
		default:
			b, found = sec.AppendTo(b), found+1
		}
	}
	if found < pieces && p.remains {
		h.Size, h.Sections = min(h.Size, uint32(len(b))), found
	}
	record.PutHeader(dst, &h, p.src.seed)
	if found < pieces && (!p.remains || found == 0) {
		dst[4] ^= 1 // the checksum
	}
}
