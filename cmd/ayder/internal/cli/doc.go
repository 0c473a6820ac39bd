// Package cli is the command line client: ayder topic, produce, consume, group, kv, health and cluster.
//
// It speaks plain HTTP to any server of a cluster, as curl would, and adds what is tedious by hand: it follows
// redirects to the leader with the token and the body, tries again where that is safe, batches lines, reads all
// partitions, and turns answers into exit codes. The commands are one table (commands), from which help is printed.
//
// The package reads neither the environment nor the process's arguments; both are given to Run by the program.
//
// # Trying again
//
// What has certainly not happened is tried again: a connection that was refused, an answer that says so (429, 503).
// What may have happened is tried again only where a second time changes nothing: reads, writes with an
// idempotency key (produce makes one for every batch), commits, and the settings of topics. Any other write then
// fails, and says that it may have taken effect. A command that only reads does not wait for servers that were down
// when it began, unless --retry is given.
//
// # Exit codes
//
//	0 done | 1 failed | 2 wrong usage | 3 the log is damaged (backup)
//	4 there is no such thing (404, 410) | 5 conflict (409, 412) | 6 not allowed (401, 403)
//
// 3 is left to ayder check.
package cli
