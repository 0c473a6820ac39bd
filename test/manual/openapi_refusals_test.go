package manual

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"ayder/test/testkit"
)

// ignoresParameters matches web pages, and the calls of a protocol that wants unknown parameters ignored.
var ignoresParameters = regexp.MustCompile(`^/($|console|docs|openapi|v1/stream/)`)

// refusals makes every operation's bad calls: a parameter that there is not, values that a parameter cannot have, no
// token, one without the role, members of the body that there are not.
func (d *documentTest) refusals() {
	d.each(func(name, method string, op map[string]any) {
		path := samplePath(name[len(method)+1:])
		if open, _ := op["security"].([]any); open == nil {
			d.refused(401, method, path, "", "Authorization: Bearer nobody")
			d.wrongRole(op, method, path)
		}
		if strings.HasPrefix(path, "/registry/") { // Confluent's clients send parameters that make no difference here
			return
		}
		if !ignoresParameters.MatchString(path) {
			d.refused(400, method, path+"?no_such_parameter=1", "", "", "unknown_parameter")
		}
		for p, about := range d.parametersOf(op) {
			if bad := badValue(about); strings.HasPrefix(p, "query ") && bad != "" {
				d.refused(400, method, path+"?"+strings.TrimPrefix(p, "query ")+"="+bad, "", "", "bad_parameter")
			}
		}
		body, _ := op["requestBody"].(map[string]any)
		if body != nil && body["content"].(map[string]any)["application/json"] != nil {
			d.refused(400, method, path, `{"no_such_member":1}`, "", "unknown_field", "not_clustered")
		}
	})
}

// wrongRole calls with a token that has another role than the one that is documented.
func (d *documentTest) wrongRole(op map[string]any, method, path string) {
	if op["x-role"] == "any" {
		return
	}
	token := map[any]string{
		"read": "writer", "write": "reader", "admin": "reader", "read+write+admin": "reader", "write+admin": "writer",
		"read+admin": "reader", "read+write": "writer",
	}[op["x-role"]]
	if token == "" {
		d.Errorf("%s %s: its role is not documented", method, path)
		return
	}
	d.refused(403, method, path, "", "Authorization: Bearer "+token)
}

// refused wants a call to be refused with one of the codes, if any is given.
func (d *documentTest) refused(status int, method, path, body, header string, codes ...string) {
	d.Helper()
	before := d.c.Header
	if strings.HasPrefix(header, "Authorization") {
		d.c.Header = strings.Replace(d.c.Header, testkit.DevToken, "", 1)
	}
	r := d.send(method, path, body, header)
	d.c.Header = before
	var e struct {
		Code string `json:"error"`
	}
	err := json.Unmarshal(r.Body, &e)
	if err != nil || (r.Status != status && !slices.Contains(codes, e.Code)) ||
		(len(codes) > 0 && !slices.Contains(codes, e.Code)) {
		d.Errorf("%s %s %s: %d %s, want %d %v", method, path, body, r.Status, e.Code, status, codes)
	}
}

// samplePath fills in a path's variables with what there is.
func samplePath(template string) string {
	return strings.NewReplacer("{topic}", "t", "{group}", "g", "{partition}", "0", "{ns}", "n", "{key...}", "k",
		"{schema}", "1", "{piece}", "x@1", "{stream}", "s", "{schedule}", "s", "{link}", "l").Replace(template)
}

// badValue is a value that a parameter cannot have, empty if it takes anything.
func badValue(parameter map[string]any) string {
	schema, _ := parameter["schema"].(map[string]any)
	if schema["enum"] != nil || schema["oneOf"] != nil {
		return "nonsense"
	}
	switch schema["type"] {
	case "integer", "boolean":
		return "nonsense"
	}
	return ""
}
