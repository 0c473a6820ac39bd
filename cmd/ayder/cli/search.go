package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"ayder/internal/units"
)

var searchCommands = []command{{
	name: "search", args: "TOPIC [TEXT]", count: [2]int{1, 2}, build: search,
	help: "Find messages by a text in their value, or by key, header or field; the newest first",
}}

type searchRequest struct {
	Topic     string          `json:"topic,omitempty"`
	Pattern   string          `json:"pattern,omitempty"`
	Partition *uint32         `json:"partition,omitempty"`
	Order     string          `json:"order,omitempty"`
	Filter    []condition     `json:"filter,omitempty"`
	Limit     uint            `json:"limit"`
	From      json.RawMessage `json:"from_offsets,omitempty"`
	To        json.RawMessage `json:"to_offsets,omitempty"`
	FromTsMs  *uint64         `json:"from_ts_ms,omitempty"`
	ToTsMs    *uint64         `json:"to_ts_ms,omitempty"`
	Lateness  *int64          `json:"allowed_lateness_ms,omitempty"`

	// Of all responses so far:
	unusable map[string]int
	warning  string // the last one
	usable   bool   // one has scanned messages without a warning
}

type condition map[string]any

// match is a message as a search returns it: as text wherever it is UTF-8.
type match struct {
	message
	KeyText   *string `json:"key"`
	ValueText *string `json:"value"`
	Decoded   *string `json:"decoded"`
}

func search(f *pflag.FlagSet) func(*session, []string) error {
	conditions := conditionFlags(f)
	partition := f.Uint32("partition", 0, "only this partition")
	pattern := f.Bool("pattern", false, "TOPIC is a pattern like 'orders.*', in which * stands for any characters")
	since := f.String("since", "", "only messages from "+units.TimeForms)
	before := f.String("before", "", "only messages before a time, given like --since")
	lateness := f.Duration("allowed-lateness", 0, "with --before, look only at messages stored up to this much later")
	oldest := f.Bool("oldest", false, "begin with the oldest")
	limit := f.Uint("limit", searchMatches, "print at most this many messages; 0: all")
	format := formatFlag(f)
	return func(s *session, args []string) (err error) {
		s.warnOfFormats(f, *format)
		r := searchRequest{Topic: args[0]}
		if r.Filter, err = conditions(args[1:]); err != nil {
			return err
		}
		if *pattern {
			r.Topic, r.Pattern = "", args[0]
		}
		if r.FromTsMs, err = s.optionalTime("since", *since); err != nil {
			return err
		}
		if r.ToTsMs, err = s.optionalTime("before", *before); err != nil {
			return err
		}
		if f.Changed("allowed-lateness") {
			r.Lateness = new(lateness.Milliseconds())
		}
		if f.Changed("partition") {
			r.Partition = partition
		}
		if *oldest {
			r.Order = "oldest"
		}
		if s.tables {
			*format = cmp.Or(*format, "table")
		}
		return s.search(&r, cmp.Or(*limit, ^uint(0)), cmp.Or(*format, s.output))
	}
}

// optionalTime reads a flag's time in Unix milliseconds. It returns nil for "".
func (s *session) optionalTime(flag, text string) (*uint64, error) {
	if text == "" {
		return nil, nil
	}
	ms, ok := s.parseTime(text)
	if !ok {
		return nil, usagef("--%s %q is not %s", flag, text, units.TimeForms)
	}
	return new(uint64(ms)), nil
}

var jsonLiteral = regexp.MustCompile(`^(-?(0|[1-9]\d*)(\.\d+)?|true|false|null)$`)

