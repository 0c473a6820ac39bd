// Package health makes the list of what is wrong with a server or a cluster. GET /admin/problems, the console, the
// metric ayder_problems, ayder cluster status and ayder doctor all show that list, and none judges by itself.
//
// A node lists what only it can know, such as its backup and its runners. A Survey asks every member for that list and
// for its status, and adds what follows from comparing them. A server surveys for its client. The command line runs the
// same Survey itself, so that it also works where the nodes do not ask each other. Where it cannot reach the members at
// their own addresses, it takes a server's survey instead (outside.go).
//
// To report something new, add a row to Kinds and to the table in docs/guide/problems.md, and call List.Add where the
// node collects its problems: server/problems.go, or api/plain/problems.go if it depends on the token. The row's
// Scope decides whether ayder cluster status --nodes-only counts it.
package health
