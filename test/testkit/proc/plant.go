package proc

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Plant returns a file for go's -overlay flag that puts a fault in the place of some text in a file of the module.
func Plant(tb testing.TB, name, text, fault string) (overlay string) {
	tb.Helper()
	root, err := ModuleRoot()
	testkit.Must(tb, err)
	dir, file := tb.TempDir(), filepath.Join(root, name)
	source, err := os.ReadFile(file)
	testkit.Must(tb, err)
	if !strings.Contains(string(source), text) {
		tb.Fatalf("%s does not have %q", name, text)
	}
	planted, overlay := filepath.Join(dir, "planted.go"), filepath.Join(dir, "overlay.json")
	testkit.Must(tb, os.WriteFile(planted, []byte(strings.ReplaceAll(string(source), text, fault)), 0o644))
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{file: planted}})
	testkit.Must(tb, err)
	testkit.Must(tb, os.WriteFile(overlay, replace, 0o644))
	return overlay
}
