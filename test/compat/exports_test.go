package compat

import (
	"os"
	"strings"
	"testing"

	// If one of these does not compile, a name that a release exports has gone or has changed its type.
	_ "ayder/test/compat/testdata/0.1.0/exports"
	_ "ayder/test/compat/testdata/0.2.0/exports"
	_ "ayder/test/compat/testdata/0.3.0/exports"
	_ "ayder/test/compat/testdata/0.4.0/exports"
	_ "ayder/test/compat/testdata/0.5.0/exports"
	_ "ayder/test/compat/testdata/0.6.0/exports"
	_ "ayder/test/compat/testdata/0.7.0/exports"
	_ "ayder/test/compat/testdata/0.8.0/exports"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The compiler does the checking, of what this file imports. That costs less than a go build which a test starts.
func TestExportsOfEveryReleaseCompile(t *testing.T) {
	source, err := os.ReadFile("exports_test.go")
	testkit.Must(t, err)
	for _, r := range proc.Releases {
		if !strings.Contains(string(source), `_ "ayder/test/compat/testdata/`+r.Version+`/exports"`) {
			t.Errorf("this file does not import the exports of %s", r.Version)
		}
	}
}
