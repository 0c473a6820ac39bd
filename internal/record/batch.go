package record

import (
	"encoding/binary"

	"ayder/internal/invariant"
)

// Batch is one group commit being filled. It belongs to one goroutine until it is given to a log, then to the log until
// Done is called; after that it may be Reset and reused.
//
// The bytes are kept in ordinary memory that grows as needed and is reused: the log copies a sealed frame once, to its
// place in the segment's image. (Filling the image directly would save that copy, about 0.3 µs for 8 KiB, but several
// batches could no longer be filled concurrently.)
type Batch struct {
	// Index, set by the log in Append, is the frame's place in the log: the batch_id that clients see.
	Index uint64
	// TimeMs is the batch's time; the owner sets it before the first record, and may raise it. The log keeps it
	// monotone: what the frame gets is never earlier.
	TimeMs uint64
	// Done is called once by the log, in log order, on the owner's loop: err is nil when the batch is durable.
	Done func(b *Batch, err error)
	// Synced, where a replicated log knows it, is called at most once, before Done and on the same loop, when
	// the batch is on this node's own disk. Nil: not wanted.
	Synced func(b *Batch)
	// Tag is the owner's own.
	Tag any
	// Prepared is the log's own, for a batch that waits to share a frame with those of other loops.
	Prepared any
	// Term and Kind, set by a replicated log before Append, are the frame's; 0 are those of a single node and of
	// KindBatch.
	Term uint64
	Kind Kind

	flags    uint8  // of a loaded frame
	group    uint16 // of a loaded frame
	buf      []byte // frame header space, then sections
	whole    []byte // the frame that holds these sections among others; nil: buf is the frame
	sections uint32
	saved    int // bytes, by compressed sections
	open     int // where the open records section starts, 0 if none
	stream   Stream
	next     uint64 // the offset that would continue the open section

	splitsLeft int // see AllowSplits
}

// batchBytesInitial is what a new batch can hold before it grows.
const batchBytesInitial = 64 << 10

// NewBatch returns an empty batch.
func NewBatch() *Batch {
	b := &Batch{buf: make([]byte, FrameHeaderBytes, batchBytesInitial)}
	return b
}

// Reset empties the batch and keeps its memory, unless that grew beyond keepBytes.
func (b *Batch) Reset(keepBytes int) {
	invariant.Spoil(b.buf[FrameHeaderBytes:len(b.buf):len(b.buf)])
	if cap(b.buf) > keepBytes {
		b.buf = make([]byte, FrameHeaderBytes, batchBytesInitial)
	}
	b.buf = b.buf[:FrameHeaderBytes]
	b.Index = 0
	b.TimeMs = 0
	b.sections = 0
	b.saved = 0
	b.splitsLeft = 0
	b.open = 0
	b.Term = 0
	b.Kind = 0
	b.flags = 0
	b.group = 0
	b.Synced = nil
	b.whole = nil
	b.Prepared = nil
}

// Load makes the batch hold the frame with this header and payload (copied), as another node sealed it. Seal
// keeps its kind, flags, group, sections and time, and writes the place that it is given.
func (b *Batch) Load(h *Header, payload []byte) {
	b.buf = append(b.buf[:FrameHeaderBytes], payload...)
	b.Index = 0
	b.TimeMs = h.TimeMs
	b.Term = h.Term
	b.Kind = h.Kind
	b.sections = h.Sections
	b.flags = h.Flags
	b.group = h.Group
	b.open = 0
}

// Join appends a copy of the sections of part.
func (b *Batch) Join(part *Batch) {
	b.pad()
	b.buf = append(b.buf, part.buf[FrameHeaderBytes:]...)
	b.sections += part.sections
	b.TimeMs = max(b.TimeMs, part.TimeMs)
	b.open = 0
}

// Joined returns a new batch with the sections of all parts.
func Joined(parts []*Batch) *Batch {
	size := 0
	for _, part := range parts {
		size += part.Size()
	}
	b := &Batch{buf: make([]byte, FrameHeaderBytes, size+align)}
	for _, part := range parts {
		b.Join(part)
	}
	return b
}

// SealedIn stands for Seal in a batch that was joined to others. Their sealed frame must not change before Reset.
func (b *Batch) SealedIn(frame []byte) {
	b.whole = frame
	f := b.Frame()
	b.Index = f.Index
	b.TimeMs = f.TimeMs
	b.Term = f.Term
}

// BatchIn is like Load, but makes a batch of the frame's own memory. Seal overwrites the header there.
func BatchIn(h *Header, frame []byte) *Batch {
	b := &Batch{buf: frame}
	b.Load(h, nil)
	b.buf = frame
	return b
}

// Size is the size of the frame so far, in bytes, without padding.
func (b *Batch) Size() int { return len(b.buf) }

// Sections is how many the batch has, without those that it was joined to.
func (b *Batch) Sections() uint32 { return b.sections }

