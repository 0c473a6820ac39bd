package api

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ayder/test/testkit"
)

func TestOpenAPISuitsGenerators(t *testing.T) {
	taken := map[string]bool{"": true}
	d := readDocument(t)
	for path, methods := range d.Paths {
		for method, o := range methods {
			if taken[o.ID] {
				t.Errorf("%s %s needs an operationId of its own", method, path)
			}
			taken[o.ID] = true
			if len(o.Tags) != 1 || !slices.Contains(d.Tags, tag{o.Tags[0]}) {
				t.Errorf("%s needs one of the document's tags, which become classes", o.ID)
			}
			body, _ := o.RequestBody.(map[string]any)
			content, _ := body["content"].(map[string]any)
			for kind, media := range content {
				if media.(map[string]any)["schema"] == nil {
					t.Errorf("%s: without a schema for %s, the generated call has no body", o.ID, kind)
				}
			}
		}
	}
	var root yaml.Node
	decodeDocument(t, &root)
	checkForGenerators(t, &root)
}

func checkForGenerators(t *testing.T, n *yaml.Node) {
	if n.Style == 0 && slices.Contains([]string{"on", "off", "yes", "no", "y", "n"}, strings.ToLower(n.Value)) {
		t.Errorf("line %d: quote %s, which is a boolean in YAML 1.1", n.Line, n.Value)
	}
	has := func(nodes []*yaml.Node, value string) bool {
		return slices.ContainsFunc(nodes, func(n *yaml.Node) bool { return n.Value == value })
	}
	for i, child := range n.Content {
		name := ""
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			name = n.Content[i-1].Value
		}
		switch {
		case name == "type" && (child.Value == "integer" || has(child.Content, "integer")) && !has(n.Content, "int64"):
			t.Errorf("line %d: without format: int64, a generated integer has 32 bits", child.Line)
		case name == "const" && child.Tag == "!!bool":
			t.Errorf("line %d: write x-const, because a boolean const becomes Java that does not compile", child.Line)
		case name == "schema" && has(n.Content, "in") && (has(child.Content, "oneOf") || has(child.Content, "anyOf")):
			t.Errorf("line %d: Java sends a parameter that is a union as the dump of a class", child.Line)
		}
		checkForGenerators(t, child)
	}
}

// Generated clients send every default that the document gives.
func TestDocumentedDefaultsChangeNothing(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	d := readDocument(t)
	for path, methods := range d.Paths {
		path = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(strings.Replace(path, "{partition}", "0", 1), "t")
		for method, o := range methods {
			defaults := url.Values{}
			for _, p := range d.parameters(&o, "query") {
				if p.Schema.Default != nil {
					defaults.Set(p.Name, fmt.Sprint(p.Schema.Default))
				}
			}
			if len(defaults) == 0 || strings.HasPrefix(path, "/debug/") { // A profile takes its time.
				continue
			}
			method = strings.ToUpper(method)
			_, without, _ := f.raw(method, path, "")
			status, with, _ := f.raw(method, path+"?"+defaults.Encode(), "")
			if status == 400 && string(with) != string(without) {
				t.Errorf("%s with %s: %s", o.ID, defaults.Encode(), with)
			}
		}
	}
}

// Each script downloads a generator, generates a client, and produces and consumes with it. Java's also commits.
func TestGeneratedClients(t *testing.T) {
	testkit.LongOnly(t)
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for language, tool := range map[string]string{"go": "mvn", "java": "mvn", "python": "python3"} {
		t.Run(language, func(t *testing.T) {
			if _, err := exec.LookPath(tool); err != nil {
				t.Skip(err)
			}
			f := newFixture(t, "auto")
			conn, _ := f.dial()
			cmd := exec.CommandContext(t.Context(), "sh", filepath.Join(here, "testdata", "generate_"+language+".sh"),
				filepath.Join(here, "../docs/openapi.yaml"), "http://"+conn.RemoteAddr().String(), "dev")
			cmd.Dir = t.TempDir()
			const want = "/wA= 1700000000000 7\n"
			if out, err := cmd.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), want) {
				t.Errorf("error %v; the output should end with %q:\n%s", err, want, out)
			}
		})
	}
}
