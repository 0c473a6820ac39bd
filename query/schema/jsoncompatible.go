package schema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
)

// jsonProof shows that a reader's JSON Schema accepts every value that a writer's does. It takes the reader's demands
// one at a time, and looks for a part of the writer that guarantees each. What it cannot show is a fault, with two
// exceptions that Confluent's registry makes too: a required property may be missing if it has a default, and a value
// that meets one branch of a oneOf is taken to meet no other.
type jsonProof struct {
	results      map[jsonPair]error // nil also while a pair is being compared, which ends recursion
	trail        []jsonPair         // the pairs without a fault, in order
	patterns     map[string]*regexp.Regexp
	steps, depth int
}

// jsonPair is a writer's and a reader's schema.
type jsonPair [2]*jsonNode

// jsonDemand says why the keywords of w itself do not guarantee something.
type jsonDemand func(w *jsonNode) error

var (
	errJSONIntricate = undecided("schemas as intricate as these")
	errOpen          = errors.New(`the writer allows any value here; a property can be added only to an object ` +
		`that had "additionalProperties": false`)
)

func undecided(what string) error {
	return fmt.Errorf("the registry cannot compare %s; if the change is safe, set the subject's level to NONE", what)
}

func canReadJSON(reader, writer Schema) error {
	r, errReader := parseJSONSchema(reader)
	w, errWriter := parseJSONSchema(writer)
	if err := errors.Join(errReader, errWriter); err != nil {
		return err
	}
	p := jsonProof{results: map[jsonPair]error{}, patterns: map[string]*regexp.Regexp{}}
	if p.same(w, r, map[jsonPair]bool{}) {
		return nil
	}
	err := p.covers(w, r)
	if err != nil && p.steps > jsonStepsMax {
		return errJSONIntricate
	}
	return err
}

// spend counts work, and reports whether it may be done.
func (p *jsonProof) spend(steps int) bool {
	p.steps += steps
	if p.depth > 4*depthMax {
		p.steps += jsonStepsMax
	}
	return p.steps <= jsonStepsMax
}

func (p *jsonProof) covers(w, r *jsonNode) error {
	pair, mark := jsonPair{w, r}, len(p.trail)
	if !p.spend(1) {
		return errJSONIntricate
	}
	if err, known := p.results[pair]; known || w == r {
		return err
	}
	p.results[pair], p.trail = nil, append(p.trail, pair)
	p.depth++
	err := p.meets(w, r)
	p.depth--
	if err == nil {
		return nil
	}
	for _, doubtful := range p.trail[mark:] { // they may have relied on this pair
		delete(p.results, doubtful)
	}
	p.trail = p.trail[:mark]
	if p.same(w, r, map[jsonPair]bool{}) {
		err = nil
	}
	p.results[pair] = shortened(err)
	return p.results[pair]
}

func (p *jsonProof) same(a, b *jsonNode, seen map[jsonPair]bool) bool {
	if a == b || seen[jsonPair{a, b}] {
		return true
	}
	if !p.spend(1) || a.kinds != b.kinds || a.literal != b.literal || !bytes.Equal(a.spelling, b.spelling) {
		return false
	}
	seen[jsonPair{a, b}] = true
	return slices.EqualFunc(a.children, b.children, func(a, b *jsonNode) bool { return p.same(a, b, seen) })
}

// guarantees checks a demand on the values of some kinds. It is enough that w meets it, or a schema that w includes,
// or every branch of one of its choices.
func (p *jsonProof) guarantees(w *jsonNode, of jsonKinds, demand jsonDemand) error {
	if !p.spend(1) {
		return errJSONIntricate
	}
	if w.kinds&of == 0 {
		return nil
	}
	p.depth++
	defer func() { p.depth-- }()
	err := demand(w)
	// A node that only points to others has no reason of its own to give.
	pointsOnly := w.kinds == jsonAll && w.properties == nil
	for i := 0; err != nil && i < len(w.all)+len(w.choices); i++ {
		var inner error
		if i < len(w.all) {
			inner = p.guarantees(w.all[i], of&w.kinds, demand)
		} else {
			inner = each(w.choices[i-len(w.all)].branches, func(branch *jsonNode) error {
				return p.guarantees(branch, of&w.kinds, demand)
			})
		}
		if inner == nil || pointsOnly || (i >= len(w.all) && w.choices[i-len(w.all)].literals != nil) {
			err = inner
		}
	}
	return err
}

// each returns the first fault.
func each[T any](items []T, check func(T) error) error {
	for _, item := range items {
		if err := check(item); err != nil {
			return err
		}
	}
	return nil
}

