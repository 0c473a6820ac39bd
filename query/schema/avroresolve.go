package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

var (
	errTooManyValues    = fmt.Errorf("over %d values", treeValuesMax)
	errTooDeepToReorder = errors.New("its records nest too deep to be put in the reader's order")
)

// avroResolver rewrites one message at a time.
//
// The result is the message as the reader's schema would have written it. The message is checked against the writer's
// schema first, so reading it here cannot fail. What can fail is a value that the reader's schema cannot represent, and
// a message whose defaults make it too large.
type avroResolver struct {
	in      avroWalk
	out     []byte
	values  int   // written to out
	starts  []int // a stack: where the fields begin of the records that are being read
	matches avroMatches
	work    int
}

// resolve returns b, a value of type w, as a value of type r. The result is valid until the next call.
func (x *avroResolver) resolve(w, r *avroType, b []byte) ([]byte, error) {
	ok := x.in.run(w, nil, b, nil)
	x.work = x.in.visited()
	if !ok {
		return nil, x.in.failure()
	}
	if x.matches.steps > matchStepsMax {
		x.matches = avroMatches{}
	}
	steps := x.matches.steps
	x.in.begin(b, nil)
	x.out = x.out[:0]
	x.values = 0
	x.starts = x.starts[:0]
	err := x.value(w, r)
	x.work += x.in.visited() + len(x.out) + workPerValue*(x.values+x.matches.steps-steps)
	if err != nil {
		return nil, undecodable("%v", err)
	}
	return x.out, nil
}

func (x *avroResolver) value(w, r *avroType) error {
	x.values++
	if x.values > treeValuesMax {
		return errTooManyValues
	}
	if w.kind == avroUnion {
		i, _ := x.in.branch(w)
		w = w.branches[i]
	}
	m := x.matches.of(w, r)
	if m.err != nil {
		return m.err
	}
	switch r.kind {
	case avroUnion:
		x.long(int64(m.branch))
		return x.value(w, r.branches[m.branch])
	case avroRecord:
		return x.record(w, r, m.index)
	case avroArray, avroMap:
		return x.items(w, r)
	case avroEnum:
		i, _ := x.in.int()
		if m.index[i] < 0 {
			return fmt.Errorf("the reader's %s has no symbol %s, and no default", r.label, w.symbols[i])
		}
		x.long(int64(m.index[i]))
		return nil
	}
	return x.scalar(w, r)
}

// record writes the reader's fields in the reader's order. A field that the writer has earlier is gone back to.
func (x *avroResolver) record(w, r *avroType, index []int) (err error) {
	base := len(x.starts)
	x.starts = append(x.starts, x.in.pos)
	for i, from := range index {
		f := &r.fields[i]
		if from < 0 {
			if !x.writeDefault(f.t, f.defaultValue) {
				return fmt.Errorf("with the reader's defaults it has %w or %d bytes",
					errTooManyValues, shownMax(x.in.b))
			}
			continue
		}
		if err = x.seek(w, base, from); err != nil {
			return err
		}
		if err = x.value(w.fields[from].t, f.t); err != nil {
			return inField(f.name, err)
		}
		if len(x.starts) == base+from+1 {
			x.starts = append(x.starts, x.in.pos)
		}
	}
	err = x.seek(w, base, len(w.fields))
	x.starts = x.starts[:base]
	return err
}

// seek goes to a field of the record whose starts begin at base.
func (x *avroResolver) seek(w *avroType, base, field int) error {
	for last := len(x.starts) - 1; last < base+field; last++ {
		x.in.pos = x.starts[last]
		if !x.in.value(w.fields[last-base].t, nil) {
			return errTooDeepToReorder
		}
		x.starts = append(x.starts, x.in.pos)
	}
	x.in.pos = x.starts[base+field]
	return nil
}

func (x *avroResolver) items(w, r *avroType) error {
	for {
		count, _ := x.in.block()
		x.long(count)
		if count == 0 {
			return nil
		}
		for range count {
			if w.kind == avroMap {
				key, _ := x.in.bytes()
				x.out = appendSized(x.out, key)
			}
			if err := x.value(w.items, r.items); err != nil {
				return err
			}
		}
	}
}

