// Package integration tests whole nodes and clusters inside the test's process, through package servertest. What needs
// a process of its own belongs in test/e2e, and what one package can show beside that package.
package integration
