package compat

import (
	"os"
	"strings"
	"testing"

	// If this does not compile, a name that the release exports has gone or has changed its type.
	_ "ayder/test/compat/testdata/0.8.0/exports"
	"ayder/test/testkit"
)

// The compiler does the checking, of what this file imports. That costs less than a go build which a test starts.
func TestExportsOfTheNewestReleaseCompile(t *testing.T) {
	source, err := os.ReadFile("exports_test.go")
	testkit.Must(t, err)
	if !strings.Contains(string(source), `_ "ayder/test/compat/testdata/`+newest.Version+`/exports"`) {
		t.Errorf("this file does not import the exports of %s", newest.Version)
	}
}
