package query

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"ayder/internal/strictjson"
)

// RequestError describes an invalid request. Its codes are "bad_json", "unknown_field" and "bad_query", and from a run,
// "output_too_large".
type RequestError struct{ Code, Message string }

// Error returns the message.
func (e *RequestError) Error() string { return e.Message }

// badQuery says of a member what is wrong with it.
//
// An error names the member by its path, because a request may hold dozens of conditions.
func badQuery(path, format string, args ...any) *RequestError {
	if len(args) > 0 {
		format = fmt.Sprintf(format, args...)
	}
	return &RequestError{"bad_query", path + " " + format}
}

// decodeStrict reads a request's body into what v points to. Its error is a *RequestError.
func decodeStrict(body []byte, v any) error {
	err := strictjson.Options{
		DepthMax: requestDepthMax, ItemsMax: requestItemsMax, KeyBytesMax: nameBytesMax, Pedantic: true,
		OffsetsMax: requestOffsetsMax,
	}.Decode(body, v)
	e, ok := errors.AsType[*strictjson.Error](err)
	switch {
	case !ok:
		return err
	case e.Kind == strictjson.UnknownField:
		return &RequestError{"unknown_field", e.Error()}
	case e.Kind == strictjson.BadValue:
		return &RequestError{"bad_query", e.Error()}
	}
	return &RequestError{"bad_json", e.Error()}
}

// Source says which messages are read: those of a query, or of one side of a join.
type Source struct {
	Topic     string            `json:"topic"`
	Partition *uint32           `json:"-"`       // nil: all
	Group     string            `json:"group"`   // whose commit is where reading begins
	Offset    *uint64           `json:"offset"`  // the first that is read
	Offsets   map[string]uint64 `json:"offsets"` // the same per partition: see checkPositions
	Limit     *int              `json:"limit"`   // messages; not nil once parsed
	Decode    *Decode           `json:"decode"`  // nil: JSON

	GivenPartition *int64  `json:"partition"`   // becomes Partition; -1: all
	FromOffset     *uint64 `json:"from_offset"` // another name for Offset
	ToOffset       *uint64 `json:"to_offset"`   // the first that is not read

	Pattern    string  `json:"pattern"`     // a glob, instead of Topic
	TopicField string  `json:"topic_field"` // a field that holds the name of the message's topic
	FromTsMs   *uint64 `json:"from_ts_ms"`  // the earliest timestamp that is read
	ToTsMs     *uint64 `json:"to_ts_ms"`    // the earliest that is too late
	Start      string  `json:"start"`       // of a pipeline: "earliest" (also ""), "latest"

	AllowedLatenessMs *int64 `json:"allowed_lateness_ms"` // how far past ToTsMs a partition is read; nil: all
	// The range is a query's conditions, so Partition need not exist.
	ExactRange bool `json:"-"`
	// No message before this offset is wanted. Unlike Offset, it need not be in a partition.
	LeastOffset uint64 `json:"-"`
	// What the keys of a statement's table are; its Type may also be KeysAsText or KeysAsInteger. Nil: each says so.
	Keys *Decode `json:"-"`

	Changes bool `json:"changes"` // of a compacted topic, in place of its current rows
	// If not nil, no row is wanted whose _key equals none of these. Each FindsKeys.
	OnlyKeys []Value `json:"-"`

	searched [2]map[string]uint64 // the offsets between which a search looks
}

// Decode says what the messages' bytes are.
type Decode struct {
	Type string `json:"type"` // "json" (also ""), "avro", "proto"
	// "json", "binary", "confluent", "container"; "" as the type has it
	Encoding         string              `json:"encoding"`
	SchemaText       string              `json:"schema_text"`
	DescriptorSetB64 string              `json:"descriptor_set_b64"`
	SchemaID         *uint32             `json:"schema_id"`
	Message          string              `json:"message"`
	ApplyDefaults    *bool               `json:"apply_defaults"`
	FieldAliases     map[string][]string `json:"field_aliases"` // name -> other names under which messages have it
	TimeFields       []string            `json:"time_fields"`   // fields whose strings and numbers are times
}

// QueryRequest is the body of POST /broker/query.
type QueryRequest struct {
	Source    Source    `json:"source"`
	Filter    Filter    `json:"filter"`
	Window    *Window   `json:"window"`
	Aggregate Aggregate `json:"aggregate"`
	Transform Transform `json:"transform"`
}

// Condition is one element of a filter: about a field, a part of the message or a header; or any, all, not.
type Condition struct {
	Field  *string    `json:"field"`
	Part   *string    `json:"part"` // "key", or "value" for the bytes of the value as text
	Header *string    `json:"header"`
	Op     string     `json:"op"`
	Value  literal    `json:"value"`
	Any    Filter     `json:"any"`
	All    Filter     `json:"all"`
	Not    *Condition `json:"not"`

	IgnoreCase bool `json:"ignore_case"`
}

