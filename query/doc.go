// Package query evaluates filters, expressions, aggregates, windows, joins and lookups over stored messages.
//
// It is pure: messages in, rows out, with no disk, clock or goroutine, so the same messages give the same rows, byte
// for byte. The caller reads the log, runs the evaluation where it blocks nobody, and decides when it must stop.
//
//	bytes of a message --Decoder--> values of the requested fields --> filter --> rows, groups, pairs
//
// ParseQuery parses the JSON form and Compile binds it to a format. It then runs either once over the existing messages
// (Run, within Limits) or continuously (Operator, whose state can be saved). Joins have the same three steps, starting
// with ParseJoin. A request that is invalid, or cannot be answered, gives a RequestError.
//
// Package sql makes a Select of a statement. Its Compile gives a Program, which has Run and Operator too, and uses the
// same groups, windows and join. Expressions (Expr) are evaluated before and after those. The caller fills a
// LookupTable for each of its lookups.
//
// Compiling gives each field a slot, so a scan neither allocates nor looks up names. Limits are checked before each
// message, so a query that stops always knows where to resume. An Operator's rows do not depend on where it was
// saved and loaded.
//
// Format and Decoder abstract the message format. JSON is in this package because most topics use it; package schema
// has the formats that need a schema.
package query
