package cloudevent

import (
	"encoding/base64"
	"strconv"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// Structured reads the event that is the JSON text b.
func (r *Reader) Structured(b []byte) (Event, *Error) {
	b, err := r.checkText(b)
	if err != nil {
		return Event{}, err
	}
	i := jsonscan.SkipSpace(b, 0)
	if b[i] == '[' {
		return Event{}, invalid(nil, "an event must be a JSON object; "+
			"send an array as application/cloudevents-batch+json")
	}
	return r.object(b, i)
}

// Batch reads the array of events that is the JSON text b, at most so many.
func (r *Reader) Batch(b []byte, most int) (events []Event, err *Error) {
	if b, err = r.checkText(b); err != nil {
		return nil, err
	}
	i := jsonscan.SkipSpace(b, 0)
	if b[i] != '[' {
		return nil, invalid(nil, "a batch must be a JSON array of events")
	}
	for i = jsonscan.SkipSpace(b, i+1); b[i] != ']'; {
		if len(events) == most {
			return nil, invalid(nil, "more than %d events", most)
		}
		e, err := r.object(b, i)
		if err != nil {
			err.Index = len(events)
			return nil, err
		}
		events = append(events, e)
		if i = jsonscan.SkipSpace(b, r.scanner.Skip(b, i)); b[i] == ',' {
			i = jsonscan.SkipSpace(b, i+1)
		}
	}
	return events, nil
}

// checkText returns the JSON text that a body is, without its byte order mark.
func (r *Reader) checkText(b []byte) ([]byte, *Error) {
	switch b = textfile.TrimBOM(b); {
	case textfile.LooksWide(b):
		return nil, invalid(nil, "the body "+textfile.WideAdvice)
	case !utf8.Valid(b):
		return nil, invalid(nil, "the body is not UTF-8; convert it, and put binary data in data_base64")
	case !r.scanner.Valid(b):
		return nil, invalid(nil, "the body is not a single JSON value: %v", jsonscan.Explain(b))
	case jsonscan.HasHalfPair(b):
		return nil, invalid(nil, "the body is not Unicode text; put binary data in data_base64")
	}
	return b, nil
}

// object parses the event at index i of a validated text.
//
// A text is validated as a whole first (JSON, UTF-8, complete surrogate pairs), then walked member by member. Values
// stay in place; only escaped strings, base64 and headers need memory. Rejected: decoding into a map with
// encoding/json, which would lose repeated members and the data's original form, and use ten times the text's size.
func (r *Reader) object(b []byte, i int) (Event, *Error) {
	if b[i] != '{' {
		return Event{}, invalid(nil, "an event must be a JSON object")
	}
	r.begin()
	for i = jsonscan.SkipSpace(b, i+1); b[i] != '}'; {
		end, plain := jsonscan.String(b, i)
		name := r.text(b[i+1:end-1], plain)
		at := jsonscan.SkipSpace(b, jsonscan.SkipSpace(b, end)+1) // behind the colon
		end = r.scanner.Skip(b, at)
		if err := r.member(name, b[at:end]); err != nil {
			return Event{}, err
		}
		if i = jsonscan.SkipSpace(b, end); b[i] == ',' {
			i = jsonscan.SkipSpace(b, i+1)
		}
	}
	return r.end()
}

// text is what the content of a JSON string stands for.
func (r *Reader) text(s []byte, plain bool) []byte {
	if plain {
		return s
	}
	from := len(r.memory)
	r.memory = jsonscan.AppendText(r.memory, s)
	return r.memory[from:len(r.memory):len(r.memory)]
}

// member reads one member of an event.
func (r *Reader) member(name, value []byte) *Error {
	switch string(name) {
	case dataName:
		if r.data.json != nil {
			return invalid(name, "the member occurs twice")
		}
		r.data.json = value
		return nil
	case dataBase64Name:
		return r.base64(name, value)
	}
	text, err := r.canonical(name, value)
	if err != nil || text == nil {
		return err
	}
	return r.add(name, text)
}

func (r *Reader) base64(name, value []byte) *Error {
	switch {
	case string(value) == "null":
		return nil
	case r.data.base64 != nil:
		return invalid(name, "the member occurs twice")
	case value[0] != '"':
		return invalid(name, "a JSON string is required")
	}
	_, plain := jsonscan.String(value, 0)
	text := r.text(value[1:len(value)-1], plain)
	b := make([]byte, base64.StdEncoding.DecodedLen(len(text)))
	n, err := base64.StdEncoding.Decode(b, text)
	if err != nil {
		return invalid(name, "the string is not base64")
	}
	r.data.base64 = b[:n:n]
	return nil
}

// canonical is the canonical string of an attribute's value, nil if it is unset.
func (r *Reader) canonical(name, value []byte) ([]byte, *Error) {
	switch c := value[0]; {
	case c == '"':
		_, plain := jsonscan.String(value, 0)
		return r.text(value[1:len(value)-1], plain), nil
	case c == 'n':
		return nil, nil
	case isCore(name):
		return nil, invalid(name, "a JSON string is required")
	case c == 't' || c == 'f':
		return value, nil
	case c == '-' || c-'0' < 10:
		if n, err := strconv.ParseInt(string(value), 10, 32); err != nil || strconv.FormatInt(n, 10) != string(value) {
			return nil, invalid(name, "a number must be a 32-bit integer")
		}
		return value, nil
	}
	return nil, invalid(name, "a value must be a string, an integer, a boolean or null")
}

// isCore reports whether an attribute is one that the specification defines, all of which are strings.
func isCore(name []byte) bool {
	switch string(name) {
	case "specversion", "id", "source", "type", dataTypeName, "dataschema", "subject", "time":
		return true
	}
	return false
}

// value is the event's data as bytes, and what it is: JSON without being said is application/json from here on, as
// section 3.1.2 of the JSON format wants it.
func (r *Reader) value(media []byte) (value, as []byte, err *Error) {
	d := &r.data
	switch {
	case d.json != nil && d.base64 != nil:
		return nil, nil, invalid([]byte(dataBase64Name), "an event cannot have both data and data_base64")
	case d.base64 != nil:
		return d.base64, media, nil
	case d.json == nil:
		return d.bytes, media, nil
	case media == nil:
		return d.json, []byte("application/json"), nil
	case isJSONMedia(media):
		return d.json, media, nil
	case string(d.json) == "null":
		return nil, media, nil
	case d.json[0] != '"':
		return nil, nil, invalid([]byte(dataName), "data that is %s must be a JSON string, or data_base64", media)
	}
	_, plain := jsonscan.String(d.json, 0)
	return r.text(d.json[1:len(d.json)-1], plain), media, nil
}
