package tidy

import (
	"go/ast"
	"go/token"
	"maps"
	"path"
	"slices"
)

// checkPackageComments finds packages in which no file has a package comment.
func checkPackageComments(t *tree) []fault {
	documented := make(map[string]bool)
	t.parsed(func(s *source) {
		if !s.isTest() {
			documented[s.dir()] = documented[s.dir()] || s.file.Doc.Text() != ""
		}
	})
	var faults []fault
	for _, dir := range slices.Sorted(maps.Keys(documented)) {
		if !documented[dir] {
			faults = append(faults, fault{path.Join(dir, "doc.go"), 1, "the package has no comment"})
		}
	}
	return faults
}

// checkExported finds exported identifiers of public packages without a comment. Internal packages may leave
// a name bare where it says it all.
func checkExported(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		if s.isTest() || !s.isPublic() {
			return
		}
		for _, decl := range s.file.Decls {
			for _, name := range undocumented(s, decl) {
				faults = append(faults, fault{
					s.path, s.line(name.Pos()), name.Name + " is exported and has no comment",
				})
			}
		}
	})
	return faults
}

// undocumented returns the exported names of a declaration that no comment covers.
func undocumented(s *source, decl ast.Decl) []*ast.Ident {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		receiver := receiverName(d)
		if d.Doc == nil && d.Name.IsExported() && (receiver == "" || ast.IsExported(receiver)) {
			return []*ast.Ident{d.Name}
		}
	case *ast.GenDecl:
		if d.Tok == token.TYPE {
			return undocumentedTypes(d)
		}
		return undocumentedValues(s, d)
	}
	return nil
}

// undocumentedTypes looks into a type declaration; a comment on a group does not cover the types in it.
func undocumentedTypes(d *ast.GenDecl) []*ast.Ident {
	var names []*ast.Ident
	for _, spec := range d.Specs {
		t, ok := spec.(*ast.TypeSpec)
		if !ok || !t.Name.IsExported() {
			continue
		}
		if t.Doc == nil && t.Comment == nil && (d.Doc == nil || d.Lparen.IsValid()) {
			names = append(names, t.Name)
		}
	}
	return names
}

// undocumentedValues looks into a const or var declaration. A comment covers its whole group, or the run
// of lines right below it.
func undocumentedValues(s *source, d *ast.GenDecl) []*ast.Ident {
	if d.Doc != nil {
		return nil
	}
	var names []*ast.Ident
	coveredLine := 0 // the last line of the run below a comment
	for _, spec := range d.Specs {
		v, ok := spec.(*ast.ValueSpec)
		if !ok {
			continue
		}
		if v.Doc != nil || s.line(v.Pos()) == coveredLine+1 {
			coveredLine = s.line(v.End())
		} else if v.Comment == nil {
			names = append(names, exported(v.Names)...)
		}
	}
	return names
}

func exported(names []*ast.Ident) []*ast.Ident {
	return slices.DeleteFunc(slices.Clone(names), func(n *ast.Ident) bool { return !n.IsExported() })
}

// receiverName is the name of a method's type, without pointer and type parameters; "" for a
// function.
func receiverName(fn *ast.FuncDecl) string {
	if fn.Recv == nil || len(fn.Recv.List) == 0 {
		return ""
	}
	expr := fn.Recv.List[0].Type
	for {
		switch e := expr.(type) {
		case *ast.StarExpr:
			expr = e.X
		case *ast.IndexExpr:
			expr = e.X
		case *ast.IndexListExpr:
			expr = e.X
		case *ast.ParenExpr:
			expr = e.X
		case *ast.Ident:
			return e.Name
		default:
			return ""
		}
	}
}
