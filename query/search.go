package query

import (
	"cmp"
	"slices"
)

// SearchRequest is the body of POST /broker/search. Unlike a query, which computes rows, a search finds whole messages.
type SearchRequest struct {
	Topic       string            `json:"topic"`
	Partition   *uint32           `json:"partition"`    // nil: all
	Order       string            `json:"order"`        // "newest" (also "") or "oldest" first
	FromOffsets map[string]uint64 `json:"from_offsets"` // by partition: the lowest that is looked at
	ToOffsets   map[string]uint64 `json:"to_offsets"`   // and the first above the highest
	Filter      Filter            `json:"filter"`
	Decode      *Decode           `json:"decode"`      // nil: as each message says, else JSON
	Limit       *int              `json:"limit"`       // messages in the answer; not nil once parsed
	ValueBytes  *int              `json:"value_bytes"` // of each value, at most; not nil once parsed

	// As in a Source:
	Pattern           string  `json:"pattern"`
	TopicField        string  `json:"topic_field"`
	FromTsMs          *uint64 `json:"from_ts_ms"`
	ToTsMs            *uint64 `json:"to_ts_ms"`
	AllowedLatenessMs *int64  `json:"allowed_lateness_ms"`

	Source Source `json:"-"` // the partitions, whole
}

// ParseSearch reads a request, and keeps nothing of body. The error is a *RequestError.
func ParseSearch(body []byte) (*SearchRequest, error) {
	r := new(SearchRequest)
	if err := decodeStrict(body, r); err != nil {
		return nil, err
	}
	r.Source = Source{
		Topic: r.Topic, Pattern: r.Pattern, Partition: r.Partition, Decode: r.Decode, Limit: new(scanMax),
		TopicField: r.TopicField, FromTsMs: r.FromTsMs, ToTsMs: r.ToTsMs, AllowedLatenessMs: r.AllowedLatenessMs,
		searched: [2]map[string]uint64{r.FromOffsets, r.ToOffsets},
	}
	if err := cmp.Or(r.Source.checkPattern(""), r.Source.checkTimes(""), r.Source.CheckUnits()); err != nil {
		return nil, err
	}
	if r.Order != "" && r.Order != "newest" && r.Order != "oldest" {
		return nil, badQuery("order", "is %q: want newest or oldest", r.Order)
	}
	_, unfit := r.Compile(JSONFormat()) // everything but the format
	for _, err := range []error{
		r.Source.checkPositions("from_offsets", r.FromOffsets), r.Source.checkPositions("to_offsets", r.ToOffsets),
		inRange("limit", r.Limit, 1, searchLimitMax), inRange("value_bytes", r.ValueBytes, 1, searchValueBytesMax),
		r.Decode.check("decode"), unfit,
	} {
		if err != nil {
			return nil, err
		}
	}
	if r.Limit == nil {
		r.Limit = new(searchLimitDefault)
	}
	if r.ValueBytes == nil {
		r.ValueBytes = new(searchValueBytesMax)
	}
	return r, nil
}

// Search judges messages by a filter. It belongs to one goroutine.
type Search struct {
	e      *evaluator
	Fields FieldCounts // of the messages that it has judged
}

// Compile makes a search in messages of a format. The error is a *RequestError.
func (r *SearchRequest) Compile(f Format) (*Search, error) {
	fields, err := newSourceFields(&Source{Decode: r.Decode, TopicField: r.TopicField}, "decode")
	if err != nil {
		return nil, err
	}
	c := filterCompiler{fields: fields, tsField: -1}
	filter, err := c.compile(r.Filter, "filter")
	if err != nil {
		return nil, err
	}
	q := &Query{format: f, fields: fields, filter: filter}
	return &Search{newEvaluator(q, dropRow), newFieldCounts(fields, filter, nil)}, nil
}

// StopWhen has Matches ask now and then whether time is up.
func (s *Search) StopWhen(expired func() bool) { s.e.matcher.expired = expired }

// Stopped reports that time was up, so that what Matches said last means nothing.
func (s *Search) Stopped() bool { return s.e.matcher.stopped }

// Matches judges a message. One that does not decode has no fields, but can still be found by its key, its headers or
// its text. A file matches if any of its records does. The value is only decoded if the filter names a field.
func (s *Search) Matches(m *Message) bool {
	e := s.e
	e.matcher.message = m
	if len(e.values) == 0 {
		return e.matcher.all(e.q.filter, nil)
	}
	files, ok := e.decoder.(FileDecoder)
	if !ok {
		return s.matchesRecord(e.decoder, m.Value)
	}
	records, decoder, err := files.Split(m.Value)
	e.matcher.charge(files.Work())
	if err != nil || len(records) == 0 {
		clear(e.values)
		e.resolve(m)
		return e.matcher.all(e.q.filter, e.values)
	}
	return slices.ContainsFunc(records, func(r []byte) bool { return s.Stopped() || s.matchesRecord(decoder, r) })
}

func (s *Search) matchesRecord(d Decoder, record []byte) bool {
	e := s.e
	if d.Decode(record, e.values) != nil {
		clear(e.values)
	}
	e.resolve(e.matcher.message)
	s.Fields.note(e.values, false)
	e.matcher.charge(1 + d.Work()) // a file may have a million empty records
	return e.matcher.all(e.q.filter, e.values)
}

// Check returns the *RequestError that a query would get for the values that the filter has seen.
func (s *Search) Check() error { return s.Fields.check() }

// Decode returns a value as JSON, or nil if that would be longer than most bytes.
func (s *Search) Decode(value []byte, most int) ([]byte, error) {
	if err := s.e.decoder.Decode(value, s.e.values); err != nil {
		return nil, err
	}
	if text := s.e.decoder.AppendJSON(nil, most); len(text) <= most {
		return text, nil
	}
	return nil, nil
}