func (x *avroResolver) scalar(w, r *avroType) error {
	start := x.in.pos
	switch {
	case w.kind == avroInt || w.kind == avroLong:
		return x.integer(w, r)
	case w.kind == avroFloat && r.kind == avroDouble:
		b, _ := x.in.take(4)
		x.double(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))
	default:
		x.in.skip(w)
		x.out = append(x.out, x.in.b[start:x.in.pos]...)
	}
	return nil
}

// integer promotes a number, or converts a time to the reader's unit, rounding down.
func (x *avroResolver) integer(w, r *avroType) error {
	i, _ := x.in.long()
	switch {
	case r.kind == avroFloat:
		x.float(float32(i))
	case r.kind == avroDouble:
		x.double(float64(i))
	case w.unit == 0 || r.unit == 0:
		x.long(i)
	case w.unit < r.unit:
		factor := r.unit / w.unit
		x.long(i/factor + max(-1, min(0, i%factor)))
	default:
		factor := w.unit / r.unit
		if i*factor/factor != i {
			return fmt.Errorf("the writer's %s %d is out of range for %s", w.label, i, r.label)
		}
		x.long(i * factor)
	}
	return nil
}

// writeDefault writes a default, as the library has parsed it. False: it is not of type t, or the message has grown too
// large.
func (x *avroResolver) writeDefault(t *avroType, v any) bool {
	x.values++
	if x.values > treeValuesMax || len(x.out) > shownMax(x.in.b) {
		return false
	}
	switch t.kind {
	case avroUnion:
		start := len(x.out)
		for i, branch := range t.branches {
			x.out = binary.AppendVarint(x.out[:start], int64(i))
			if x.writeDefault(branch, v) {
				return true
			}
		}
		return false
	case avroRecord:
		members, ok := v.(map[string]any)
		for i := 0; ok && i < len(t.fields); i++ {
			f := &t.fields[i]
			if member, has := members[f.name]; has {
				ok = x.writeDefault(f.t, member)
			} else {
				ok = f.optional() && x.writeDefault(f.t, f.defaultValue)
			}
		}
		return ok
	case avroArray:
		items, ok := v.([]any)
		for i := 0; ok && i < len(items); i++ {
			x.long(1)
			ok = x.writeDefault(t.items, items[i])
		}
		x.long(0)
		return ok
	case avroMap:
		pairs, ok := v.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(pairs)) {
			x.long(1)
			x.out = appendSized(x.out, key)
			ok = ok && x.writeDefault(t.items, pairs[key])
		}
		x.long(0)
		return ok
	}
	return x.writeDefaultScalar(t, v)
}

func (x *avroResolver) writeDefaultScalar(t *avroType, v any) bool {
	switch v := v.(type) {
	case bool:
		x.out = append(x.out, 0)
		if v {
			x.out[len(x.out)-1] = 1
		}
		return t.kind == avroBoolean
	case int32:
		x.long(int64(v))
		return t.kind == avroInt
	case int64:
		x.long(v)
		return t.kind == avroLong
	case float32:
		x.float(v)
		return t.kind == avroFloat
	case float64:
		x.double(v)
		return t.kind == avroDouble
	case []byte:
		if t.kind == avroFixed {
			x.out = append(x.out, v...)
			return len(v) == t.size
		}
		x.out = appendSized(x.out, v)
		return t.kind == avroBytes
	case string:
		if i, ok := t.numbers[v]; ok {
			x.long(int64(i))
			return true
		}
		x.out = appendSized(x.out, v)
		return t.kind == avroString
	}
	return v == nil && t.kind == avroNull
}

func (x *avroResolver) long(i int64) { x.out = binary.AppendVarint(x.out, i) }

func (x *avroResolver) float(f float32) {
	x.out = binary.LittleEndian.AppendUint32(x.out, math.Float32bits(f))
}

func (x *avroResolver) double(f float64) {
	x.out = binary.LittleEndian.AppendUint64(x.out, math.Float64bits(f))
}

// appendSized appends bytes behind their length.
func appendSized[T string | []byte](b []byte, content T) []byte {
	return append(binary.AppendVarint(b, int64(len(content))), content...)
}
