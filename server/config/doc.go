// Package config turns flags and environment into one [Config], using one table.
//
// The table (table.go) has one row per setting: flag, environment variable, group, type, default, unit and help.
// Everything else follows from it: the command line, the environment, --help, the error messages. To add a setting, add
// a field to Config and a row to the table; a test fails if either is missing. Then renew the manual's page with
// go test ./server/config -run Reference -rewrite.
//
// # Where a value comes from
//
// A flag overrides the environment, which overrides the default; an empty variable counts as unset. Variables start
// with AYDER_. The older prefix RF_ is also read for every setting, and it is an error if the two disagree. Secrets
// have no flag, because every user of the host can read command lines.
//
// # How values are written
//
// White space and one pair of quotes around a value are dropped, from flags and variables alike.
// Sizes are bytes and times are milliseconds, unless they have a unit that package units reads.
//
// # Small machines
//
// The table's defaults are for a large machine. [Config.Fit] reduces those that were not given to what the memory and
// the volume allow.
//
// # Clusters
//
// AYDER_HA_ENABLED makes a node part of a cluster. Resolve checks that group's settings together and puts the result in
// Config.HA (ha.go, nodes.go); it is nil for a single node. Warnings report settings that work but are probably
// unintended.
//
// # Errors
//
// All errors are reported at once, each with the flag or variable that carried the value, and what is allowed. An
// unknown flag comes with the nearest known one. [Unused] names the variables that are ignored, and likely_mistakes.go
// has the warnings about values that are valid but were probably meant otherwise.
//
// Only cmd/ayder and server use this package: others get what they need in their own Options and read
// neither flags nor environment.
package config