// conditionFlags declares what to search for, and returns a function that makes the filter of it and of texts.
func conditionFlags(f *pflag.FlagSet) func(texts []string) ([]condition, error) {
	ignoreCase := f.BoolP("ignore-case", "i", false, "treat upper and lower case as the same")
	key := f.String("key", "", "only messages with this key")
	named := map[string]*[]string{
		"header": f.StringArray("header", nil, "only messages with the header `NAME=VALUE`; repeatable"),
		"field":  f.StringArray("field", nil, "only messages with the field `NAME=VALUE`, like user.id=7; repeatable"),
	}
	onText := func(place, name, op, value string) condition {
		c := condition{place: name, "op": op, "value": value}
		if *ignoreCase {
			c["ignore_case"] = true
		}
		return c
	}
	return func(texts []string) (filter []condition, err error) {
		for _, text := range slices.Concat(texts, []string{*key}, *named["header"], *named["field"]) {
			if !utf8.ValidString(text) { // JSON would replace the bytes, and nothing would match
				return nil, usagef("cannot search for %q, which is not UTF-8", text)
			}
		}
		for _, text := range texts {
			filter = append(filter, onText("part", "value", "contains", text))
		}
		if f.Changed("key") {
			filter = append(filter, onText("part", "key", "eq", *key))
		}
		for place, pairs := range named {
			for _, pair := range *pairs {
				name, value, ok := strings.Cut(pair, "=")
				if !ok || name == "" {
					return nil, usagef("--%s %q is not NAME=VALUE", place, pair)
				}
				c := onText(place, name, "eq", value)
				if place == "field" && jsonLiteral.MatchString(value) { // the message may have 7 or "7"
					c = condition{"any": []condition{c, {place: name, "op": "eq", "value": json.RawMessage(value)}}}
				}
				filter = append(filter, c)
			}
		}
		return filter, nil
	}
}

// noteDeleted warns of the topics of a pattern that a result may have only in part.
func (s *session) noteDeleted(topics []string) {
	if len(topics) > 0 {
		s.notice("these topics were deleted while they were read: %s", strings.Join(topics, ", "))
	}
}

// search continues wherever the server has stopped, until it has printed limit matches or has seen everything.
func (s *session) search(r *searchRequest, limit uint, format string) error {
	show, err := s.printer(s.Out, format, r.Topic)
	if err != nil {
		return err
	}
	r.unusable = map[string]int{}
	defer s.noteUnusable(unusable{Fields: r.unusable})
	for left := limit; left > 0; {
		r.Limit = min(left, pageMessages)
		found, more, err := s.searchNextPage(r, format, show)
		left -= found
		if err == nil && !more && left == limit {
			if r.warning != "" && !r.usable { // as the server says if one request is enough
				return errors.New(r.warning)
			}
			s.notice("no message matches")
		}
		if err != nil || !more {
			return err
		}
	}
	s.notice("stopped at --limit %d; there may be more", limit)
	return nil
}

// searchNextPage prints one response, and moves r past it.
func (s *session) searchNextPage(r *searchRequest, format string, show printer) (found uint, more bool, err error) {
	q := call{method: http.MethodPost, path: "/broker/search", repeat: true, asks: true, wait: requestTimeout}
	if q.body, err = json.Marshal(r); err != nil {
		return 0, false, err
	}
	var answer struct {
		searchRequest
		Messages  []match
		Truncated bool
		Scanned   uint64
		Unusable  map[string]int
		Warnings  []string
		Deleted   []string `json:"deleted_topics"`
	}
	body, _, err := s.client.do(s.ctx, q)
	if err = cmp.Or(err, decode(body, &answer)); err != nil {
		return 0, false, err
	}
	s.noteDeleted(answer.Deleted)
	for field, n := range answer.Unusable {
		r.unusable[field] += n
	}
	r.warning = cmp.Or(strings.Join(answer.Warnings, "; "), r.warning)
	r.usable = r.usable || (answer.Scanned > 0 && answer.Warnings == nil)
	if r.Order == "oldest" {
		r.From = answer.To
	} else {
		r.To = answer.From
	}
	found = uint(len(answer.Messages))
	if s.json && format == "" {
		return found, answer.Truncated, s.printJSON(body)
	}
	for _, m := range answer.Messages {
		if m.KeyText != nil {
			m.Key = []byte(*m.KeyText)
		}
		if format == "table" { // the other formats keep the stored bytes
			m.ValueText = cmp.Or(m.Decoded, m.ValueText)
		}
		if m.ValueText != nil {
			m.Value = []byte(*m.ValueText)
		}
		if err := show(&m.message); err != nil {
			return 0, false, err
		}
	}
	return found, answer.Truncated, nil
}
