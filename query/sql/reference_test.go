package sql

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The first column of the reference's tables has every function, and no other.
func TestReferenceListsTheFunctions(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/sql.md")
	if err != nil {
		t.Fatal(err)
	}
	_, tables, _ := strings.Cut(string(page), "\n## Functions\n")
	tables, _, _ = strings.Cut(tables, "\n## Joins\n")
	listed := []string{"cast", "try_cast"} // among the operators
	function := regexp.MustCompile("`(\\w+)[(`]")
	for _, cell := range regexp.MustCompile(`(?m)^\| [^|]+`).FindAllString(tables, -1) {
		for _, m := range function.FindAllStringSubmatch(cell, -1) {
			listed = append(listed, strings.ToLower(m[1]))
		}
	}
	for _, name := range allNames() {
		if !slices.Contains(listed, name) {
			t.Errorf("the reference lacks %s", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(allNames(), name) {
			t.Errorf("the reference has %s, which is no function", name)
		}
	}
}
