package schema

import "ayder/query"

// avroPlan says which parts of a value to extract.
//
// Names are resolved when the plan is made; a message is walked in schema order.
type avroPlan struct {
	paths *query.PathTree
	// by field of a record or branch of a union, or of an array or map by child of paths; nil: nothing is wanted
	inside []*avroPlan
}

type avroPlanKey struct {
	t     *avroType
	paths *query.PathTree
}

// avroPlans are the plans of a decoder. A crafted request and schema could imply billions of them.
//
// Plans are memoized by type and path node, which bounds their number even for deeply chained unions.
type avroPlans struct {
	known map[avroPlanKey]*avroPlan
	size  int // plans, and places in them
}

func newAvroPlans() avroPlans { return avroPlans{known: map[avroPlanKey]*avroPlan{}} }

// of returns the plan for paths that begin at a value of type t. It is of no use if there are more than plansMax then.
func (m *avroPlans) of(t *avroType, paths *query.PathTree) *avroPlan {
	if paths == nil || m.size > plansMax {
		return nil
	}
	key := avroPlanKey{t, paths}
	if p := m.known[key]; p != nil {
		return p
	}
	p := &avroPlan{paths: paths}
	m.known[key] = p
	m.size += 1 + len(t.branches) + len(t.fields)
	switch t.kind {
	case avroUnion:
		for _, branch := range t.branches {
			p.inside = append(p.inside, m.of(branch, paths))
		}
	case avroRecord:
		for i := range t.fields {
			p.inside = append(p.inside, m.of(t.fields[i].t, paths.Member([]byte(t.fields[i].name))))
		}
	case avroArray, avroMap:
		for _, child := range paths.Children {
			var item *avroPlan
			if t.kind == avroMap || child.Index >= 0 {
				item = m.of(t.items, child)
			}
			p.inside = append(p.inside, item)
		}
	}
	return p
}

func (p *avroPlan) field(i int) *avroPlan {
	if p == nil {
		return nil
	}
	return p.inside[i]
}

func (p *avroPlan) element(index int) *avroPlan {
	if p == nil {
		return nil
	}
	return p.child(p.paths.Element(index))
}

func (p *avroPlan) key(key []byte) *avroPlan {
	if p == nil {
		return nil
	}
	return p.child(p.paths.Member(key))
}

func (p *avroPlan) child(paths *query.PathTree) *avroPlan {
	if paths == nil {
		return nil
	}
	return p.inside[paths.Nth]
}
