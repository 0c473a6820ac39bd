package query

import "unsafe"

// What operators hold besides their state. A clock is counted like the reader of its source, because it decodes the
// same messages and computes a part of the same expressions. Outside a join, a statement's clock has a second decoder.

// BufferBytes implements Operator.
func (o *queryOperator) BufferBytes() int {
	n := cap(o.matcher.folded) + cap(o.matcher.unescaped)
	if o.sql != nil {
		n += o.sql.bufferBytes()
	} else {
		n += o.decoder.MemoryBytes()
	}
	if o.clock != nil && o.sql != nil {
		n *= 3
	} else if o.clock != nil {
		n *= 2
	}
	if c := o.closed; c != nil {
		n += c.row.calc.bufferBytes() + c.row.projection.bufferBytes() + cap(c.groupKey)
	}
	return n + cap(o.row) + cap(o.key)
}

// SchemaBytes implements Operator.
func (o *queryOperator) SchemaBytes() (n int) {
	if o.sql == nil {
		return o.q.format.MemoryBytes()
	}
	for _, l := range o.sql.layouts {
		n += l.format.MemoryBytes()
	}
	return n
}

// BufferBytes implements Operator.
func (o *joinOperator) BufferBytes() int {
	n := cap(o.row) + cap(o.key) + cap(o.render.text)
	for side, r := range o.readers {
		read := r.decoder.MemoryBytes()
		if r.sql != nil {
			read = r.sql.reader.bufferBytes() + r.sql.calc.bufferBytes()
		}
		if o.clocks[side] != nil {
			read *= 2
		}
		n += read + cap(r.row) + cap(r.key)
	}
	return n
}

// SchemaBytes implements Operator.
func (o *joinOperator) SchemaBytes() int {
	return o.sides[leftSide].format.MemoryBytes() + o.sides[rightSide].format.MemoryBytes()
}

// BufferBytes implements Operator.
func (o *selectJoinOperator) BufferBytes() int {
	return o.joinOperator.BufferBytes() + o.rest.BufferBytes()
}

// SchemaBytes implements Operator.
func (o *selectJoinOperator) SchemaBytes() int { return o.rest.SchemaBytes() }

// BufferBytes is about what the table's decoder and answers hold.
func (t *LookupTable) BufferBytes() int { return t.reader.bufferBytes() + t.MemoryBytes() }

// DropBuffers drops those, and the message that the decoder still points to.
func (t *LookupTable) DropBuffers() {
	t.forget()
	t.encoded, t.entries = nil, nil
	r := t.reader
	rules, keepsNames := r.rules, r.speller.keepsNames
	*r = *newTableReader(r.tableLayout, make([]Value, len(r.values)), r.counts)
	r.rules, r.speller.keepsNames = rules, keepsNames
}

func (r *selectRow) bufferBytes() int {
	n := r.calc.bufferBytes() + r.screen.calc.bufferBytes() + cap(r.key) + cap(r.text)
	if r.reader != nil {
		n += r.reader.bufferBytes()
	}
	for _, u := range r.unnests {
		n += u.reader.bufferBytes() + cap(u.copied)
	}
	if r.output != nil {
		n += r.output.bufferBytes()
	}
	return n
}

func (r *tableReader) bufferBytes() int {
	keys := r.keys.bufferBytes() + cap(r.spelt) + r.speller.canonical.bufferBytes()
	return r.decoder.MemoryBytes() + cap(r.whole) + cap(r.headers) + keys
}

func (o *projection) bufferBytes() int { return cap(o.label) + o.canonical.bufferBytes() }

// bufferBytes counts the texts twice, for the smaller buffers that they have outgrown: see grow.
func (c *calculator) bufferBytes() int {
	return 2*cap(c.texts) + c.canonical[0].bufferBytes() + c.canonical[1].bufferBytes()
}

func (c *canonicalizer) bufferBytes() int {
	return cap(c.out) + cap(c.spare) + cap(c.members)*int(unsafe.Sizeof(memberSpan{}))
}