// Empty reports whether nothing was appended or loaded since Reset.
func (b *Batch) Empty() bool { return b.sections == 0 && b.Kind == 0 }

// Bytes is the frame as Seal left it: header and payload.
func (b *Batch) Bytes() []byte { return b.buf }

// ExpandedSize is what Size would be if the sections that AppendCompressed has added were not compressed.
func (b *Batch) ExpandedSize() int { return len(b.buf) + b.saved }

// Fits reports whether extra more bytes of records or body keep the frame within max bytes.
func (b *Batch) Fits(extra, max int) bool {
	return len(b.buf)+extra+SectionHeaderBytes+2*align <= max
}

// AppendRecord adds r as the message at offset of s. It continues the section before it when
// that is the same partition's and the offset follows, else it opens a new one.
func (b *Batch) AppendRecord(s Stream, offset uint64, r *Record) {
	if b.open == 0 || b.stream != s || b.next != offset {
		b.open = b.beginSection(SectionRecords, s, offset, 0)
		b.stream = s
	}
	b.buf = r.appendTo(b.buf)
	b.next = offset + 1
	h := b.buf[b.open:]
	h[5] |= uint8(r.Stamps)
	if r.HasIdem {
		h[5] |= FlagSectionIdem
	}
	if r.DeliverAtMs != 0 {
		h[5] |= FlagSectionDelay
	}
	if r.TimeMs > b.TimeMs {
		h[5] |= FlagSectionAhead
	}
	le := binary.LittleEndian
	le.PutUint32(h[24:], le.Uint32(h[24:])+1)
	le.PutUint32(h, uint32(len(b.buf)-b.open))
}

// KeepSmall has r begin a new section, if it would make one of records that are read one at a time too large.
func (b *Batch) KeepSmall(s Stream, r *Record) {
	if b.open != 0 && b.stream == s && isReadSingly(s, b.buf[b.open+5]) && b.splitsLeft > 0 &&
		len(b.buf)-b.open+r.Size() > SmallSectionBytes {
		b.open = 0
		b.splitsLeft--
	}
}

// AllowSplits lets KeepSmall add so many bytes of sections' headers, besides the one that Fits counts. Without room for
// them the sections stay large, so no caller has to know what they take.
func (b *Batch) AllowSplits(bytes int) { b.splitsLeft = 1 + bytes/splitBytes }

// SplitBytesFor is the most that KeepSmall adds to so many bytes of records: two neighbours exceed a small section.
func SplitBytesFor(size int) int { return size / (SmallSectionBytes / 2) * splitBytes }

const splitBytes = SectionHeaderBytes + align

// AppendCommand adds a command section with the given body (copied).
func (b *Batch) AppendCommand(t SectionType, s Stream, base uint64, body []byte) {
	at := b.beginSection(t, s, base, 1)
	b.buf = append(b.buf, body...)
	binary.LittleEndian.PutUint32(b.buf[at:], uint32(len(b.buf)-at))
	b.open = 0
}

func (b *Batch) pad() {
	var zero [align]byte
	b.buf = append(b.buf, zero[:AlignedSize(len(b.buf))-len(b.buf)]...)
}

// beginSection aligns the end of the batch and appends a section header; it returns where that starts.
func (b *Batch) beginSection(t SectionType, s Stream, base uint64, count uint32) int {
	b.pad()
	at := len(b.buf)
	var h [SectionHeaderBytes]byte
	le := binary.LittleEndian
	le.PutUint32(h[0:], SectionHeaderBytes)
	h[4] = byte(t)
	le.PutUint32(h[8:], s.Topic)
	le.PutUint32(h[12:], s.Partition)
	le.PutUint64(h[16:], base)
	le.PutUint32(h[24:], count)
	b.buf = append(b.buf, h[:]...)
	b.sections++
	return at
}

// Seal writes the frame header for the given place and returns the finished frame, which aliases
// the batch. h's Size, Sections, Flags, Group, and where they are zero Kind and TimeMs, are filled in from the batch.
func (b *Batch) Seal(h Header, segment uint64) []byte {
	h.Size = uint32(len(b.buf))
	h.Sections = b.sections
	h.Flags = b.flags
	h.Group = b.group
	if h.Kind == 0 {
		h.Kind = b.Kind
	}
	if h.Kind == 0 {
		h.Kind = KindBatch
	}
	if h.TimeMs == 0 {
		h.TimeMs = b.TimeMs
	}
	b.Index, b.TimeMs = h.Index, h.TimeMs
	PutHeader(b.buf, &h, segment)
	return b.buf
}

// Frame is the view of a sealed batch, with the sections of those that it was joined to.
func (b *Batch) Frame() Frame {
	frame := b.buf
	if b.whole != nil {
		frame = b.whole
	}
	h, err := ReadHeader(frame)
	if err != nil {
		panic("bug: frame of a batch that was not sealed")
	}
	return Frame{Header: h, Payload: frame[FrameHeaderBytes:]}
}
