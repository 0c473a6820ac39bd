package api

import (
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ayder/api/wire"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// document is as much of docs/openapi.yaml as must agree with the code.
type document struct {
	Tags       []tag                           `yaml:"tags"`
	Paths      map[string]map[string]operation `yaml:"paths"`
	Components struct {
		Parameters map[string]parameter `yaml:"parameters"`
		Schemas    map[string]struct {
			Properties map[string]struct {
				Enum []string `yaml:"enum"`
			} `yaml:"properties"`
		} `yaml:"schemas"`
	} `yaml:"components"`
}

type tag struct {
	Name string `yaml:"name"`
}

type operation struct {
	Tags        []string    `yaml:"tags"`
	ID          string      `yaml:"operationId"`
	Role        string      `yaml:"x-role"`
	Security    []any       `yaml:"security"`
	Parameters  []parameter `yaml:"parameters"`
	RequestBody any         `yaml:"requestBody"`
}

type parameter struct {
	Ref    string `yaml:"$ref"`
	Name   string `yaml:"name"`
	In     string `yaml:"in"`
	Schema struct {
		Default any `yaml:"default"`
	} `yaml:"schema"`
}

func readDocument(t *testing.T) (d document) {
	t.Helper()
	decodeDocument(t, &d)
	return d
}

func decodeDocument(t *testing.T, into any) {
	t.Helper()
	text, err := os.ReadFile("../docs/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(text, into); err != nil {
		t.Fatal(err)
	}
}

func (d *document) parameters(o *operation, in string) (all []parameter) {
	for _, p := range o.Parameters {
		if ref, ok := strings.CutPrefix(p.Ref, "#/components/parameters/"); ok {
			p = d.Components.Parameters[ref]
		}
		if p.In == in {
			all = append(all, p)
		}
	}
	return all
}

func (d *document) names(o *operation, in string) (names []string) {
	for _, p := range d.parameters(o, in) {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return names
}

func TestDocumentAndRouteTableAgree(t *testing.T) {
	d := readDocument(t)
	operations := 0
	for _, path := range d.Paths {
		operations += len(path)
	}
	if operations != len(routes) {
		t.Errorf("%d operations are documented, %d exist", operations, len(routes))
	}
	for _, r := range routes {
		o, ok := d.Paths[strings.Replace(r.path, "...}", "}", 1)][strings.ToLower(r.method.String())]
		if !ok {
			t.Errorf("%s %s is not documented", r.method, r.path)
			continue
		}
		role := map[auth.Role]string{
			0: "", auth.Read: "read", auth.Write: "write", auth.Admin: "admin",
			auth.Read | auth.Write | auth.Admin: "read+write+admin", auth.Write | auth.Admin: "write+admin",
			auth.Read | auth.Admin: "read+admin", auth.Read | auth.Write: "read+write",
		}[r.role]
		if r.is(anyToken) {
			role = "any"
		}
		if o.Role != role {
			t.Errorf("%s %s needs role %q, documented is %q", r.method, r.path, role, o.Role)
		}
		want := paramNames(r.params)
		if r.is(durableStreams) && r.method == httpparse.GET {
			want = []string{"cursor", "live", "offset"}
		}
		if got := d.names(&o, "query"); !slices.Equal(got, want) && !r.is(registry) {
			t.Errorf("%s %s takes %v, documented are %v", r.method, r.path, want, got)
		}
		if (o.RequestBody != nil) != (r.method == httpparse.POST || r.method == httpparse.PUT) {
			t.Errorf("%s %s: whether it takes a body differs", r.method, r.path)
		}
	}
}

func paramNames(set paramSet) (names []string) {
	for p := range paramCount {
		if set.has(p) {
			names = append(names, strings.Fields(paramTable[p].names)[0])
		}
	}
	slices.Sort(names)
	return names
}

func TestDocumentListsEveryErrorCode(t *testing.T) {
	d := readDocument(t)
	documented := d.Components.Schemas["Error"].Properties["error"].Enum
	var codes []string
	for _, e := range wire.Errors() {
		codes = append(codes, e.Code)
		if _, ok := statusTexts[e.Status]; !ok {
			t.Errorf("%s: status %d has no reason phrase", e.Code, e.Status)
		}
	}
	slices.Sort(documented)
	slices.Sort(codes)
	if !slices.Equal(documented, codes) {
		t.Errorf("codes %v\ndocumented %v", codes, documented)
	}
}
