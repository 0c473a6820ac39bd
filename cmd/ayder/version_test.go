package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestDocumentsNameTheVersions(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		testkit.Must(t, err)
		return string(text)
	}
	changelog := read("CHANGELOG.md")
	number, unreleased := strings.CutSuffix(version, "-dev")
	first := regexp.MustCompile(`\n## (\S+) \((unreleased|\d{4}-\d\d-\d\d)\)\n`).FindStringSubmatch(changelog)
	if first == nil || first[1] != number || unreleased != (first[2] == "unreleased") {
		t.Errorf("the version is %s, but the changelog's first section is %q", version, first)
	}
	if !strings.Contains(read("docs/openapi.yaml"), "\n  version: "+number+"\n") {
		t.Errorf("the version of docs/openapi.yaml is not %s", number)
	}
	for _, r := range proc.Releases {
		section := fmt.Sprintf("\n## %s .*\n\nCommit `%.7s[0-9a-f]*`", regexp.QuoteMeta(r.Version), r.Commit)
		if !regexp.MustCompile(section).MatchString(changelog) {
			t.Errorf("the changelog has no section %s that begins with commit %.7s", r.Version, r.Commit)
		}
	}
}
