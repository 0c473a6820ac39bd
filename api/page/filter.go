package page

import (
	"bytes"
	"slices"

	"ayder/internal/cloudevent"
	"ayder/internal/record"
)

// Messages that are left out never fill a page, so these limits bound the work instead.
const (
	filterInlineMax = 1000     // messages that a reader which must not block looks at
	skippedBytesMax = 16 << 20 // of messages that one page leaves out,
	skippedBytesMin = 64       // of which each counts as at least this
)

// Filter selects events by type. A nil Filter accepts everything.
type Filter struct {
	Types [][]byte
	Skip  bool // these types are left out; else all others are
}

func (f *Filter) passes(m *record.Record) bool { return f == nil || f.lists(m) != f.Skip }

func (f *Filter) lists(m *record.Record) bool {
	its := cloudevent.Type(m)
	return slices.ContainsFunc(f.Types, func(t []byte) bool { return bytes.EqualFold(bytes.TrimSpace(t), its) })
}

// skip omits a message. It returns false once the page has skipped its limit.
func (pg *Page) skip(m *record.Record) bool {
	if pg.skipped >= skippedBytesMax {
		return false
	}
	pg.skipped += max(storedBytes(m), skippedBytesMin)
	return true
}

func storedBytes(m *record.Record) int { return len(m.Key) + len(m.Value) + len(m.Headers) }
