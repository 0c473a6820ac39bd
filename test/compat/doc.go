// Package compat tests that what a release wrote, and what was written for it, keeps working: its data and backups,
// programs that use its libraries, every name that a user may rely on, and a cluster that is upgraded. When a test here
// fails, mend the product and not the files.
//
// Each of proc.Releases has a set of files in testdata/VERSION. All but the first four are optional.
//
//	set.json          when the data was written, and the flags and files that it needs; see type set
//	data.tar.zst      a node's directory after kill -9, with 4 MiB segments and the token "dev"
//	answers.json.zst  questions, and what the release answered on that directory; see type question
//	exports/          a package that uses every exported Go name with its type; exports_test.go imports it
//	backup.tar.zst    a backup of the same log
//	vault.tar.zst     a continuous backup of the same log
//	store.tar.zst     the directory for --tier-to, which has the only copy of the evicted messages
//	earlier.json.zst  questions and answers for a restore of either backup to earlier_index
//	names.json.zst    commands, flags, variables, routes, parameters, fields, error codes, metrics and Kafka calls
//	program.go        uses what the release added to netpoll and httpparse; all of these files are one program
//	program/          an application's tests, which use netpoll, client and servertest
//	clients/          a program for each of the client libraries
//
// A directory below it that has a set.json is a further set, with data that the main one cannot hold. In 0.3.0:
//
//	routes-a, routes-b  a cluster's record of its routes, in a checkpoint and only in the log
//	clock               a clock.json that keeps messages from expiring; the log's time is in 2126
//	member              the only node of a cluster, with raft.state
//	restored            an encrypted continuous backup with two histories, and a directory restored from it
//	long                over 64 cold segments, and their summary
//
// The main set and the programs of 0.4.0 have only what that release added. Its further sets are:
//
//	markers  the only node of a cluster, without its oldest segments, and with the markers begin and committed
//	claimed  a continuous backup that lacks its first steps and ends with a claim, and the directory that continues it
//	stamped  a continuous backup whose point has stamp_ms
//	silent   a centre's edges: silent, new and forgotten
//	last     what a commit means under --commit-is last, with "Ayder-Compat: off" and without
//
// The same goes for 0.5.0. A restore has cut the log of its main set, and the questions bring back what clients kept
// from before it. Its further sets are:
//
//	sessions   the last calls of sessions, in a checkpoint and only in the log; the log's time is in 2126
//	bare       extension 128 under its own tag, in a log that has never had a topic
//	inherited  a continuous backup whose point names chunks of its parent, and a restored directory before its start
//	filling    a cluster's founder, with filling in its raft.state
//
// The main set of 0.6.0 has tokens with several grants, rules for JWTs, tickets, and the ids of jobs and CloudEvents
// from before and after a restore. Its further sets are:
//
//	ordered  batches with after, and idempotency keys of single lines and of atomic writes; the log's time is in 2126
//	hole     the only node of a cluster, which has lost one of its overlapping writes and kept a later one
//	joined   a continuous backup whose newest point has joined small blobs, which an earlier index still needs
//	epochs   over 100 log epochs, so that only reused_from_ms tells of the restore
//
// The main set of 0.7.0 has compressed batches in every codec, members with patterns, tokens with view and group, and
// the ids of patterns' event streams from before and after a restore. Its further sets are:
//
//	retried    compressed batches with an idempotency key, a session's call and a sequence; the log's time is in 2126
//	trimmed    a session whose offsets were evicted; the log's time is in 2126
//	rewritten  compressed batches in cold and in rewritten segments: whole, cut at the floor, and compacted
//	issuers    issuer-keys.json while the issuer is down, and section type 43 after the checkpoint
//
// No set has a replayed section of type 23, the gaps of a repair, or a half-done transfer, repair or restore. Nor has
// one a restored.to from a repair's cut, a negative lost: writer, or forgotten sessions.
//
// A plain go test compiles the exports and opens the newest release's main set. The other tests are slow. Those that
// build a release have OldRelease in their names, and those that need Python or Node have Libraries.
//
// To add a release, add it to proc.Releases and make its set with its own program. Write some of every kind of state
// that it has added, both before and after a checkpoint, take the backups, and kill the server. Then record the answers
// on a copy of the directory. On the release's commit, this command writes the names:
//
//	AYDER_TEST_ALL=1 go test ./test/compat -run TestNames -record VERSION
package compat
