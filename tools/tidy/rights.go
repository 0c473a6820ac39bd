package tidy

import (
	"go/ast"
	"slices"
)

// rightsFile is the one file that decides what a token may do.
const rightsFile = "broker/rights.go"

// scopeQuestions are the methods of auth.Scope that give its grants, and those of auth.Grants that judge by them.
var scopeQuestions = []string{
	"AllGrants", "AnyToken", "AnySubject", "AllowsName", "AllowsPrefix", "AllowsSome", "GroupGrant",
}

// checkRights finds code that asks a token's scope itself. It goes by the methods' names, which no other type has.
func checkRights(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		if s.isTest() || s.path == rightsFile || s.dir() == "internal/auth" {
			return
		}
		for node := range ast.Preorder(s.file) {
			if e, ok := node.(*ast.SelectorExpr); ok && slices.Contains(scopeQuestions, e.Sel.Name) {
				faults = append(faults, fault{s.path, s.line(e.Pos()), e.Sel.Name + " is only for " + rightsFile})
			}
		}
	})
	return faults
}
