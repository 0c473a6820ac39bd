package schema

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"ayder/query"
)

// undecodable is an error that says why.
func undecodable(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{query.ErrUndecodable}, args...)...)
}

// confluentID removes the header that Confluent's serializers put before a message:
//
//	0      1                5
//	| zero | schema id (BE) | Avro binary, or JSON
//	| zero | schema id (BE) | message indexes | Protobuf binary
//
// The message indexes select a message type in the schema's file: first their count, then the index of a message in the
// file, of one nested in that, and so on, all as zigzag varints. A single zero stands for the first message of the
// file.
func confluentID(b []byte) (id uint32, rest []byte, err error) {
	if len(b) < confluentHeadBytes || b[0] != 0 {
		return 0, nil, undecodable("it has no Confluent header: a zero byte and a schema id")
	}
	return binary.BigEndian.Uint32(b[1:]), b[confluentHeadBytes:], nil
}

// confluentHint is added to the error about a message that may have a header which nobody expected.
func confluentHint(b []byte) string {
	if len(b) > confluentHeadBytes && bytes.HasPrefix(b, []byte{0, 0}) {
		return `; if it has Confluent's header, use the encoding "confluent"`
	}
	return ""
}

func errUnknownID(kind string, id uint32) error {
	return undecodable("there is no %s schema %d; if the id comes from another registry, "+
		"give the writer's schema in the request, without schema_id", kind, id)
}

// confluentJSON is the format of JSON after the header. The id, that of a JSON Schema, is not needed to read it.
type confluentJSON struct{}

func (confluentJSON) NewDecoder(paths []query.Path) query.Decoder {
	return confluentJSONDecoder{query.JSONFormat().NewDecoder(paths)}
}

type confluentJSONDecoder struct{ query.Decoder }

func (d confluentJSONDecoder) Decode(b []byte, dst []query.Value) error {
	_, text, err := confluentID(b)
	if err != nil {
		return err
	}
	return d.Decoder.Decode(text, dst)
}
