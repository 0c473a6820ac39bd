// Package differential holds tests that run the same queries through package query and SQLite, over random messages.
// SQL statements also run in DuckDB, where that is installed.
//
// It is a separate module, so that go test ./... does not wait for SQLite to compile. Run it with make sqlite.
package differential
