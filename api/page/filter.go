package page

import (
	"bytes"
	"slices"

	"ayder/api/internal/cloudevent"
	"ayder/internal/record"
)

// Messages that are left out never fill a page, so these limits bound the work instead.
const (
	FilterInlineMax = 1000     // messages that a reader which must not block looks at
	skippedBytesMax = 16 << 20 // of messages that one page leaves out,
	skippedBytesMin = 64       // of which each counts as at least this
)

// Filter selects the messages that meet all of its conditions. An empty field is no condition, and a nil Filter accepts
// everything.
type Filter struct {
	Types [][]byte // of events
	Skip  bool     // these types are left out; else all others are

	HasKey              bool     // Key is a condition, even if it is empty
	AnyKey              [][]byte // the key is one of these, which are sorted
	Key, KeyPrefix      []byte
	Header, HeaderValue []byte // the name matches in any case
}

func (f *Filter) passes(m *record.Record) bool { return f == nil || f.matches(m) }

func (f *Filter) matches(m *record.Record) bool {
	return (!f.HasKey || (m.HasKey && bytes.Equal(m.Key, f.Key))) && bytes.HasPrefix(m.Key, f.KeyPrefix) &&
		(len(f.AnyKey) == 0 || f.listsKey(m)) && (len(f.Header) == 0 || f.findsHeader(m.Headers)) &&
		(len(f.Types) == 0 || f.lists(m) != f.Skip)
}

func (f *Filter) listsKey(m *record.Record) bool {
	_, found := slices.BinarySearchFunc(f.AnyKey, m.Key, bytes.Compare)
	return found && m.HasKey
}

func (f *Filter) findsHeader(headers []byte) bool {
	for name, value, rest, ok := record.NextHeader(headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		if bytes.Equal(value, f.HeaderValue) && bytes.EqualFold(name, f.Header) {
			return true
		}
	}
	return false
}

func (f *Filter) lists(m *record.Record) bool {
	its := cloudevent.Type(m)
	return slices.ContainsFunc(f.Types, func(t []byte) bool { return bytes.EqualFold(bytes.TrimSpace(t), its) })
}

// skip omits a message. It returns false once the page has skipped its limit.
func (pg *Page) skip(m *record.Record) bool {
	if pg.skipped >= skippedBytesMax {
		return false
	}
	pg.skipped += skippedBytes(m)
	return true
}

func skippedBytes(m *record.Record) int { return max(storedBytes(m), skippedBytesMin) }

func storedBytes(m *record.Record) int { return len(m.Key) + len(m.Value) + len(m.Headers) }
