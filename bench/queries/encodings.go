package main

import (
	"encoding/binary"
	"math"
)

// encoding is how the clicks are written.
type encoding struct {
	schemaType, schema string // for the registry; empty for JSON
	encode             func(*click) []byte
}

var (
	inJSON     = &encoding{encode: (*click).asJSON}
	inAvro     = &encoding{"AVRO", avroSchema, (*click).asAvro}
	inProtobuf = &encoding{"PROTOBUF", protoSchema, (*click).asProtobuf}
)

// confluentHeader names the first schema of a server.
const confluentHeader = "\x00\x00\x00\x00\x01"

const avroSchema = `{"type":"record","name":"Click","fields":[
	{"name":"id","type":"long"}, {"name":"ts","type":"string"}, {"name":"kind","type":"string"},
	{"name":"session","type":"string"},
	{"name":"visitor","type":{"type":"record","name":"Visitor","fields":[
		{"name":"uid","type":"string"}, {"name":"country","type":"string"}, {"name":"city","type":"string"},
		{"name":"premium","type":"boolean"}]}},
	{"name":"page","type":{"type":"record","name":"Page","fields":[
		{"name":"url","type":"string"}, {"name":"title","type":"string"},
		{"name":"referrer","type":["null","string"]}]}},
	{"name":"agent","type":"string"}, {"name":"product","type":"long"},
	{"name":"tags","type":{"type":"array","items":"string"}},
	{"name":"price","type":"double"}, {"name":"quantity","type":"int"}, {"name":"score","type":"double"},
	{"name":"ms","type":"int"}, {"name":"props","type":"string"}]}`

type avroWriter []byte

func (w avroWriter) long(n int) avroWriter { return binary.AppendVarint(w, int64(n)) }

func (w avroWriter) double(f float64) avroWriter {
	return binary.LittleEndian.AppendUint64(w, math.Float64bits(f))
}

func (w avroWriter) texts(all ...string) avroWriter {
	for _, s := range all {
		w = append(w.long(len(s)), s...)
	}
	return w
}

func (c *click) asAvro() []byte {
	w := avroWriter(confluentHeader).long(c.id).texts(textOf(c.at), c.kind, c.session, c.user, c.country, c.city)
	w = append(w, byte(bit(c.premium))).texts(c.url, c.title).long(bit(c.referrer != ""))
	if c.referrer != "" {
		w = w.texts(c.referrer)
	}
	w = w.texts(c.agent).long(c.product)
	if len(c.tags) > 0 {
		w = w.long(len(c.tags)).texts(c.tags...)
	}
	return w.long(0).double(c.price).long(c.quantity).double(c.score).long(c.ms).texts(c.props)
}

const protoSchema = `syntax = "proto3";
message Click {
	message Visitor { string uid = 1; string country = 2; string city = 3; bool premium = 4; }
	message Page { string url = 1; string title = 2; optional string referrer = 3; }
	int32 id = 1; string ts = 2; string kind = 3; string session = 4; Visitor visitor = 5; Page page = 6;
	string agent = 7; int32 product = 8; repeated string tags = 9; double price = 10; int32 quantity = 11;
	double score = 12; int32 ms = 13; string props = 14;
}`

// protoWriter leaves out zeros and empty texts. Its fields have numbers below 16, and so tags of one byte.
type protoWriter []byte

func (w protoWriter) number(field byte, n int) protoWriter {
	if n == 0 {
		return w
	}
	return binary.AppendUvarint(append(w, field<<3), uint64(n))
}

func (w protoWriter) double(field byte, f float64) protoWriter {
	return binary.LittleEndian.AppendUint64(append(w, field<<3|1), math.Float64bits(f))
}

func (w protoWriter) text(field byte, s string) protoWriter {
	if s == "" {
		return w
	}
	return append(binary.AppendUvarint(append(w, field<<3|2), uint64(len(s))), s...)
}

func (c *click) asProtobuf() []byte {
	visitor := protoWriter{}.text(1, c.user).text(2, c.country).text(3, c.city).number(4, bit(c.premium))
	page := protoWriter{}.text(1, c.url).text(2, c.title).text(3, c.referrer)
	w := protoWriter(confluentHeader + "\x00") // the first message of its schema
	w = w.number(1, c.id).text(2, textOf(c.at)).text(3, c.kind).text(4, c.session)
	w = w.text(5, string(visitor)).text(6, string(page)).text(7, c.agent).number(8, c.product)
	for _, tag := range c.tags {
		w = w.text(9, tag)
	}
	return w.double(10, c.price).number(11, c.quantity).double(12, c.score).number(13, c.ms).text(14, c.props)
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}
