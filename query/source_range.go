package query

import (
	"strconv"
	"strings"
)

// checkPattern refuses what a pattern has no meaning for; path is "" or ends in a dot.
func (s *Source) checkPattern(path string) error {
	switch {
	case s.Pattern == "" && s.Topic == "":
		return badQuery(path+"topic", "is missing")
	case s.Pattern == "":
	case s.Topic != "":
		return badQuery(path+"pattern", "cannot be combined with topic")
	case s.Partition != nil:
		return badQuery(path+"pattern", "reads all partitions: omit partition")
	case s.Offset != nil || s.ToOffset != nil:
		return badQuery(path+"pattern", "cannot be combined with a single offset: give offsets, or times")
	}
	return checkTopicField(path+"topic_field", s.TopicField)
}

// checkTimes checks the time range, and where a pipeline starts.
func (s *Source) checkTimes(path string) error {
	switch {
	case s.FromTsMs != nil && s.ToTsMs != nil && *s.ToTsMs < *s.FromTsMs:
		return badQuery(path+"to_ts_ms", "is before from_ts_ms")
	case s.AllowedLatenessMs != nil && s.ToTsMs == nil:
		return badQuery(path+"allowed_lateness_ms", "applies only with to_ts_ms")
	case s.Start == "":
	case s.Start != "earliest" && s.Start != "latest":
		return badQuery(path+"start", "is %q: want earliest or latest", s.Start)
	case s.Offset != nil || s.Offsets != nil || s.Group != "" || s.FromTsMs != nil:
		return badQuery(path+"start", "cannot be combined with offset, offsets, group or from_ts_ms")
	}
	return inRange(path+"allowed_lateness_ms", s.AllowedLatenessMs, 0, windowMsMax)
}

// CheckUnits refuses a range of times that is plainly not in milliseconds. It is not part of parsing, because stored
// pipelines may have one. The error is a *RequestError.
func (s *Source) CheckUnits() error {
	for i, bound := range []*uint64{s.FromTsMs, s.ToTsMs} {
		if bound == nil {
			continue
		}
		form := formOf(new(UintValue(*bound)))
		if form == inSeconds || (i == 0 && form != inMilliseconds && form < inDigits) { // a large end stands for none
			return badQuery([]string{"from_ts_ms", "to_ts_ms"}[i],
				"is %d, which looks like %s: want Unix milliseconds, which have 13 digits",
				*bound, numberForms[form].name)
		}
	}
	return nil
}

// checkPositions checks the names of offsets: partitions for a topic, and TOPIC/PARTITION for a pattern.
func (s *Source) checkPositions(path string, offsets map[string]uint64) error {
	if s.Pattern == "" {
		return checkOffsets(path, offsets)
	}
	bad, found := "", false
	for name := range offsets {
		if _, _, ok := CutPosition(name); !ok && (!found || name < bad) {
			bad, found = name, true
		}
	}
	if found {
		return badQuery(path, "has the member %q: for a pattern, want a name like \"orders.eu/0\"", bad)
	}
	return nil
}

// CutPosition reads the name of a pattern's offset, which is TOPIC/PARTITION.
func CutPosition(name string) (topic string, partition uint32, ok bool) {
	topic, number, _ := strings.Cut(name, "/")
	n, err := strconv.ParseUint(number, 10, 32)
	return topic, uint32(n), err == nil && topic != "" && (number[0] != '0' || number == "0")
}

// AllOffsets are the offsets by partition that the request has given for the source.
func (s *Source) AllOffsets() []map[string]uint64 { return append(s.searched[:], s.Offsets) }

// PatternOffsetsBytes is how much of a request the offsets of a pattern may take, with some indentation.
func (s *Source) PatternOffsetsBytes() (n int) {
	if s.Pattern == "" {
		return 0
	}
	for _, offsets := range s.AllOffsets() {
		for name := range offsets {
			n += len(name) + offsetTextBytes
		}
	}
	return n
}
