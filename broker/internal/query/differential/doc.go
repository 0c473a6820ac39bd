// Package differential holds tests that run the same queries through package query and SQLite, over random messages.
//
// It is a separate package because SQLite takes minutes to compile; package query's own tests do not wait for that.
package differential
