package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// asUTF16 is ASCII text in little-endian UTF-16, without a byte order mark.
func asUTF16(s string) string { return strings.Join(strings.Split(s, ""), "\x00") + "\x00" }

func TestNDJSONAsPeopleSaveIt(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	const path = "/broker/topics/t/produce-ndjson"
	f.call("POST", path, "\uFEFF \r\n1\n\t \n2\r\n  ")
	f.call("POST", path+"?envelope=1", " \n{\"value\":3}\n\t\n")
	for body, why := range map[string]string{
		asUTF16(`{"a":1}`):              "UTF-16",
		"\xff\xfe" + asUTF16(`{"a":1}`): "UTF-16",
		"[\n{},\n{}\n]":                 "JSON array",
		"{\n\"a\":1\n}\n{\n}":           "several lines",
		"{}\r{}\r":                      "carriage return",
	} {
		f.refused("POST", path, body).want(t, why, 400, "bad_ndjson", why)
	}
	if got := f.values("t", 0); fmt.Sprint(got) != "[1 2 3]" {
		t.Error(got)
	}
}

func TestCommandsAsPeopleSaveThem(t *testing.T) {
	f := newFixture(t, "auto")
	if status, m := f.call("POST", "/broker/topics", "\uFEFF{\"name\":\"t\"}\r\n"); status != 201 {
		t.Error(status, m)
	}
	f.refused("POST", "/broker/topics", asUTF16(`{"name":"t"}`)).want(t, "UTF-16", 400, "bad_json", "UTF-16")
}

func TestSchemasAndMessagesAsPeopleSaveThem(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.call("POST", "/broker/topics/t/produce", "\uFEFF{\"a\":7}\r\n")
	schema := func(kind, text string) string {
		quoted, _ := json.Marshal(text)
		return fmt.Sprintf(`"type":%q,"schema_text":%s`, kind, quoted)
	}
	decodes := []string{`"type":"json"`}
	for kind, text := range map[string]string{
		"avro":  `{"type":"record","name":"R",` + "\n" + `"fields":[{"name":"a","type":"int"}]}`,
		"proto": "syntax = \"proto3\"; // a comment\nmessage R { int32 a = 1; }\n",
	} {
		decodes = append(decodes, schema(kind, "\uFEFF"+text), schema(kind, strings.ReplaceAll(text, "\n", "\r")))
		f.refused("POST", "/broker/schemas", "{"+schema(kind, "\xff\xfe"+asUTF16(text))+"}").
			want(t, kind, 400, "bad_schema", "UTF-16")
	}
	f.call("POST", "/broker/topics/wide/produce", asUTF16(`{"a":7}`))
	_, m := f.call("POST", "/broker/query", `{"source":{"topic":"wide"}}`)
	if !strings.Contains(fmt.Sprint(m), "UTF-16") {
		t.Error(m)
	}
	for _, decode := range decodes {
		status, m := f.call("POST", "/broker/query", `{"source":{"topic":"t","decode":{"encoding":"json",`+decode+`}}}`)
		if status != 200 || !strings.Contains(fmt.Sprint(m["rows"]), "a:7") {
			t.Errorf("%s: %d %v", decode, status, m)
		}
	}
}
