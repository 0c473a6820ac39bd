package query

import (
	"bytes"
	"strings"

	"ayder/internal/jsonscan"
)

// topicField is a field that holds the name of a message's topic, whatever the format. It replaces a field of the same
// name in the message, so that a producer cannot pass its messages off as another topic's.
type topicField struct {
	name   string // "": the source has none
	label  []byte // `"name":`
	places []int  // of the paths that begin with it
}

// newSourceFields is newFieldSet for a source, with its topic field; path is where in the request its Decode is.
func newSourceFields(s *Source, path string) (*fieldSet, error) {
	f, err := newFieldSet(s.Decode, path)
	if err != nil || s.TopicField == "" {
		return f, err
	}
	f.topic = topicField{name: s.TopicField, label: memberLabel(s.TopicField)}
	for place := range f.paths { // of time_fields
		f.noteTopic(place)
	}
	return f, nil
}

func (f *fieldSet) noteTopic(place int) {
	if f.paths[place][0] == f.topic.name {
		f.topic.places = append(f.topic.places, place)
	}
}

func checkTopicField(path, name string) error {
	if len(name) > nameBytesMax || strings.ContainsAny(name, `.[\`) {
		return badQuery(path, "must be a name of up to %d bytes, without dots, brackets or backslashes", nameBytesMax)
	}
	return nil
}

// setTopic puts the name of m's topic into the values that a decoder has found. They refer to buf, which it returns.
func (f *fieldSet) setTopic(values []Value, m *Message, buf []byte) []byte {
	for _, place := range f.topic.places {
		values[place] = Value{}
		if len(f.paths[place]) == 1 {
			buf = append(buf[:0], m.TopicName...)
			values[place] = StringValue(buf)
		}
	}
	return buf
}

// appendWhole appends the message that d has decoded last, with the topic field as its last member. A message that is
// no object becomes the member "value" of one. For most, see Decoder.AppendJSON.
func (t *topicField) appendWhole(b []byte, d Decoder, topic string, most int) []byte {
	from := len(b)
	if b = d.AppendJSON(b, most); t.name == "" || len(b)-from > most {
		return b
	}
	switch text := bytes.TrimSpace(b[from:]); {
	case text[0] != '{':
		wrapper := `{"value":`
		if t.name == "value" {
			wrapper = `{"message":`
		}
		text = bytes.Clone(text)
		b = append(append(b[:from], wrapper...), text...)
	case bytes.Contains(text, t.label[:len(t.label)-1]) || bytes.IndexByte(text, '\\') >= 0:
		b = t.appendOthers(b[:from], text)
	default:
		b = append(b[:from], bytes.TrimSpace(text[:len(text)-1])...)
	}
	if len(b) > from+1 {
		b = append(b, ',')
	}
	return append(append(append(append(b, t.label...), '"'), topic...), '"', '}') // no name needs an escape
}

// appendOthers appends an object without its closing brace, and without members that are called like the topic field.
// The object may be in b's spare capacity, because what is written never overtakes what is read.
func (t *topicField) appendOthers(b, object []byte) []byte {
	var scan jsonscan.Scanner
	var unescaped [nameBytesMax]byte
	b = append(b, '{')
	empty := len(b)
	for name, next := scan.Element(object, 0); name != nil; name, next = scan.Element(object, next) {
		var value []byte
		value, next = scan.Element(object, next)
		if string(jsonscan.AppendText(unescaped[:0], name[1:len(name)-1])) == t.name {
			continue
		}
		if len(b) > empty {
			b = append(b, ',')
		}
		b = append(append(append(b, name...), ':'), value...)
	}
	return b
}
