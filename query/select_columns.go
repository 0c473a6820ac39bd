package query

import "slices"

// StreamColumns says what the statement reads of one of its Streams: which columns such as _key, and whether anything
// of the value. Even if not, a message is skipped unless its value decodes.
func (p *Program) StreamColumns(stream int) (metas []string, readsValue bool) {
	for _, b := range p.blocks() {
		for i := range b.From {
			if l := b.layouts[i]; !l.isSubquery && b.streams[i] == stream {
				return l.metas, len(l.fields.paths) > 0 || slices.Contains(l.metas, MetaMessage)
			}
		}
	}
	panic("bug: the statement has no such stream")
}
