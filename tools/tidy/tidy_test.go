package tidy

import (
	"os"
	"testing"
)

// TestTree checks the whole checkout.
func TestTree(t *testing.T) {
	if testing.Short() {
		t.Skip("parses the whole tree")
	}
	root, unparsed, err := loadTree(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	if len(root.sources) < 10 {
		t.Fatalf("found only %d files: is this the root of the tree?", len(root.sources))
	}
	checks := []struct {
		name   string
		faults []fault
	}{
		{"syntax", unparsed},
		{"imports", checkImports(root)},
		{"statements", checkStatements(root)},
		{"assignments", checkAssignments(root)},
		{"parentheses", checkParentheses(root)},
		{"width", checkWidth(root)},
		{"package comments", checkPackageComments(root)},
		{"exported", checkExported(root)},
		{"rights", checkRights(root)},
		{"notes", checkNotes(root)},
		{"paths", checkPaths(root)},
		{"package names", checkPackageNames(root)},
	}
	for _, check := range checks {
		t.Run(check.name, func(t *testing.T) {
			for _, f := range check.faults {
				t.Error(f)
			}
		})
	}
}