// eachMember is each for a map, in the order of its names.
func eachMember[V any](p *jsonProof, m map[string]V, check func(string, V) error) error {
	if !p.spend(len(m)) {
		return errJSONIntricate
	}
	return each(slices.Sorted(maps.Keys(m)), func(name string) error { return check(name, m[name]) })
}

func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// meets goes through the demands of r, until one is not guaranteed.
func (p *jsonProof) meets(w, r *jsonNode) (err error) {
	need := func(of jsonKinds, demand jsonDemand) {
		if err == nil {
			err = p.guarantees(w, of, demand)
		}
	}
	need(jsonAll&^r.kinds, func(w *jsonNode) error {
		if r.kinds == 0 {
			return errors.New("the reader does not allow it")
		}
		return fmt.Errorf("the reader does not accept the type %s", (w.kinds &^ r.kinds).first())
	})
	if err == nil {
		err = each(r.all, func(part *jsonNode) error { return p.covers(w, part) })
	}
	for _, c := range r.choices {
		need(jsonAll, func(part *jsonNode) error { return p.chooses(part, c) })
		if err == nil && c.keyword == "oneOf" && w.has("anyOf") && !w.has("oneOf") && c.overlaps() {
			err = errors.New("the writer's anyOf allows values that meet several branches of the reader's oneOf")
		}
	}
	p.needOfScalars(r, need)
	p.needOfArrays(r, need)
	p.needOfObjects(r, need)
	if not := r.one["not"]; not != nil {
		need(not.kinds, func(w *jsonNode) error {
			return unless(p.covers(not, cmp.Or(w.one["not"], jsonNothing)) == nil, `the reader's "not" excludes more`)
		})
	}
	for _, keyword := range []string{"then", "else"} {
		if r.one["if"] == nil || r.one[keyword] == nil || err != nil || p.covers(w, r.one[keyword]) == nil {
			continue
		}
		need(jsonAll, func(w *jsonNode) error {
			if !p.equivalent(w.one["if"], r.one["if"]) {
				return undecided(`an "if" that is new or has changed`)
			}
			return p.covers(w.orAnything(keyword), r.one[keyword])
		})
	}
	if r.opaque != "" {
		need(jsonAll, func(part *jsonNode) error {
			return unless(p.same(part, r, map[jsonPair]bool{}), "%w", undecided("changes to a schema with "+r.opaque))
		})
	}
	return err
}

func (k jsonKinds) first() string {
	for _, name := range []string{"object", "array", "string", "integer", "number", "boolean"} {
		if k&jsonTypes[name] != 0 {
			return name
		}
	}
	return "null"
}

func (n *jsonNode) orAnything(keyword string) *jsonNode { return cmp.Or(n.one[keyword], jsonAnything) }

func (n *jsonNode) has(keyword string) bool {
	return slices.ContainsFunc(n.choices, func(c jsonChoice) bool {
		return c.keyword == keyword && len(c.branches) > 1
	})
}

// overlaps reports whether two branches allow the same kind of value.
func (c jsonChoice) overlaps() bool {
	var taken jsonKinds
	for _, branch := range c.branches {
		if taken&branch.kinds != 0 {
			return true
		}
		taken |= branch.kinds
	}
	return false
}

func (p *jsonProof) equivalent(a, b *jsonNode) bool {
	return a != nil && p.covers(a, b) == nil && p.covers(b, a) == nil
}

// chooses finds a branch for all values of w, or one for each of their kinds.
func (p *jsonProof) chooses(w *jsonNode, c jsonChoice) error {
	if c.literals != nil && w.literal != "" {
		return unless(c.literals[w.literal], "the reader's %s lacks %.100s", c.keyword, w.literal)
	} else if c.literals != nil {
		return unless((w.kinds&jsonNull == 0 || c.literals["null"]) && w.kinds&^(jsonNull|jsonBoolean) == 0 &&
			(w.kinds&jsonBoolean == 0 || (c.literals["true"] && c.literals["false"])),
			"only the reader has the %s", c.keyword)
	}
	// The branches of two versions mostly correspond, in the same order. Trying that first keeps long unions cheap.
	for _, own := range w.choices {
		if each(own.branches, func(branch *jsonNode) error {
			return p.guarantees(branch, w.kinds, func(part *jsonNode) error { return p.chooses(part, c) })
		}) == nil {
			return nil
		}
	}
	var nearest error
	for tried, start := 0, *c.fitted; tried < len(c.branches); tried++ {
		i := (start + tried) % len(c.branches)
		branch := c.branches[i]
		err := p.covers(w, branch)
		if err == nil || err == errJSONIntricate {
			*c.fitted = i
			return err
		}
		if nearest == nil || branch.kinds&w.kinds != 0 {
			nearest = err
		}
	}
	lowest := w.kinds & -w.kinds
	if lowest == w.kinds || w.kinds == jsonAll {
		nearest = cmp.Or(nearest, errors.New("it has none"))
		return fmt.Errorf("no branch of the reader's %s fits: %v", c.keyword, nearest)
	}
	return each([]jsonKinds{lowest, w.kinds &^ lowest}, func(kinds jsonKinds) error {
		part := *w
		part.kinds = kinds
		return p.chooses(&part, c)
	})
}

