package api

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ayder/test/testkit"
)

func TestOpenAPISuitsGenerators(t *testing.T) {
	taken := map[string]bool{"": true}
	for path, methods := range readDocument(t).Paths {
		for method, o := range methods {
			if taken[o.ID] {
				t.Errorf("%s %s needs an operationId of its own", method, path)
			}
			taken[o.ID] = true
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
		isType := n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == "type"
		if isType && (child.Value == "integer" || has(child.Content, "integer")) && !has(n.Content, "int64") {
			t.Errorf("line %d: without format: int64, a generated integer has 32 bits", child.Line)
		}
		checkForGenerators(t, child)
	}
}

// Each script downloads a generator, generates a client, and produces and consumes with it.
func TestGeneratedClients(t *testing.T) {
	testkit.LongOnly(t)
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for language, tool := range map[string]string{"go": "mvn", "python": "python3"} {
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
