package query

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"unsafe"

	"ayder/internal/codec"
)

// keptFirsts are the first rows so far themselves. If a rehearsal can keep them all, it needs no run after it.
type keptFirsts struct {
	rows    paged[keptFirst] // by partition
	texts   arena            // origin uvarint | offset uvarint | row
	origins []origin
}

type keptFirst struct {
	number int
	text   arenaSpan
}

// origin is where a row's message was, which a later block says if it skips the row. Rows come a partition at a time.
type origin struct {
	topic, partition uint32
	topicName        string
}

// put makes m the row of a partition, which is a known one or the next.
func (k *keptFirsts) put(partition int32, number int, m *Message) {
	from := origin{m.Topic, m.Partition, m.TopicName}
	if len(k.origins) == 0 || k.origins[len(k.origins)-1] != from {
		k.origins = append(k.origins, from)
	}
	var buf [2 * binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(binary.AppendUvarint(buf[:0], uint64(len(k.origins)-1)), m.Offset)
	row := keptFirst{number, k.texts.keep(head, m.Value)}
	if partition == k.rows.len {
		k.rows.push(row)
		return
	}
	k.texts.release(k.rows.at(partition).text)
	*k.rows.at(partition) = row
	if k.texts.isFragmented() {
		for i := range k.rows.len {
			k.texts.move(&k.rows.at(i).text)
		}
	}
}

// inOrder yields the rows as they were read. It can be used once.
func (k *keptFirsts) inOrder(pause func()) iter.Seq[*Message] {
	rows := slices.Concat(k.rows.pages...)[:k.rows.len]
	slices.SortFunc(rows, paced(func(a, b keptFirst) int { return cmp.Compare(a.number, b.number) }, pause))
	return func(yield func(*Message) bool) {
		var m Message
		for _, row := range rows {
			r := codec.NewReader(k.texts.get(row.text))
			from := &k.origins[r.Uvarint()]
			m.Topic, m.TopicName = from.topic, from.topicName
			m.Partition, m.Offset = from.partition, r.Uvarint()
			m.Value = r.Rest()
			if !yield(&m) {
				return
			}
			k.texts.release(row.text)
		}
	}
}

// memoryBytes has the copy of the list that is sorted. It may be called on nil.
func (k *keptFirsts) memoryBytes() int {
	if k == nil {
		return 0
	}
	return 2*k.rows.footprint(0).held + k.texts.bytes + cap(k.origins)*int(unsafe.Sizeof(origin{}))
}
