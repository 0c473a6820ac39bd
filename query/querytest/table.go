// Package querytest has what tests of package query need in place of a server.
package querytest

import (
	"bytes"
	"iter"

	"ayder/query"
)

// Table is a compacted topic in memory. It implements query.TableSource.
type Table struct {
	Index    *query.KeyIndex
	Messages map[query.Place]*query.Message
	Reads    int
}

// NewTable takes what query.NewKeyIndex does, and the first messages, which may be nil.
func NewTable(declared *query.Decode, keys query.Format, messages iter.Seq[*query.Message]) *Table {
	t := &Table{Index: query.NewKeyIndex(declared, keys), Messages: map[query.Place]*query.Message{}}
	if messages != nil {
		for m := range messages {
			t.Put(*m)
		}
	}
	return t
}

// Put takes the next message of a partition.
func (t *Table) Put(m query.Message) {
	m.Key, m.Value = bytes.Clone(m.Key), bytes.Clone(m.Value)
	t.Messages[query.Place{Partition: m.Partition, Offset: m.Offset}] = &m
	t.Index.Put(&m)
}

// Keys returns Index.
func (t *Table) Keys() (*query.KeyIndex, error) { return t.Index, nil }

// Read counts its calls.
func (t *Table) Read(p query.Place) (*query.Message, error) {
	t.Reads++
	return t.Messages[p], nil
}
