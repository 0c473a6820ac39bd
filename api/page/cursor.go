package page

import (
	"encoding/base64"
	"encoding/binary"
	"math"

	"ayder/broker"
)

// TopicCursor is the position of a reader of a whole topic.
type TopicCursor struct {
	Topic   uint32
	Offsets []uint64 // by partition
	History broker.History
}

// String encodes the topic, the number of partitions and their offsets, each as a varint of its difference from the
// number before. In decimal, a thousand offsets would not fit a request line. The history follows.
func (c TopicCursor) String() string { return string(c.appendTo(nil)) }

func (c TopicCursor) appendTo(text []byte) []byte {
	b, last := make([]byte, 0, 2<<10), uint64(0)
	for _, numbers := range [][]uint64{{uint64(c.Topic), uint64(len(c.Offsets))}, c.Offsets} {
		for _, n := range numbers {
			b, last = binary.AppendVarint(b, int64(n-last)), n
		}
	}
	return c.History.AppendSuffix(base64.RawURLEncoding.AppendEncode(text, b))
}

// AppendEventID ends a block of an event stream with c as its id.
func (c TopicCursor) AppendEventID(b []byte) []byte {
	return append(c.appendTo(append(b, "id: "...)), '\n', '\n')
}

// ParseTopicCursor is the reverse of String.
func ParseTopicCursor(text []byte) (TopicCursor, bool) {
	text, history, ok := broker.CutHistory(text)
	if !ok {
		return TopicCursor{}, false
	}
	b, err := base64.RawURLEncoding.AppendDecode(nil, text)
	var numbers []uint64
	for last := int64(0); len(b) > 0; {
		difference, size := binary.Varint(b)
		last += difference
		if size <= 0 || last < 0 {
			return TopicCursor{}, false
		}
		numbers, b = append(numbers, uint64(last)), b[size:]
	}
	if err != nil || len(numbers) < 3 || numbers[0] > math.MaxUint32 || numbers[1] != uint64(len(numbers)-2) {
		return TopicCursor{}, false
	}
	return TopicCursor{uint32(numbers[0]), numbers[2:], history}, true
}
