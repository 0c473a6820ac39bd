// Package repair works on the files of a log that is not running, and on copies of them.
//
//   - [Check] and [Dump] read everything and change nothing.
//   - [DiagnoseLoss] and [Quarantine] cut a damaged log back to its intact part, for a node that can get the rest from
//     its peers.
//   - A [Salvage] collects every frame that can be read, from the directory and from backups, and rebuilds the log from
//     them.
//   - A [Copier] restores a new log from the pieces of a backup. [FindFrame] and [Reseal] serve those who make one.
//
// Its tests are aof/repair_*_test.go: they damage logs that the test harness of aof writes.
package repair
