package query

import (
	"slices"
	"unsafe"
)

// PeekedMessages is how many messages of a partition a Peeked has.
const PeekedMessages = 16

// peekedBytesMax bounds the values of one message. It also bounds the work of finding them, which the query then does
// not count.
const peekedBytesMax = 4 << 10

const valueBytes = int(unsafe.Sizeof(Value{}))

// Peeked has the values of the next few messages of one partition.
//
// Whoever orders messages by event time asks a Clock for those ahead of the one that it delivers. The clock has to read
// the whole message anyway, so it finds all that the statement wants, and the statement need not decode it again.
type Peeked struct {
	messages [PeekedMessages]peekedMessage
}

type peekedMessage struct {
	paths    *Path // the first of those that the values are of; nil: it has none
	offset   uint64
	values   []Value
	texts    []byte
	bytesMax int
}

// NewPeeked returns one whose values take about so many bytes at most.
func NewPeeked(bytes int) *Peeked {
	p := new(Peeked)
	for i := range p.messages {
		p.messages[i].bytesMax = min(bytes/PeekedMessages, peekedBytesMax)
	}
	return p
}

// Attach gives m, which is of p's partition, its place in p. p may be nil.
func (p *Peeked) Attach(m *Message) {
	m.peeked = nil
	if p != nil {
		m.peeked = &p.messages[m.Offset%PeekedMessages]
	}
}

// MemoryBytes is what p holds. It may be nil.
func (p *Peeked) MemoryBytes() (n int) {
	if p == nil {
		return 0
	}
	for i := range p.messages {
		n += cap(p.messages[i].values)*valueBytes + cap(p.messages[i].texts)
	}
	return n + int(unsafe.Sizeof(*p))
}

// keepTexts copies them, because the decoder and the message's page reuse their memory.
func (p *peekedMessage) keepTexts() (fits bool) {
	n := 0
	for i := range p.values {
		n += len(p.values[i].text)
	}
	if n+len(p.values)*valueBytes > p.bytesMax {
		return false
	}
	texts := slices.Grow(p.texts[:0], n)
	for i := range p.values {
		if v := &p.values[i]; len(v.text) > 0 {
			from := len(texts)
			texts = append(texts, v.text...)
			v.text = slices.Clip(texts[from:])
		}
	}
	p.texts = texts
	return true
}

// peekingDecoder is that of a clock. It decodes a message for the statement, and takes its own values from those.
type peekingDecoder struct {
	Decoder
	message *Message // at hand
	wanted  *tableLayout
	wide    Decoder // of wanted; nil until it is needed
	places  []int   // in wanted, of the clock's paths
}

// newPeekingDecoder takes the clock's reader, and the layout of the statement's. Unless their values can be shared, it
// only passes calls on.
func newPeekingDecoder(clock *tableReader, wanted *tableLayout) *peekingDecoder {
	d := &peekingDecoder{Decoder: clock.decoder}
	if _, files := clock.decoder.(FileDecoder); files || !clock.needsOnlyValues() || !wanted.needsOnlyValues() {
		return d
	}
	for _, path := range clock.fields.paths {
		place, ok := wanted.fields.places[pathKey(path)]
		if !ok {
			return d
		}
		d.places = append(d.places, place)
	}
	d.wanted = wanted
	if wanted == clock.tableLayout {
		d.wide = d.Decoder
	}
	return d
}

// needsOnlyValues reports whether a reader takes nothing from its decoder but the values at its paths, as they stand.
func (l *tableLayout) needsOnlyValues() bool {
	return len(l.fields.paths) > 0 && l.bare < 0 && l.marked == nil && !slices.Contains(l.metas, MetaMessage)
}

// Decode implements Decoder.
func (d *peekingDecoder) Decode(b []byte, dst []Value) error {
	p := d.message.peeked
	if p == nil || d.wanted == nil || len(d.wanted.fields.paths)*valueBytes > p.bytesMax {
		return d.Decoder.Decode(b, dst)
	}
	if d.wide == nil {
		d.wide = d.wanted.newDecoder()
	}
	paths := d.wanted.fields.paths
	p.paths, p.values = nil, slices.Grow(p.values[:0], len(paths))[:len(paths)]
	if d.wide.Decode(b, p.values) != nil { // perhaps for a field that the clock does not need
		clear(p.values)
		return d.Decoder.Decode(b, dst)
	}
	for i, place := range d.places {
		dst[i] = p.values[place]
	}
	if d.wide.Work() <= peekedBytesMax && p.keepTexts() {
		p.paths, p.offset = &paths[0], d.message.Offset
	} else {
		clear(p.values)
	}
	return nil
}

// decode takes the values that a clock has found in m, or else has d find them. A suggestion needs d to have seen it.
func (r *tableReader) decode(d Decoder, m *Message, found []Value) error {
	if !m.isPeekedFor(r.fields.paths) || (r.counts != nil && isSampled(r.counts.messages+1)) {
		return d.Decode(m.Value, found)
	}
	copy(found, m.peeked.values)
	return nil
}

func (m *Message) isPeekedFor(paths []Path) bool {
	p := m.peeked
	return p != nil && len(paths) > 0 && p.paths == &paths[0] && p.offset == m.Offset && !m.Tombstone
}