// jsonBounds are the keywords that limit a number or a size. sign is 1 for an upper bound and -1 for a lower one.
var jsonBounds = []struct {
	inclusive, exclusive string
	of                   jsonKinds
	sign                 int
}{
	{"minimum", "exclusiveMinimum", jsonNumber, -1},
	{"maximum", "exclusiveMaximum", jsonNumber, 1},
	{"minLength", "", jsonString, -1},
	{"maxLength", "", jsonString, 1},
	{"minItems", "", jsonArray, -1},
	{"maxItems", "", jsonArray, 1},
	{"minProperties", "", jsonObject, -1},
	{"maxProperties", "", jsonObject, 1},
}

func (p *jsonProof) needOfScalars(r *jsonNode, need func(jsonKinds, jsonDemand)) {
	for _, b := range jsonBounds {
		for _, keyword := range []string{b.inclusive, b.exclusive} {
			limit := r.numbers[keyword]
			if limit == nil || (b.of != jsonNumber && b.sign < 0 && limit.Sign() <= 0) {
				continue
			}
			need(b.of, func(w *jsonNode) error {
				keeps := func(own string) bool {
					x := w.numbers[own]
					return x != nil && (x.Cmp(limit) == -b.sign ||
						(x.Cmp(limit) == 0 && (own == b.exclusive || keyword == b.inclusive)))
				}
				return unless(keeps(b.inclusive) || keeps(b.exclusive), "the reader's %s is stricter", keyword)
			})
		}
	}
	if step := r.numbers["multipleOf"]; step != nil {
		divides := func(x *big.Rat) bool { return x != nil && new(big.Rat).Quo(x, step).IsInt() }
		need(jsonNumber, func(w *jsonNode) error {
			return unless(divides(w.numbers["multipleOf"]) || (w.kinds&jsonFraction == 0 && divides(big.NewRat(1, 1))),
				"the reader's multipleOf is stricter")
		})
	}
	if r.pattern != "" {
		need(jsonString, func(w *jsonNode) error {
			var text string
			if w.pattern == r.pattern {
				return nil
			} else if json.Unmarshal([]byte(w.literal), &text) != nil {
				return undecided("a pattern that is new or has changed")
			}
			is, err := p.matches(r.pattern, text)
			return cmp.Or(err, unless(is, "the reader's pattern excludes %.100s", w.literal))
		})
	}
}

func (p *jsonProof) matches(pattern, text string) (bool, error) {
	if p.patterns[pattern] == nil {
		if len(pattern) > patternBytesMax || !p.spend(stepsPerPattern) {
			return false, errJSONIntricate
		}
		compiled, err := regexp.Compile(pattern)
		if err != nil {
			return false, undecided(fmt.Sprintf("names or values with the pattern %.100q", pattern))
		}
		if len(p.patterns) == patternsMax {
			clear(p.patterns)
		}
		p.patterns[pattern] = compiled
	}
	if !p.spend(1 + len(text)) {
		return false, errJSONIntricate
	}
	return p.patterns[pattern].MatchString(text), nil
}

// within adds to a fault where it is.
func within(place string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%.100s: %w", place, err)
}

func (n *jsonNode) item(i int) *jsonNode {
	if i < len(n.prefix) {
		return n.prefix[i]
	}
	return n.orAnything("items")
}

func (p *jsonProof) needOfArrays(r *jsonNode, need func(jsonKinds, jsonDemand)) {
	if r.prefix != nil || r.one["items"] != nil {
		need(jsonArray, func(w *jsonNode) error {
			for i := range max(len(w.prefix), len(r.prefix)) + 1 {
				if most := w.numbers["maxItems"]; most != nil && most.Cmp(big.NewRat(int64(i), 1)) <= 0 {
					break
				}
				if err := p.covers(w.item(i), r.item(i)); err != nil {
					return within("items", err)
				}
			}
			return nil
		})
	}
	if r.unique {
		need(jsonArray, func(w *jsonNode) error { return unless(w.unique, "only the reader has uniqueItems") })
	}
	if wanted := r.one["contains"]; wanted != nil {
		least := func(n *jsonNode) *big.Rat { return cmp.Or(n.numbers["minContains"], big.NewRat(1, 1)) }
		need(jsonArray, func(w *jsonNode) error {
			has := w.one["contains"]
			most := w.numbers["maxContains"]
			limit := r.numbers["maxContains"]
			enough := least(r).Sign() == 0 ||
				(has != nil && least(w).Cmp(least(r)) >= 0 && p.covers(has, wanted) == nil)
			few := limit == nil || (has != nil && most != nil && most.Cmp(limit) <= 0 && p.covers(wanted, has) == nil)
			return unless(enough && few, `the reader's "contains" is stricter`)
		})
	}
}

