package schema

import (
	"errors"
	"fmt"
	"slices"
)

var errIntricate = errors.New("the reader's and writer's schemas are too large to resolve")

// avroMatch says how to read one of the writer's types as one of the reader's.
type avroMatch struct {
	branch int   // of the reader's union
	index  []int // of records the writer's field for each of the reader's, of enums the reverse for symbols; -1: none
	err    error // no value can be read
}

// avroMatches are the matches that a decoder has needed.
//
// Types are matched when a value needs them, and the match is remembered. So a branch of a union or a symbol that the
// reader lacks fails only the messages that have it, as the specification says.
type avroMatches struct {
	known map[[2]*avroType]*avroMatch
	steps int // names and types that were compared for them
}

// of matches w, which is no union, with r.
func (ms *avroMatches) of(w, r *avroType) *avroMatch {
	if m := ms.known[[2]*avroType{w, r}]; m != nil {
		return m
	}
	ms.steps += stepsPerMatch
	if ms.steps > 2*matchStepsMax {
		return &avroMatch{err: errIntricate}
	}
	m := new(avroMatch)
	best := fitsNot
	if r.kind != avroUnion {
		best = ms.fit(w, r)
	}
	for i, branch := range r.branches {
		if fit := ms.fit(w, branch); fit > best {
			m.branch, best = i, fit
		}
	}
	switch {
	case best == fitsNot:
		m.err = fmt.Errorf("the writer's %s cannot be read as %s", w.label, r.label)
	case r.kind == avroRecord:
		m.index, m.err = ms.fields(w, r)
	case r.kind == avroEnum:
		m.index = ms.symbols(w, r)
	}
	if ms.known == nil {
		ms.known = map[[2]*avroType]*avroMatch{}
	}
	ms.known[[2]*avroType{w, r}] = m
	return m
}

// How well two types fit. Of a union's branches the first that fits best is taken.
const (
	fitsNot     = iota
	fitsLoosely // by promotion, by an alias, or in another namespace
	fitsExactly
)

var avroPromotions = map[avroKind][]avroKind{
	avroInt: {avroLong, avroFloat, avroDouble}, avroLong: {avroFloat, avroDouble}, avroFloat: {avroDouble},
	avroString: {avroBytes}, avroBytes: {avroString},
}

// fit compares two types, but not what is inside them.
func (ms *avroMatches) fit(w, r *avroType) int {
	ms.steps += 1 + len(r.names)
	switch {
	case w.size != r.size,
		w.logical == decimal && r.logical == decimal && w.scale != r.scale,
		w.unit != 0 && r.unit != 0 && (w.logical == timeOfDay) != (r.logical == timeOfDay):
		return fitsNot
	case w.kind == r.kind && w.fullName == r.fullName:
		return fitsExactly
	case w.kind == r.kind && slices.Contains(r.names, w.names[0]), slices.Contains(avroPromotions[w.kind], r.kind):
		return fitsLoosely
	}
	return fitsNot
}

func (ms *avroMatches) fields(w, r *avroType) ([]int, error) {
	written := make(map[string]int, len(w.fields))
	for i := range w.fields {
		written[w.fields[i].name] = i
	}
	ms.steps += len(w.fields)
	index := make([]int, len(r.fields))
	for i := range r.fields {
		f := &r.fields[i]
		ms.steps += 1 + len(f.aliases)
		from, ok := written[f.name]
		for n := 0; !ok && n < len(f.aliases); n++ {
			from, ok = written[f.aliases[n]]
		}
		switch {
		case ok:
			index[i] = from
		case f.optional():
			index[i] = -1
		default:
			return nil, fmt.Errorf("the writer's %s has no field %s, which has no default", w.label, f.name)
		}
	}
	return index, nil
}

func (ms *avroMatches) symbols(w, r *avroType) []int {
	ms.steps += len(w.symbols)
	index := make([]int, len(w.symbols))
	for i, symbol := range w.symbols {
		var ok bool
		if index[i], ok = r.numbers[string(symbol)]; !ok {
			index[i] = r.fallback
		}
	}
	return index
}

// check finds mismatches that do not depend on which branch or symbol a value has. ms must be new.
func (ms *avroMatches) check(w, r *avroType) error {
	if w.kind == avroUnion || ms.known[[2]*avroType{w, r}] != nil {
		return nil
	}
	m := ms.of(w, r)
	switch {
	case m.err != nil:
		return m.err
	case r.kind == avroUnion:
		return ms.check(w, r.branches[m.branch])
	case r.items != nil:
		return ms.check(w.items, r.items)
	}
	for i, f := range r.fields {
		if from := m.index[i]; from >= 0 {
			if err := ms.check(w.fields[from].t, f.t); err != nil {
				return inField(f.name, err)
			}
		}
	}
	return nil
}

// fieldError names the innermost field that could not be resolved.
type fieldError struct{ error }

func inField(name string, err error) error {
	if _, named := err.(fieldError); named {
		return err
	}
	return fieldError{fmt.Errorf("field %s: %w", name, err)}
}