// Window says how time is cut.
type Window struct {
	Type              string  `json:"type"` // "tumbling", "hopping", "session"
	SizeMs            *int64  `json:"size_ms"`
	AdvanceMs         *int64  `json:"advance_ms"`
	GapMs             *int64  `json:"gap_ms"`
	TsField           *string `json:"ts_field"` // nil: the log's time
	AllowedLatenessMs *int64  `json:"allowed_lateness_ms"`
	IdleTimeoutMs     *int64  `json:"idle_timeout_ms"`
	MaxAheadMs        *int64  `json:"max_ahead_ms"`

	// With either of these, which only SQL has, a tumbling window follows the calendar.
	Months int64  `json:"-"` // its size, which SizeMs then has roughly
	Zone   string `json:"-"` // one that ZoneRules takes; "": UTC
}

// Aggregate says what is computed.
type Aggregate struct {
	GroupBy  []string  `json:"group_by"`
	Measures []Measure `json:"measures"`
}

// Measure is one number per group.
type Measure struct {
	Op    string  `json:"op"`
	Field *string `json:"field"`
	As    *string `json:"as"`
}

// Transform says what is shown of the messages themselves.
type Transform struct {
	LeftFields []string `json:"left_fields"` // empty: the whole message
	EmitRows   *int     `json:"emit_rows"`
}

// ParseQuery reads a request, and keeps nothing of body. The error is a *RequestError.
func ParseQuery(body []byte) (*QueryRequest, error) {
	r := new(QueryRequest)
	if err := decodeStrict(body, r); err != nil {
		return nil, err
	}
	if err := r.Source.check("source", scanMax); err != nil {
		return nil, err
	}
	if _, err := r.compile(); err != nil { // everything but the format
		return nil, err
	}
	return r, nil
}

// check is for sources of queries and joins; path is where in the request it stands. Afterwards Limit is not nil.
func (s *Source) check(path string, limitDefault int) error {
	if err := s.resolveRange(path); err != nil {
		return err
	}
	if err := cmp.Or(s.checkPattern(path+"."), s.checkTimes(path+".")); err != nil {
		return err
	}
	switch {
	case s.Offset != nil && s.Offsets != nil:
		return badQuery(path+".offsets", "cannot be combined with offset")
	case s.Partition != nil && s.Offsets != nil:
		return badQuery(path+".offsets", "applies to all partitions: omit partition, or give offset")
	}
	if err := s.checkPositions(path+".offsets", s.Offsets); err != nil {
		return err
	}
	if s.Limit == nil {
		s.Limit = &limitDefault
	}
	if err := inRange(path+".limit", s.Limit, 1, scanMax); err != nil {
		return err
	}
	return s.Decode.check(path + ".decode")
}

// checkOffsets wants partitions as names.
func checkOffsets(path string, offsets map[string]uint64) error {
	if len(offsets) > offsetsMax {
		return badQuery(path, "names more than %d partitions", offsetsMax)
	}
	for _, name := range sortedNames(offsets) {
		n, err := strconv.ParseUint(name, 10, 32)
		if err != nil || strconv.FormatUint(n, 10) != name {
			return badQuery(path, "has the member %q, which is not a partition", name)
		}
	}
	return nil
}

// resolveRange fills in Partition and Offset.
func (s *Source) resolveRange(path string) error {
	if p := s.GivenPartition; p != nil && *p != -1 {
		if s.Partition = new(uint32(*p)); int64(*s.Partition) != *p {
			return badQuery(path+".partition", "must be a non-negative 32-bit integer, or -1")
		}
	}
	if s.FromOffset != nil {
		if s.Offset != nil {
			return badQuery(path+".from_offset", "cannot be combined with offset")
		}
		s.Offset = s.FromOffset
	}
	if s.Offset != nil && s.ToOffset != nil && *s.ToOffset < *s.Offset {
		return badQuery(path+".to_offset", "is before the first offset")
	}
	return nil
}

// check knows the names that there are; what a schema is made of is the formats' business.
func (d *Decode) check(path string) error {
	if d == nil {
		return nil
	}
	if !slices.Contains([]string{"", "json", "avro", "proto"}, d.Type) {
		return badQuery(path+".type", "is %q: want json, avro or proto", d.Type)
	}
	if !slices.Contains([]string{"", "json", "binary", "confluent", "container"}, d.Encoding) {
		return badQuery(path+".encoding", "is %q: want json, binary, confluent or container", d.Encoding)
	}
	_, err := newFieldSet(d, path)
	return err
}

// inRange wants n, where it is given, to be between least and most.
func inRange[T int | int64](path string, n *T, least, most T) error {
	if n != nil && (*n < least || *n > most) {
		return badQuery(path, "is %d: want %d to %d", *n, least, most)
	}
	return nil
}
