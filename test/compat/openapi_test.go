package compat

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// fileRoutes respond to a file that does not exist as if there were no such route.
var fileRoutes = []string{"/docs/{}", "/console/{}", "/admin/backup/{}"}

// addAPI adds what a server documents of its HTTP API, as far as it serves it. The names in a path's braces are left
// out, because a client never sends them.
func (n names) addAPI(t *testing.T, c *testkit.Client) {
	do := func(method, target string) *testkit.Response {
		r, err := c.Do(method, strings.ReplaceAll(target, "{}", "1"), nil)
		testkit.Must(t, err)
		return &r
	}
	errorsPage := string(do("GET", "/docs/errors").Body)
	n.add("error codes", matches(`id="([a-z]+(?:_[a-z0-9]+)*)"><`, errorsPage)...)
	n.add("error statuses", matches(`>(\d{3} [a-z0-9_]+)<`, errorsPage)...)
	doc := document{parse(do("GET", "/openapi.json").Body)}
	noRoute := []string{string(do("GET", "/no/such/route").Body), string(do("GET", "/registry/no/such/route").Body)}
	for path, item := range object(member(doc.root, "paths")) {
		path = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, "{}")
		for method, op := range object(item) {
			if member(op, "responses") == nil {
				continue
			}
			method = strings.ToUpper(method)
			r := do(method, path+"?no_such_parameter=1") // which keeps most calls from doing anything
			if r.Status == 405 || (slices.Contains(noRoute, string(r.Body)) && !slices.Contains(fileRoutes, path)) {
				continue
			}
			route := method + " " + path
			n.add("routes", route)
			n.add("roles", fmt.Sprint(route, " ", cmp.Or(member(op, "x-role"), any("None"))))
			for _, p := range slices.Concat(list(member(item, "parameters")), list(member(op, "parameters"))) {
				p = doc.resolve(p)
				in, name := member(p, "in").(string), member(p, "name").(string)
				refused := in == "query" && do(method, path+"?"+name+"=%00").ErrorCode() == "unknown_parameter"
				if refused || in == "path" {
					continue
				}
				if in == "header" {
					name = strings.ToLower(name)
				}
				name = route + " " + in + " " + name
				n.add("parameters", append(doc.fields(member(p, "schema"), name), name)...)
			}
			n.add("request fields", doc.fields(doc.bodySchema(member(op, "requestBody")), route+" ")...)
			for status, response := range object(member(op, "responses")) {
				if status[0] == '2' {
					n.add("response fields", doc.fields(doc.bodySchema(response), route+" ")...)
				}
			}
		}
	}
}

// document is an OpenAPI document.
type document struct{ root any }

// resolve follows references. Members beside one override its target's.
func (d document) resolve(value any) any {
	ref, ok := member(value, "$ref").(string)
	if !ok {
		return value
	}
	merged := maps.Clone(object(d.resolve(member(d.root, strings.Split(ref, "/")[1:]...))))
	maps.Copy(merged, object(value))
	delete(merged, "$ref")
	return merged
}

func (d document) bodySchema(message any) any {
	content := member(d.resolve(message), "content")
	return map[string]any{"anyOf": []any{
		member(content, "application/json", "schema"),
		member(content, "application/vnd.schemaregistry.v1+json", "schema"),
	}}
}

// fields lists a schema's members as at.member, and the strings that it enumerates as at=string. A parameter that takes
// numbers too has its words as examples. It does not enter the references that it is within.
func (d document) fields(schema any, at string, within ...string) (all []string) {
	ref, _ := member(schema, "$ref").(string)
	if schema == nil || (ref != "" && slices.Contains(within, ref)) {
		return nil
	}
	s, within := object(d.resolve(schema)), append(slices.Clip(within), ref)
	for _, part := range slices.Concat(list(s["allOf"]), list(s["oneOf"]), list(s["anyOf"]), []any{s["items"]}) {
		all = append(all, d.fields(part, at, within...)...)
	}
	for _, value := range slices.Concat(list(s["enum"]), list(s["examples"])) {
		if text, ok := value.(string); ok {
			all = append(all, at+"="+text)
		}
	}
	for name, property := range object(s["properties"]) {
		all = append(append(all, at+"."+name), d.fields(property, at+"."+name, within...)...)
	}
	return all
}
