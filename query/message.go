package query

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Message is a stored message. Its slices are valid only during the call that receives it.
type Message struct {
	Topic     uint32 // the topic's id if the source is a pattern, else 0
	TopicName string // for the source's topic field
	Partition uint32
	Offset    uint64
	TimeMs    uint64 // the log's time, Unix milliseconds
	HasKey    bool
	Key       []byte
	Value     []byte
	Headers   []Header // only for a filter or a statement that reads them
	Tombstone bool     // its value is null, which deletes its key
	StoredMs  uint64   // only for a KeyIndex: when the server stored it; a producer may have chosen TimeMs

	// If Clocked, EventMs is its time by the Clock of its source, or math.MinInt64 for none. That saves decoding it.
	Clocked bool
	EventMs int64

	decoded *decodedMessage // see DecodedPage.Attach
	peeked  *peekedMessage  // see Peeked.Attach
}

// PartitionKey tells the partitions of a source apart. In a single topic it is the partition's number.
type PartitionKey uint64

// KeyOfPartition takes the Topic and Partition of a Message.
func KeyOfPartition(topic, partition uint32) PartitionKey {
	return PartitionKey(topic)<<32 | PartitionKey(partition)
}

func (m *Message) partitionKey() PartitionKey { return KeyOfPartition(m.Topic, m.Partition) }

// place says in an error where the message is.
func (m *Message) place() string {
	text := fmt.Sprintf("offset %d of partition %d", m.Offset, m.Partition)
	if m.Topic != 0 {
		text += fmt.Sprintf(" of topic %q", m.TopicName)
	}
	return text
}

// ErrUndecodable means that a message's bytes are not what its format says. Such messages are counted and passed over.
var ErrUndecodable = errors.New("cannot decode the message")

// Format makes decoders. Any goroutine may use it.
type Format interface {
	// NewDecoder returns a decoder that looks for these fields, in one pass where the format allows that.
	NewDecoder(paths []Path) Decoder
	// MemoryBytes is about what its compiled schemas take. It does not change.
	MemoryBytes() int
}

// Decoder finds fields in messages. One belongs to one goroutine.
type Decoder interface {
	// Decode sets dst[i] to what the i-th path leads to, Missing where it leads nowhere. The whole message is checked,
	// also where no path leads. dst has a place for each path; what is put there is valid as long as b is not changed,
	// and until the next call. The error wraps ErrUndecodable and says why.
	Decode(b []byte, dst []Value) error
	// AppendJSON appends the whole message that Decode was given last, and took, as JSON. A few bytes may stand for
	// gigabytes of it, so it stops soon after it has appended more than most bytes; what it has appended then is of no
	// use.
	AppendJSON(dst []byte, most int) []byte
	// Work is what the last Decode did besides reading the message's bytes, counted in bytes that it could have read
	// instead. Whoever has little time looks at the clock by that.
	Work() int
	// MemoryBytes is about what it holds besides its format and the last message: buffers, and the schemas that
	// messages have named.
	MemoryBytes() int
}

// Path leads to a field: member names from the outside in. A name of digits also leads into arrays.
type Path []string

// ParsePath reads names that are joined by dots; a backslash before a dot or backslash makes that part of a name.
// The error says what is wrong with it.
func ParsePath(s string) (Path, error) {
	var p Path
	var name strings.Builder
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '\\' && i+1 < len(s) && (s[i+1] == '.' || s[i+1] == '\\'):
			i++
			name.WriteByte(s[i])
		case s[i] == '.':
			p = append(p, name.String())
			name.Reset()
		default:
			name.WriteByte(s[i])
		}
	}
	p = append(p, name.String())
	if len(p) > pathNamesMax || slices.Contains(p, "") {
		return nil, errors.New("a field must be 1 to 32 names joined by dots")
	}
	return p, nil
}

// Pair is the SinceMs of a row that is made of two messages, or of one that can have no partner, and needs no others.
const Pair = math.MaxInt64

// Row is a line of output.
type Row struct {
	Key    []byte // what the row is about: message key of what a pipeline writes
	TimeMs uint64 // event time
	JSON   []byte // one object

	// Of a continuous query.
	TooLarge  bool  // JSON was cut short, and is of no use
	Lost      error // it is no row, but stands for some that could not be made, for this reason
	Tombstone bool  // it has no JSON, and deletes the row of its key
	SinceMs   int64 // of a Windowed one: the row is right only if no message from that event time on was left out
}
