package schema

import (
	"encoding/base64"
	"errors"
	"fmt"

	"ayder/internal/textfile"
	"ayder/query"
)

// The types of schemas, as requests and registrations name them.
const (
	Avro  = "avro"
	Proto = "proto"
	JSON  = "json" // a JSON Schema, which only the registry's clients need
)

// Schema is a registered schema.
type Schema struct {
	ID            uint32
	Type          string // Avro, Proto or JSON
	Text          []byte
	DescriptorSet []byte // of Proto: a FileDescriptorSet, in place of the text; of JSON: a jsonBundle
	Message       string // of Proto: the message meant, if there are several
}

// Lookup finds registered schemas. Decoders call it on their goroutines, for ids that messages have.
type Lookup func(id uint32) (Schema, bool)

// Check returns what is wrong with a schema, nil if nothing is. It takes tenths of a second for the largest, and up to
// a few seconds for one made for that (36,000 options of one field).
func Check(s Schema) error {
	switch s.Type {
	case Avro:
		if len(s.DescriptorSet) > 0 || s.Message != "" {
			return errors.New("an Avro schema takes only text, not descriptor_set_b64 or message")
		}
		_, err := parseAvro(s.Text)
		return err
	case Proto:
		_, err := parseProto(s)
		return err
	case JSON:
		return errors.New("a JSON Schema is registered under a subject, at /registry; queries need none")
	}
	return fmt.Errorf("type %q: want avro or proto", s.Type)
}

// Compile builds the format that d specifies; nil means JSON. Errors are addressed to the author of d.
//
// A request gives the schema as text, as a descriptor set or by its id, or leaves it to the messages. A schema in the
// request is the writer's, unless the writer's is known otherwise: from schema_id, or from an Avro file. Then it is the
// reader's.
func Compile(d *query.Decode, lookup Lookup) (query.Format, error) {
	if d == nil {
		return query.JSONFormat(), nil
	}
	switch d.Type {
	case "", JSON:
		return compileJSON(d)
	case Avro, Proto:
	default:
		return nil, fmt.Errorf("decode.type %q: want json, avro or proto", d.Type)
	}
	switch d.Encoding {
	case "", "binary", "json", "confluent":
	case "container":
		if d.Type != Avro {
			return nil, errors.New(`decode.encoding "container" applies only to avro`)
		}
	default:
		return nil, fmt.Errorf("decode.encoding %q: want binary, json, confluent or container", d.Encoding)
	}
	w, err := wanted(d, lookup)
	if err != nil {
		return nil, err
	}
	if d.Type == Avro {
		return compileAvro(d, w, lookup)
	}
	return compileProto(d, w, lookup)
}

func compileJSON(d *query.Decode) (query.Format, error) {
	if d.Encoding != "" && d.Encoding != "json" && d.Encoding != "confluent" {
		return nil, fmt.Errorf("decode.encoding %q: want json or confluent for JSON", d.Encoding)
	}
	if d.SchemaText != "" || d.DescriptorSetB64 != "" || d.SchemaID != nil || d.Message != "" {
		return nil, errors.New("decode: JSON does not take a schema")
	}
	if d.Encoding == "confluent" {
		return confluentJSON{}, nil
	}
	return query.JSONFormat(), nil
}

// schemas are those that a request names.
type schemas struct {
	inline     *Schema // by text or descriptor set
	registered *Schema // by id
}

// foreign reports that the ids in messages are not to be looked up here, where they would name unrelated schemas.
func (s schemas) foreign() bool { return s.inline != nil && s.registered == nil }

var errWide = errors.New("the schema " + textfile.WideAdvice)

func errSchemaSize(size int) error {
	return fmt.Errorf("the schema has %d bytes; the fixed limit is %d", size, textBytesMax)
}

// wanted finds the schemas that d names.
func wanted(d *query.Decode, lookup Lookup) (w schemas, err error) {
	if d.SchemaText != "" && d.DescriptorSetB64 != "" {
		return w, errors.New("decode: schema_text and descriptor_set_b64 are mutually exclusive")
	}
	if d.SchemaText != "" || d.DescriptorSetB64 != "" {
		set, err := base64.StdEncoding.DecodeString(d.DescriptorSetB64)
		if err != nil {
			return w, fmt.Errorf("decode.descriptor_set_b64: %w", err)
		}
		w.inline = &Schema{Type: d.Type, Text: []byte(d.SchemaText), DescriptorSet: set, Message: d.Message}
	}
	if d.SchemaID != nil {
		s, ok := lookup(*d.SchemaID)
		switch {
		case !ok:
			return w, fmt.Errorf("decode.schema_id: there is no schema %d", *d.SchemaID)
		case s.Type != d.Type:
			return w, fmt.Errorf("decode.schema_id: schema %d is of type %s", s.ID, s.Type)
		}
		if d.Message != "" {
			s.Message = d.Message
		}
		w.registered = &s
	}
	if w.inline == nil && w.registered == nil && d.Encoding != "confluent" && d.Encoding != "container" {
		return w, errors.New("decode: want schema_text, descriptor_set_b64 or schema_id, " +
			"or an encoding in which messages name their schema: confluent, or container for .avro files")
	}
	return w, nil
}

// guard turns a panic of a library into an error: schemas and messages come from anybody.
func guard(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: the library gave up: %v", query.ErrUndecodable, p)
	}
}
