// Package tidy holds the rules of this tree that a machine can check, and a test that checks them.
//
//	go test ./tools/tidy
//
// It reads every file, whatever its build tags, and reports all violations at once, each as path:line. The rules:
//
//   - imports: which package may import which (imports.go). A new dependency is an architectural decision, and is
//     recorded in the table, in the same commit. Test files may import any package of ours.
//   - statements: one to a line. The head of an if or a switch may only assign what its condition reads, no
//     statement assigns more than two values, and && has parentheses inside ||.
//   - width: at most 120 columns in a line.
//   - comments: every package has one, and so has every exported identifier of a public package.
//   - rights: only broker/rights.go asks a token's scope for its roles and its prefix.
//   - paths: an absolute path begins with a standard folder, such as /var or /proc, or is part of a route.
//   - texts: no notes to do something later, and no catch-all package names.
//
// Formatting, and checks that need type information, are left to make lint. The checks are themselves tested on small
// trees, because a check that finds nothing looks the same as a clean tree.
package tidy
