package eval

import (
	"math"
	"slices"

	"ayder/query/schema"
)

// schemaView is the schemas that a step may decode with. Its record says which, because a replay must see the same.
type schemaView struct {
	schemas uint32   // how many were registered; anySchema while a definition is compiled
	refused []uint32 // that the step's messages have named, and that the pipeline's creator may not read

	// Decoders keep the schemas that they have got, so these are never refused later on.
	granted map[uint32]bool
}

// anySchema is for those that a definition names, which its creator could read.
const anySchema = math.MaxUint32

// schema takes one that the creator may not read for one that does not exist, as a query does.
func (r *Executor) schema(id uint32) (schema.Schema, bool) {
	if id > r.schemas || slices.Contains(r.refused, id) {
		return schema.Schema{}, false
	}
	s, ok := r.env.schemaByID(id)
	if !ok || r.schemas == anySchema || r.granted[id] {
		return s, ok
	}
	if r.recovery == nil && r.env.Upgraded() && !r.env.MayReadSchema(r.pipe.Spec().Creator, id) {
		r.refused = append(r.refused, id)
		return schema.Schema{}, false
	}
	if r.granted == nil {
		r.granted = map[uint32]bool{}
	}
	r.granted[id] = true
	return s, true
}
