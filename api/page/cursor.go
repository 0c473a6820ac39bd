package page

import (
	"encoding/base64"
	"encoding/binary"
	"math"
)

// TopicCursor is the position of a reader of a whole topic.
type TopicCursor struct {
	Topic   uint32
	Offsets []uint64 // by partition
}

// String encodes the topic, the number of partitions and their offsets, each as a varint of its difference from the
// number before. In decimal, a thousand offsets would not fit a request line.
func (c TopicCursor) String() string {
	var b []byte
	var last uint64
	for _, n := range append([]uint64{uint64(c.Topic), uint64(len(c.Offsets))}, c.Offsets...) {
		b, last = binary.AppendVarint(b, int64(n-last)), n
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseTopicCursor is the reverse of String.
func ParseTopicCursor(text []byte) (TopicCursor, bool) {
	b, err := base64.RawURLEncoding.AppendDecode(nil, text)
	var numbers []uint64
	for last := int64(0); len(b) > 0; {
		difference, size := binary.Varint(b)
		if last += difference; size <= 0 || last < 0 {
			return TopicCursor{}, false
		}
		numbers, b = append(numbers, uint64(last)), b[size:]
	}
	if err != nil || len(numbers) < 3 || numbers[0] > math.MaxUint32 || numbers[1] != uint64(len(numbers)-2) {
		return TopicCursor{}, false
	}
	return TopicCursor{uint32(numbers[0]), numbers[2:]}, true
}
