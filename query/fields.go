package query

import (
	"fmt"
	"maps"
	"slices"
)

// fieldSet collects the fields of one source.
//
// Every field that a request names gets one slot in the slice of values, however often it is named. A field with
// aliases gets another slot per alias, and takes the first value that is not missing. That is resolved once per
// message, right after decoding, so later stages just read a slot.
type fieldSet struct {
	paths     []Path
	places    map[string]int // of a path, by pathKey
	aliases   []alias        // longer names first
	resolved  []alternatives
	names     []named // the fields as the request has them
	times     []int   // places of those that are declared times
	spellings int     // paths that are only other spellings
	topic     topicField
	rules     *rules
}

// alias is another name of a field, or of what leads to one.
type alias struct {
	of    Path
	other []Path
}

// alternatives are places that are looked at in turn when the first is missing.
type alternatives struct {
	place  int
	others []int
}

// newFieldSet takes the aliases of d, which may be nil; path is where in the request d is. The error is a
// *RequestError.
func newFieldSet(d *Decode, path string) (*fieldSet, error) {
	f := &fieldSet{places: make(map[string]int)}
	if d == nil {
		return f, nil
	}
	count := 0
	for _, name := range sortedNames(d.FieldAliases) {
		others := d.FieldAliases[name]
		count += len(others)
		if count > aliasesMax {
			return nil, badQuery(path+".field_aliases", "has more than %d names", aliasesMax)
		}
		a := alias{}
		var err error
		where := path + ".field_aliases." + name
		if a.of, err = parseField(where, name); err != nil {
			return nil, err
		}
		for i, other := range others {
			p, err := parseField(fmt.Sprintf("%s[%d]", where, i), other)
			if err != nil {
				return nil, err
			}
			a.other = append(a.other, p)
		}
		f.aliases = append(f.aliases, a)
	}
	slices.SortStableFunc(f.aliases, func(a, b alias) int { return len(b.of) - len(a.of) })
	times, err := nameFields(f, path+".time_fields", d.TimeFields, projectedMax)
	for _, field := range times {
		f.times = append(f.times, field.place)
	}
	return f, err
}

// add returns the place where the field's value will be; path is where in the request it is named.
func (f *fieldSet) add(path, name string) (int, error) {
	p, err := parseField(path, name)
	if err != nil {
		return 0, err
	}
	place := f.place(p)
	if slices.ContainsFunc(f.names, func(n named) bool { return n.place == place }) {
		return place, nil
	}
	f.names = append(f.names, named{place, name, memberLabel(name)})
	var others []int
	for _, a := range f.aliases {
		whole := p
		if !hasPrefix(whole, a.of) {
			whole = p.indexed()
		}
		if !hasPrefix(whole, a.of) {
			continue
		}
		if len(f.paths)-f.spellings+len(a.other) > placesMax {
			return 0, badQuery(path, "brings the number of fields and aliases to more than %d", placesMax)
		}
		for _, other := range a.other {
			others = append(others, f.place(slices.Concat(other, whole[len(a.of):])))
		}
	}
	others = f.withSpellings(append([]int{place}, others...))[1:]
	if len(others) > 0 {
		f.resolved = append(f.resolved, alternatives{place, others})
	}
	return place, nil
}

// withSpellings follows each of the places by those of its other spellings.
func (f *fieldSet) withSpellings(places []int) (all []int) {
	for _, place := range places {
		all = append(all, place)
		before, p := len(f.paths), f.paths[place].indexed()
		if len(p) > pathNamesMax {
			continue
		}
		if !slices.Equal(p, f.paths[place]) {
			all = append(all, f.place(p))
		}
		if f.spellings < spellingsMax {
			for _, other := range p.dotted() {
				all = append(all, f.place(other))
			}
		}
		f.spellings += len(f.paths) - before
	}
	return all
}

// place is where the value at exactly this path will be.
func (f *fieldSet) place(p Path) int {
	key := pathKey(p)
	place, ok := f.places[key]
	if !ok {
		place = len(f.paths)
		f.places[key] = place
		f.paths = append(f.paths, p)
		f.noteTopic(place)
	}
	return place
}

// resolve gives fields that are missing the value of their other names, and reads declared times. values are
// what a decoder found at paths.
func (f *fieldSet) resolve(values []Value) {
	for _, a := range f.resolved {
		for _, other := range a.others {
			if values[a.place].kind != Missing {
				break
			}
			values[a.place] = values[other]
		}
	}
	for _, place := range f.times {
		values[place] = f.rules.asTime(values[place])
	}
}

// parseField is ParsePath for a member of a request.
func parseField(where, name string) (Path, error) {
	if len(name) > nameBytesMax {
		return nil, badQuery(where, "is longer than %d bytes", nameBytesMax)
	}
	p, err := ParsePath(name)
	if err != nil {
		return nil, badQuery(where, "is %q: %v", name, err)
	}
	return p, nil
}

// pathKey is one string per path.
func pathKey(p Path) string { return fmt.Sprintf("%q", []string(p)) }

func hasPrefix(p, prefix Path) bool {
	return len(p) >= len(prefix) && slices.Equal(p[:len(prefix)], prefix)
}

func sortedNames[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
