package tidy

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
)

// checkStatements finds statements that hide in the head of an if or a switch, where a reader who skims the branches
// misses them. The head may only assign a value that the condition then looks at.
func checkStatements(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		for node := range ast.Preorder(s.file) {
			if init, conditions := head(node); init != nil && !feeds(init, conditions) {
				faults = append(faults, fault{s.path, s.line(init.Pos()), "this statement wants a line of its own"})
			}
		}
	})
	return faults
}

// head returns the statement that opens an if or a switch, if there is one, and what then chooses the branch.
func head(node ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch n := node.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			return n.Init, []ast.Node{n.Tag}
		}
		for _, clause := range n.Body.List {
			for _, condition := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, condition)
			}
		}
		return n.Init, conditions
	}
	return nil, nil
}

// feeds reports whether init is a plain assignment to something that the conditions read.
func feeds(init ast.Stmt, conditions []ast.Node) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok || (assignment.Tok != token.DEFINE && assignment.Tok != token.ASSIGN) {
		return false
	}
	read := make(map[string]bool)
	for _, condition := range conditions {
		noteOperands(condition, read)
	}
	// Several values on the right are several assignments, and each must be needed. The results of one call are one.
	needed := 0
	for _, target := range assignment.Lhs {
		if read[types.ExprString(target)] {
			needed++
		}
	}
	return needed >= len(assignment.Rhs)
}

// noteOperands adds the text of every expression in node to read. The y of x.y is no expression of its own.
func noteOperands(node ast.Node, read map[string]bool) {
	ast.Inspect(node, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok {
			read[types.ExprString(e)] = true
		}
		if selector, ok := n.(*ast.SelectorExpr); ok {
			noteOperands(selector.X, read)
			return false
		}
		return true
	})
}

// valuesMax is how many values one statement may assign. With more, a reader has to count commas to pair them with
// their names. The results of one call count as one.
const valuesMax = 2

// checkAssignments finds assignments and declarations of more values than that.
func checkAssignments(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		for node := range ast.Preorder(s.file) {
			if n := len(assignedValues(node)); n > valuesMax {
				text := fmt.Sprintf("%d values are assigned at once: give each a line", n)
				faults = append(faults, fault{s.path, s.line(node.Pos()), text})
			}
		}
	})
	return faults
}

func assignedValues(node ast.Node) []ast.Expr {
	switch n := node.(type) {
	case *ast.AssignStmt:
		return n.Rhs
	case *ast.ValueSpec:
		return n.Values
	}
	return nil
}

// checkParentheses finds && inside || without parentheses.
func checkParentheses(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		for node := range ast.Preorder(s.file) {
			or := binary(node, token.LOR)
			if or != nil && (binary(or.X, token.LAND) != nil || binary(or.Y, token.LAND) != nil) {
				faults = append(faults, fault{s.path, s.line(or.OpPos), "&& inside || wants parentheses"})
			}
		}
	})
	return faults
}

// binary returns node if it applies the operator op, and nil otherwise.
func binary(node ast.Node, op token.Token) *ast.BinaryExpr {
	if e, ok := node.(*ast.BinaryExpr); ok && e.Op == op {
		return e
	}
	return nil
}
