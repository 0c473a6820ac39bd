package schema

import (
	"bytes"
	"encoding/binary"
	"math"

	"ayder/internal/invariant"
	"ayder/query"
)

// avroWalk reads one message.
//
// The whole message is read according to the schema, and every length is checked against the remaining bytes. Values
// that take no bytes (an array of nulls may claim 2⁶⁰ of them) are bounded by a visit budget that grows with the
// message, which also bounds the time. No memory is reserved based on a count that the message claims.
type avroWalk struct {
	b        []byte
	pos      int
	visits   int // that are left
	depth    int
	finds    query.Finds
	text     []byte // what values refer to that is not in the message
	renderer avroRenderer
}

// run reads all of b. It reports whether that is a value of type t and nothing more.
func (w *avroWalk) run(t *avroType, p *avroPlan, b []byte, dst []query.Value) bool {
	w.begin(b, dst)
	return w.value(t, p) && w.pos == len(b)
}

func (w *avroWalk) begin(b []byte, dst []query.Value) {
	w.b = b
	w.pos = 0
	w.depth = 0
	w.finds.Begin(dst)
	w.visits = visitsPerByte*len(b) + visitsMin
	w.renderer.most = shownMax(b)
	invariant.Spoil(w.text)
	w.text = w.text[:0]
}

// failure says why the last run failed.
func (w *avroWalk) failure() error {
	switch {
	case w.renderer.full(w.text):
		return undecodable("the requested fields exceed %d bytes of text", w.renderer.most)
	case w.depth > depthMax:
		return undecodable("it nests over %d levels", depthMax)
	case bytes.HasPrefix(w.b, []byte(avroFileMagic)):
		return undecodable(`it is an Avro file: use the encoding "container"`)
	}
	return undecodable("it does not fit the Avro schema at byte %d of %d%s", w.pos, len(w.b), confluentHint(w.b))
}

// visited is how many values the last run has read.
func (w *avroWalk) visited() int { return visitsPerByte*len(w.b) + visitsMin - w.visits }

// value reads a value; p says what is wanted of it, nil for nothing.
func (w *avroWalk) value(t *avroType, p *avroPlan) bool {
	w.visits--
	if w.visits < 0 {
		return false
	}
	if t.kind < avroArray {
		return w.scalar(t, p)
	}
	if t.kind == avroUnion {
		i, ok := w.branch(t)
		return ok && w.value(t.branches[i], p.field(i))
	}
	w.depth++
	if w.depth > depthMax {
		return false
	}
	start := w.pos
	if !w.inside(t, p) {
		return false
	}
	w.depth--
	if p != nil && len(p.paths.Here) > 0 {
		w.finds.Set(p.paths, query.JSONValue(w.shown(t, start)))
		return !w.renderer.full(w.text)
	}
	return true
}

// inside reads what an array, map or record has.
func (w *avroWalk) inside(t *avroType, p *avroPlan) bool {
	switch t.kind {
	case avroArray:
		return w.array(t, p)
	case avroMap:
		return w.pairs(t, p)
	}
	for i := range t.fields {
		if !w.value(t.fields[i].t, p.field(i)) {
			return false
		}
	}
	return true
}

func (w *avroWalk) array(t *avroType, p *avroPlan) bool {
	for index := 0; ; {
		count, ok := w.block()
		if !ok || count == 0 {
			return ok
		}
		for ; count > 0; count-- {
			if !w.value(t.items, p.element(index)) {
				return false
			}
			index++
		}
	}
}

// pairs reads a map. Of a key that is there twice the last one counts.
func (w *avroWalk) pairs(t *avroType, p *avroPlan) bool {
	for {
		count, ok := w.block()
		if !ok || count == 0 {
			return ok
		}
		for ; count > 0; count-- {
			key, ok := w.bytes()
			if !ok {
				return false
			}
			inside := p.key(key)
			if inside != nil {
				w.finds.Enter(inside.paths)
			}
			if !w.value(t.items, inside) {
				return false
			}
			if inside != nil {
				w.finds.Leave(inside.paths)
			}
		}
	}
}

// block reads the head of a block of an array or map: how many items it has, and maybe how many bytes, which nobody
// needs. Zero is the end.
func (w *avroWalk) block() (count int64, ok bool) {
	count, ok = w.long()
	if count >= 0 || !ok {
		return count, ok
	}
	if size, ok := w.long(); !ok || size < 0 || count == math.MinInt64 {
		return 0, false
	}
	return -count, true
}

