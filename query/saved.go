package query

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/bits"
	"slices"

	"ayder/internal/codec"
)

const (
	savedVersion      = 3 // of what Save writes; Restore takes the lower ones
	upgradedVersion   = 4 // the same, after Windowed.Upgrade has changed the rules
	savedStartBytes   = 1 + 8
	savedHeadBytesMax = 128
)

// meaning is the part of a definition that an operator's state depends on. Operators with the same meaning can use each
// other's state. The values are hashed into saved states, so their text must not change.
type meaning []setting

// setting is one part of a meaning.
type setting struct {
	name  string // as the user knows it
	value string
}

// differsFrom names the first difference, if there is one.
func (m meaning) differsFrom(old meaning) error {
	for i := range m {
		if m[i] != old[i] { // the first tells the kinds of operators apart, so the others correspond
			return fmt.Errorf("%s would change", m[i].name)
		}
	}
	return nil
}

func (m meaning) fingerprint() uint64 {
	h := fnv.New64a()
	for _, s := range m {
		fmt.Fprintln(h, s.value)
	}
	return h.Sum64()
}

func appendSavedStart(b []byte, m meaning, upgraded bool) []byte {
	version := byte(savedVersion)
	if upgraded {
		version = upgradedVersion
	}
	return binary.LittleEndian.AppendUint64(append(b, version), m.fingerprint())
}

func readSavedStart(r *codec.Reader, m meaning) (upgraded bool) {
	version := r.Uint8()
	r.Require((version == savedVersion || version == upgradedVersion) && r.Uint64() == m.fingerprint())
	return version == upgradedVersion
}

// saver is what Operator.Save returns.
type saver = func(dst []byte, bytes int) (piece []byte, last bool)

// inTurn gives the pieces of one part of a state after those of the other.
func inTurn(parts []saver) saver {
	return func(b []byte, bytes int) ([]byte, bool) {
		b, last := parts[0](b, bytes)
		if last {
			parts = parts[1:]
		}
		return b, len(parts) == 0
	}
}

func uvarintBytes(n uint64) int { return (bits.Len64(n|1) + 6) / 7 }

func varintBytes(n int64) int { return uvarintBytes(uint64(n<<1 ^ n>>63)) }

// pathAt is the path of the field in that place as text, or "" for the place -1.
func (f *fieldSet) pathAt(place int) string {
	switch {
	case place < 0:
		return ""
	case slices.Contains(f.topic.places, place):
		return "topic " + pathKey(f.paths[place])
	}
	return pathKey(f.paths[place])
}

// meaning leaves out the filter, the names of measures, the lateness and the time options.
func (q *Query) meaning() meaning {
	if len(q.measures) == 0 {
		return meaning{{"whether it aggregates", "matches"}}
	}
	if q.program != nil {
		return q.program.windowsMeaning()
	}
	var groups, measures []string
	for _, g := range q.groups {
		groups = append(groups, q.fields.pathAt(g.place))
	}
	for _, m := range q.measures {
		measures = append(measures, fmt.Sprint(m.op, " ", q.fields.pathAt(m.place)))
	}
	return meaning{
		{"whether it aggregates", "windows"},
		{"the window's type or length", fmt.Sprint(q.window.size, q.window.advance)},
		{"window.ts_field", q.fields.pathAt(q.window.tsField)},
		{"aggregate.group_by", fmt.Sprint(groups)},
		{"aggregate.measures", fmt.Sprint(measures)},
	}
}

// meaning leaves out the type, the lateness and the time options.
func (j *Join) meaning() meaning {
	if j.program != nil {
		return j.program.joinMeaning()
	}
	m := meaning{
		{"whether it joins", "join"},
		{"window.size_ms", fmt.Sprint(j.sizeMs)},
		{"dedupe_once", fmt.Sprint(j.once)},
		{"emit.missing_as", fmt.Sprint(j.missingEmpty)},
	}
	for side, name := range []string{"left", "right"} {
		s := &j.sides[side]
		var keys, shown []string
		for _, place := range s.keys {
			keys = append(keys, s.fields.pathAt(place))
		}
		for _, p := range s.project {
			shown = append(shown, p.name, s.fields.pathAt(p.place))
		}
		if len(s.project) == 0 {
			shown = []string{s.fields.topic.name}
		}
		m = append(m,
			setting{"on." + name + "_keys", fmt.Sprint(keys)},
			setting{"the " + name + " side's ts_field", s.fields.pathAt(s.ts)},
			setting{"what rows show of the " + name + " side", fmt.Sprintf("%q", shown)})
	}
	return m
}

// meaningOf takes any operator of this package.
func meaningOf(op Operator) meaning {
	switch o := op.(type) {
	case *joinOperator:
		return o.meaning()
	case *selectJoinOperator:
		return o.meaning()
	case *overOperator:
		return o.meaning()
	case *treeOperator:
		return o.meaning()
	}
	return op.(*queryOperator).q.meaning()
}