func (p *jsonProof) needOfObjects(r *jsonNode, need func(jsonKinds, jsonDemand)) {
	for _, name := range slices.Sorted(maps.Keys(r.required)) {
		if property := r.properties[name]; property == nil || !property.hasDefault {
			need(jsonObject, func(w *jsonNode) error {
				return unless(w.required[name],
					"only the reader requires the property %.100s, without a default", name)
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.properties)) {
		need(jsonObject, func(w *jsonNode) error { return p.property(w, name, r.properties[name]) })
	}
	if r.patterns != nil || r.one["additionalProperties"] != nil {
		need(jsonObject, func(w *jsonNode) error { return p.otherProperties(w, r) })
	}
	if names := r.one["propertyNames"]; names != nil {
		need(jsonObject, func(w *jsonNode) error {
			written := &jsonNode{kinds: jsonString, all: []*jsonNode{w.orAnything("propertyNames")}}
			written.spelling = []byte("names") // which no other node has
			return within("propertyNames", p.covers(written, names))
		})
	}
	for _, name := range slices.Sorted(maps.Keys(r.needs)) {
		for _, other := range r.needs[name] {
			need(jsonObject, func(w *jsonNode) error {
				p.spend(len(w.needs[name]) / 64)
				return unless(w.required[other] || slices.Contains(w.needs[name], other) || p.lacks(w, name),
					"only the reader requires %.100s together with %.100s", other, name)
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.dependents)) {
		need(jsonObject, func(w *jsonNode) error {
			if p.lacks(w, name) {
				return nil
			}
			return within("what depends on "+name, p.covers(cmp.Or(w.dependents[name], w), r.dependents[name]))
		})
	}
	p.spend(len(r.required) + len(r.properties) + len(r.needs) + len(r.dependents))
}

func (p *jsonProof) lacks(w *jsonNode, name string) bool {
	return p.property(w, name, jsonNothing) == nil
}

// schemasOf lists the schemas that a property of n must meet. There is at least one.
func (p *jsonProof) schemasOf(n *jsonNode, name string) (all []*jsonNode, err error) {
	if declared := n.properties[name]; declared != nil {
		all = append(all, declared)
	}
	err = eachMember(p, n.patterns, func(pattern string, s *jsonNode) error {
		is, err := p.matches(pattern, name)
		if is {
			all = append(all, s)
		}
		return err
	})
	if all == nil {
		all = append(all, n.orAnything("additionalProperties"))
	}
	return all, err
}

// property checks that r accepts what w allows under a name.
func (p *jsonProof) property(w *jsonNode, name string, r *jsonNode) error {
	written, err := p.schemasOf(w, name)
	if err != nil {
		return err
	}
	for _, s := range slices.Backward(written) {
		if err = p.covers(s, r); err == nil {
			return nil
		}
	}
	if written[0] == jsonAnything && w.properties[name] == nil {
		err = errOpen
	}
	return within("property "+name, err)
}

// otherProperties checks the patternProperties and additionalProperties of r.
func (p *jsonProof) otherProperties(w, r *jsonNode) error {
	declared := eachMember(p, w.properties, func(name string, _ *jsonNode) error {
		read, err := p.schemasOf(r, name)
		return cmp.Or(err, each(read, func(s *jsonNode) error { return p.property(w, name, s) }))
	})
	// undeclared checks the names that w does not list. Those that the reader has a pattern for are checked by that.
	undeclared := func(s *jsonNode, except map[string]*jsonNode) error {
		return cmp.Or(p.covers(w.orAnything("additionalProperties"), s),
			eachMember(p, w.patterns, func(pattern string, written *jsonNode) error {
				if except[pattern] != nil {
					return nil
				}
				return p.covers(written, s)
			}))
	}
	patterns := eachMember(p, r.patterns, func(pattern string, s *jsonNode) error {
		if written := w.patterns[pattern]; written != nil {
			return within("properties like "+pattern, p.covers(written, s))
		}
		return within("properties like "+pattern, undeclared(s, nil))
	})
	return cmp.Or(declared, patterns,
		within("additional properties", undeclared(r.orAnything("additionalProperties"), r.patterns)))
}
