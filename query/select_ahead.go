package query

import (
	"slices"
	"unsafe"
)

// Decoding is most of a statement's work, and depends on nothing but the message. So other goroutines may do it ahead
// of the run, which then takes the same values through its stages in the same order. Nothing has to be merged, and no
// row, rounding, count or error can depend on who has decoded what.

// Limits of what is decoded ahead of one page. The run decodes the rest itself.
const (
	aheadValuesMax = 64 << 10
	aheadWorkMax   = 16 << 20 // see Decoder.Work
)

// Wanted is what a statement decodes of the messages of one stream. It is immutable.
type Wanted struct {
	layout *tableLayout
	whole  bool // each message as JSON too
}

// Wanted returns nil if a run cannot use that stream's messages decoded: it joins them, or they are files.
func (p *Program) Wanted(stream int) *Wanted {
	for _, b := range p.blocks() {
		if b.Join != nil || b.subqueries[0] != nil || b.streams[0] != stream {
			continue
		}
		l := b.layouts[0]
		if _, files := l.newDecoder().(FileDecoder); !files {
			return &Wanted{l, slices.Contains(l.metas, MetaMessage)}
		}
	}
	return nil
}

// DecodedPage holds what an AheadDecoder has found in a page of messages. It never grows beyond what Reset gives it.
type DecodedPage struct {
	messages []decodedMessage
	values   []Value
	texts    []byte
}

// decodedMessage refers to nothing but its page.
type decodedMessage struct {
	values []Value
	whole  []byte // nil unless it is wanted
	valid  bool   // otherwise the run decodes it, to learn why it is skipped
}

// Reset empties p, and makes space for so many messages, which have so many bytes together.
func (p *DecodedPage) Reset(w *Wanted, messages, bytes int) {
	if w.whole {
		bytes *= 2
	}
	p.messages = slices.Grow(p.messages[:0], messages)
	p.values = slices.Grow(p.values[:0], min(messages*len(w.layout.fields.paths), aheadValuesMax))
	p.texts = slices.Grow(p.texts[:0], bytes)
}

// MemoryBytes is what p holds.
func (p *DecodedPage) MemoryBytes() int {
	return cap(p.messages)*int(unsafe.Sizeof(decodedMessage{})) + cap(p.values)*int(unsafe.Sizeof(Value{})) +
		cap(p.texts)
}

// Attach gives m, the i-th message of the page, what was found in it. That is valid until the next Reset.
func (p *DecodedPage) Attach(i int, m *Message) {
	m.decoded = nil
	if i < len(p.messages) && p.messages[i].valid {
		m.decoded = &p.messages[i]
	}
}

// keep copies a text, if there is space for it.
func (p *DecodedPage) keep(text []byte) (_ []byte, ok bool) {
	from := len(p.texts)
	if len(text) > cap(p.texts)-from {
		return nil, false
	}
	p.texts = append(p.texts, text...)
	return p.texts[from:len(p.texts):len(p.texts)], true
}

// AheadDecoder fills pages. It belongs to one goroutine at a time.
type AheadDecoder struct {
	wanted  *Wanted
	format  Format
	decoder Decoder
	whole   []byte
}

// NewDecoder takes a format that decodes as that of the statement does, or fails.
func (w *Wanted) NewDecoder(f Format) *AheadDecoder {
	l := *w.layout
	l.format = f
	return &AheadDecoder{wanted: w, format: f, decoder: l.newDecoder()}
}

// MemoryBytes is about what d holds.
func (d *AheadDecoder) MemoryBytes() int {
	return d.format.MemoryBytes() + d.decoder.MemoryBytes() + cap(d.whole)
}

// Decode fills an empty page with the first of so many messages, as far as its space and a short time go.
func (d *AheadDecoder) Decode(p *DecodedPage, messages int, value func(i int) []byte) {
	width, work := len(d.wanted.layout.fields.paths), 0
	for i := 0; i < messages && len(p.values)+width <= cap(p.values) && work < aheadWorkMax; i++ {
		from := len(p.values)
		p.values, p.messages = p.values[:from+width], p.messages[:i+1]
		m := &p.messages[i]
		m.values = p.values[from:]
		m.valid = d.decoder.Decode(value(i), m.values) == nil
		if m.valid && !d.keepTexts(p, m) {
			m.valid = false
			return
		}
		work += d.decoder.Work()
	}
}

// keepTexts copies them, because the decoder reuses its buffers. The run then need not load the message either.
func (d *AheadDecoder) keepTexts(p *DecodedPage, m *decodedMessage) (ok bool) {
	for i := range m.values {
		v := &m.values[i]
		if v.text == nil {
			continue
		}
		if v.text, ok = p.keep(v.text); !ok {
			return false
		}
	}
	if !d.wanted.whole {
		return true
	}
	d.whole = d.decoder.AppendJSON(d.whole[:0], cap(p.texts)-len(p.texts))
	m.whole, ok = p.keep(d.whole)
	return ok
}

// replayDecoder takes the values of the run's message from its page, if they are there.
type replayDecoder struct {
	Decoder
	run     *evaluator
	scratch []Value
}

// Decode implements Decoder.
func (d *replayDecoder) Decode(b []byte, dst []Value) error {
	if found := d.run.message.decoded; found != nil {
		copy(dst, found.values)
		return nil
	}
	return d.Decoder.Decode(b, dst)
}

// AppendJSON implements Decoder.
func (d *replayDecoder) AppendJSON(dst []byte, most int) []byte {
	switch m := d.run.message; {
	case m.decoded == nil:
	case m.decoded.whole != nil:
		return append(dst, m.decoded.whole...)
	default: // for a suggestion, or a message that is no object
		d.scratch = append(d.scratch[:0], m.decoded.values...)
		if d.Decoder.Decode(m.Value, d.scratch) != nil {
			panic("bug: a message has decoded only ahead of the run")
		}
	}
	return d.Decoder.AppendJSON(dst, most)
}

// Work implements Decoder.
func (d *replayDecoder) Work() int {
	if d.run.message.decoded != nil {
		return 0
	}
	return d.Decoder.Work()
}
