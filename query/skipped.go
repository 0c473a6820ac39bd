package query

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"ayder/internal/jsonscan"
)

// reasonBytesMax bounds the text of a Skip: a decoder's error may quote the message.
const reasonBytesMax = 512

// Why a message that decodes has no time.
var (
	errTimeMissing = errors.New("the message has no value for ts_field")
	errNotATime    = errors.New("the message's time is not a timestamp, or is out of range")
)

// Skip identifies the first skipped message and the reason. The zero value means that none was skipped.
type Skip struct {
	Partition uint32
	Offset    uint64
	Reason    string
	Topic     string // only if the source is a pattern
}

// noPartition is that of a subquery's row which is not made of one message.
const noPartition = math.MaxUint32

// Note records that m was skipped, unless an earlier message was.
func (s *Skip) Note(m *Message, why error) {
	if s.Reason == "" {
		reason := why.Error()
		*s = Skip{Partition: m.Partition, Offset: m.Offset, Reason: reason[:min(len(reason), reasonBytesMax)]}
		if m.Topic != 0 {
			s.Topic = m.TopicName
		}
	}
}

// AppendMember appends `,"name":{"partition":…,"offset":…,"reason":"…"}`, or nothing if no message was skipped.
func (s Skip) AppendMember(b []byte, name string) []byte {
	if s.Reason == "" {
		return b
	}
	b = append(append(b, ','), memberLabel(name)...)
	b = append(b, '{')
	if s.Topic != "" {
		b = append(jsonscan.AppendString(append(b, `"topic":`...), []byte(s.Topic)), ',')
	}
	if s.Partition != noPartition {
		b = strconv.AppendUint(append(b, `"partition":`...), uint64(s.Partition), 10)
		b = append(strconv.AppendUint(append(b, `,"offset":`...), s.Offset, 10), ',')
	}
	b = jsonscan.AppendString(append(b, `"reason":`...), validUTF8([]byte(s.Reason)))
	return append(b, '}')
}

// whyNoTime is the reason to skip a message without a usable time. tsField is a place in values, or negative for the
// log's time.
func whyNoTime(values []Value, tsField int) error {
	if tsField < 0 {
		return errNotATime
	}
	v := values[tsField].replaced()
	if v.kind <= Null && v.variant != notATime {
		return errTimeMissing
	}
	if form := formOf(v); form != inMilliseconds {
		return fmt.Errorf("the message's time, %s, %s; these are functions of SQL", example(v), form.advice("field"))
	}
	return errNotATime
}