func (w *avroWalk) branch(t *avroType) (int, bool) {
	i, ok := w.long()
	return int(i), ok && i >= 0 && i < int64(len(t.branches))
}

// shown renders the value at pos, which was read already, and goes back to where the walk is.
func (w *avroWalk) shown(t *avroType, pos int) []byte {
	start := len(w.text)
	back := w.pos
	w.pos, w.renderer.from = pos, 0
	w.text = w.render(w.text, t, 0)
	w.pos = back
	return w.text[start:]
}

// scalar reads a value that has no values inside.
func (w *avroWalk) scalar(t *avroType, p *avroPlan) bool {
	if p == nil || len(p.paths.Here) == 0 {
		return w.skip(t)
	}
	v, ok := w.read(t)
	w.finds.Set(p.paths, v)
	return ok
}

// skip is read without its value.
func (w *avroWalk) skip(t *avroType) (ok bool) {
	switch t.kind {
	case avroBoolean:
		_, ok = w.boolean()
	case avroInt:
		_, ok = w.int()
	case avroLong:
		_, ok = w.long()
	case avroFloat:
		_, ok = w.take(4)
	case avroDouble:
		_, ok = w.take(8)
	case avroBytes, avroString:
		_, ok = w.bytes()
	case avroFixed:
		_, ok = w.take(t.size)
	case avroEnum:
		_, ok = w.symbol(t)
	default:
		ok = true
	}
	return ok
}

// read reads a value that has no values inside.
func (w *avroWalk) read(t *avroType) (query.Value, bool) {
	switch t.kind {
	case avroBoolean:
		b, ok := w.boolean()
		return query.BoolValue(b), ok
	case avroInt:
		i, ok := w.int()
		return w.logicalValue(t, i), ok
	case avroLong:
		i, ok := w.long()
		return w.logicalValue(t, i), ok
	case avroFloat:
		b, ok := w.take(4)
		if !ok {
			return query.Value{}, false
		}
		return query.Float32Value(math.Float32frombits(binary.LittleEndian.Uint32(b))), true
	case avroDouble:
		b, ok := w.take(8)
		if !ok {
			return query.Value{}, false
		}
		return query.FloatValue(math.Float64frombits(binary.LittleEndian.Uint64(b))), true
	case avroString:
		b, ok := w.bytes()
		return query.StringValue(b), ok
	case avroBytes:
		b, ok := w.bytes()
		return w.logicalBytes(t, b), ok
	case avroFixed:
		b, ok := w.take(t.size)
		return w.logicalBytes(t, b), ok
	case avroEnum:
		b, ok := w.symbol(t)
		return query.StringValue(b), ok
	}
	return query.NullValue(), true
}

func (w *avroWalk) boolean() (value, ok bool) {
	if w.pos >= len(w.b) || w.b[w.pos] > 1 {
		return false, false
	}
	w.pos++
	return w.b[w.pos-1] == 1, true
}

func (w *avroWalk) symbol(t *avroType) ([]byte, bool) {
	i, ok := w.int()
	if !ok || i < 0 || i >= int64(len(t.symbols)) {
		return nil, false
	}
	return t.symbols[i], true
}

// long reads a number as zigzag varint.
func (w *avroWalk) long() (int64, bool) {
	if w.pos < len(w.b) && w.b[w.pos] < 0x80 { // most take one byte
		u := uint64(w.b[w.pos])
		w.pos++
		return int64(u>>1) ^ -int64(u&1), true
	}
	i, n := binary.Varint(w.b[w.pos:])
	if n <= 0 {
		return 0, false
	}
	w.pos += n
	return i, true
}

// int reads a long that fits 32 bits, and is not longer than those can be.
func (w *avroWalk) int() (int64, bool) {
	start := w.pos
	i, ok := w.long()
	return i, ok && i >= math.MinInt32 && i <= math.MaxInt32 && w.pos-start <= binary.MaxVarintLen32
}

// bytes reads bytes behind their length.
func (w *avroWalk) bytes() ([]byte, bool) {
	n, ok := w.long()
	if !ok || n < 0 || n > int64(len(w.b)-w.pos) {
		return nil, false
	}
	return w.take(int(n))
}

func (w *avroWalk) take(n int) ([]byte, bool) {
	if n > len(w.b)-w.pos {
		return nil, false
	}
	w.pos += n
	return w.b[w.pos-n : w.pos : w.pos], true
}
