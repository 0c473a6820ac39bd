package schema

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"ayder/query"
)

// protoPlan says which parts of a message to extract.
type protoPlan struct {
	fields []*protoFieldPlan // by index; nil: nothing
	wanted []*protoFieldPlan // those that are there
	chosen []*protoField     // by oneof, of the message that the walk is in
	seen   uint64            // number of the walk that came here last
}

// protoFieldPlan is what is wanted of a field: itself, or what is inside.
type protoFieldPlan struct {
	field  *protoField
	paths  *query.PathTree
	inside *protoPlan
	seen   uint64

	// Of a list.
	elements []*protoFieldPlan // by the children of paths
	count    int               // that the walk has read
	from, to int               // of those as JSON, in protoWalk.text
}

// newProtoPlan makes a plan, which takes from the places that are left. ok is false where the walk cannot find what is
// wanted.
func newProtoPlan(m *protoMessage, paths *query.PathTree, left *int) (p *protoPlan, ok bool) {
	*left -= 1 + len(m.fields)
	if *left < 0 {
		return nil, false
	}
	p = &protoPlan{fields: make([]*protoFieldPlan, len(m.fields)), chosen: make([]*protoField, m.oneofs)}
	if m.known != ordinary {
		return nil, false
	}
	for _, child := range paths.Children {
		f := m.named[child.Name]
		if f == nil {
			continue
		}
		newPlan := newValuePlan
		if f.list {
			newPlan = newListPlan
		}
		plan, ok := newPlan(f, child, left)
		if !ok || p.fields[f.index] != nil { // by its name and its JSON name
			return nil, false
		}
		p.fields[f.index] = plan
		p.wanted = append(p.wanted, plan)
	}
	return p, true
}

// newValuePlan is for a field's only value, or an element.
func newValuePlan(f *protoField, paths *query.PathTree, left *int) (plan *protoFieldPlan, ok bool) {
	plan = &protoFieldPlan{field: f, paths: paths}
	switch {
	case f.kind == protoreflect.GroupKind && len(paths.Here) > 0:
		return nil, false
	case f.message == nil, f.message.known.isTime() && f.kind == protoreflect.MessageKind && len(paths.Children) == 0:
		return plan, true
	}
	plan.inside, ok = newProtoPlan(f.message, paths, left)
	return plan, ok
}

func newListPlan(f *protoField, paths *query.PathTree, left *int) (plan *protoFieldPlan, ok bool) {
	*left -= len(paths.Children)
	if f.kind == protoreflect.GroupKind || (f.message != nil && f.message.pair) {
		return nil, false
	}
	plan = &protoFieldPlan{field: f, paths: paths, elements: make([]*protoFieldPlan, len(paths.Children))}
	for i, child := range paths.Children {
		if child.Index < 0 {
			continue
		}
		if plan.elements[i], ok = newValuePlan(f, child, left); !ok || paths.Element(child.Index) != child {
			return nil, false
		}
	}
	return plan, true
}

func (p *protoPlan) field(f *protoField) *protoFieldPlan {
	if p == nil {
		return nil
	}
	return p.fields[f.index]
}
