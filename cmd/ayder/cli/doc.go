// Package cli is the command line client: ayder topic, produce, consume, group, kv, health and cluster.
//
// It speaks plain HTTP to any server of a cluster, as curl would, and adds what is tedious by hand: it follows
// redirects to the leader with the token and the body, retries where that is safe, batches lines, reads all partitions,
// and turns responses into exit codes. The commands are one table (commands), from which help is printed.
//
// The package reads neither the environment nor the process's arguments; both are given to Run by the program.
//
// # Retries
//
// A request that certainly had no effect is retried: the connection was refused, or the response says so (429, 503). A
// request that may have taken effect is retried only if it is idempotent: reads, writes with an idempotency key
// (produce gets one from the library), commits, and topic settings. Any other write fails, and reports that it may have
// taken effect. A read-only command does not wait for servers that were down when it started, unless --retry is given.
//
// The next server is tried after 2 s without first contact, after 10 s plus 4 s per MiB sent without a response, after
// 15 s in consume --follow, after 25 s in kv watch, and after --timeout plus 10 s, at least 40 s, in query and join.
// These times grow with each silent round and after a slow response, and the last attempt gets --retry plus 30 s. If
// another listed server has become the leader, a request moves there at once, unless it is not safe to repeat.
//
// # Input
//
// Files of queries, schemas and certificates may be UTF-16, as Windows writes them.
//
// Without a key or partition, produce learns the number of partitions from the error for one that cannot exist, so it
// needs no read role. The server's metrics count that as a 404, at most once a minute for each run.
//
// # Exit codes
//
//	0 done | 1 failed | 2 wrong usage | 3 the log is damaged (backup)
//	4 not found (404, 410) | 5 conflict (409, 412) | 6 not allowed (401, 403)
//
// Exit code 3 has the same meaning as in ayder check.
package cli
