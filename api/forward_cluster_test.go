package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/broker/problem"
)

// bodySchema is as much of a JSON schema as leads to its fields.
type bodySchema struct {
	Ref        string                 `yaml:"$ref"`
	AllOf      []*bodySchema          `yaml:"allOf"`
	OneOf      []*bodySchema          `yaml:"oneOf"`
	AnyOf      []*bodySchema          `yaml:"anyOf"`
	Properties map[string]*bodySchema `yaml:"properties"`
	Items      *bodySchema            `yaml:"items"`

	visiting bool // a filter may contain itself
}

// topicBodies returns a value of s for each field in it that names a topic, with "probe" there and nothing else.
func (s *bodySchema) topicBodies(field string, schemas map[string]*bodySchema) (bodies []string) {
	if s == nil || s.visiting {
		return nil
	}
	s.visiting = true
	defer func() { s.visiting = false }()
	isTopic := strings.Contains(field, "topic") || slices.Contains([]string{"push", "pull", "into"}, field)
	if isTopic && s.Items == nil && field != "topic_field" { // which names a field of the rows
		return []string{`"probe"`}
	}
	parts := slices.Concat(s.AllOf, s.OneOf, s.AnyOf)
	for _, part := range append(parts, schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")]) {
		bodies = append(bodies, part.topicBodies(field, schemas)...)
	}
	for _, item := range s.Items.topicBodies(field, schemas) {
		bodies = append(bodies, "["+item+"]")
	}
	for name, property := range s.Properties {
		for _, value := range property.topicBodies(name, schemas) {
			bodies = append(bodies, fmt.Sprintf("{%q:%s}", name, value))
		}
	}
	return bodies
}

// namesIn must be lenient where the handlers are strict, so it has its own list of fields. This ties both to the
// document: namesIn finds each field that names a topic there, and the handler knows it.
func TestNamesInKnowsEveryFieldThatNamesATopic(t *testing.T) {
	var d struct {
		Paths map[string]map[string]struct {
			RequestBody struct {
				Content map[string]struct{ Schema *bodySchema }
			} `yaml:"requestBody"`
		}
		Components struct{ Schemas map[string]*bodySchema }
	}
	decodeDocument(t, &d)
	f := newFixture(t, "auto")
	for _, r := range routes {
		if slices.Contains(r.vars, "topic") || r.path == "/broker/atomic" || r.is(hasStatement) {
			continue // it is routed by its path, or by its own decoder
		}
		method := r.method.String()
		schema := d.Paths[r.path][strings.ToLower(method)].RequestBody.Content["application/json"].Schema
		bodies := schema.topicBodies("", d.Components.Schemas)
		if method == "POST" && r.path == "/broker/topics" {
			bodies = append(bodies, `{"name":"probe"}`)
		}
		hasPattern := schema != nil && schema.Properties["pattern"] != nil
		if r.is(namesInBody) != (len(bodies) > 0 || hasPattern) {
			t.Errorf("%s %s: namesInBody is %v, but its topics are %v", method, r.path, r.is(namesInBody), bodies)
		}
		for _, body := range bodies {
			if got := namesIn(r.path, []byte(body)).topics; !slices.Equal(got, []string{"probe"}) {
				t.Errorf("%s %s: found %q in %s", method, r.path, got, body)
			}
			_, m := f.call(method, strings.NewReplacer("{", "", "}", "").Replace(r.path), body)
			if m["error"] == problem.UnknownField.Code {
				t.Errorf("%s %s %s: %v", method, r.path, body, m)
			}
		}
	}
}
