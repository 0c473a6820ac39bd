// Package compat tests the project's promise: the data and backups of every release open whole, and the names, programs
// and cluster nodes of the newest release keep working. When a test here fails, mend the product and not the files.
//
// Each of proc.Releases has a set of files in testdata/VERSION. All but the first three are optional.
//
//	set.json          when the data was written, and the flags and files that it needs; see type set
//	data.tar.zst      a node's directory after kill -9, with 4 MiB segments and the token "dev"
//	answers.json.zst  questions, and what the release answered on that directory; see type question
//	store.tar.zst     the directory for --tier-to, which has the only copy of the evicted messages
//	backup.tar.zst    a backup of the same log
//	vault.tar.zst     a continuous backup of the same log
//	earlier.json.zst  questions and answers for a restore of either backup to earlier_index
//	program.go        uses netpoll and httpparse; all of these files are one program
//	program/          an application's tests, which use netpoll, client and servertest
//	clients/          a program for each of the client libraries
//
// Only the newest release has these:
//
//	exports/          a package that uses every exported Go name with its type; exports_test.go imports it
//	names.json.zst    commands, flags, variables, routes, parameters, fields, error codes, metrics and Kafka calls
//
// A set's data and programs have only what its release added. So the older programs stay, as tests of what the newest
// release still offers. No code is kept for their sake: where one needs what is no longer promised, change the program.
//
// A directory below a set that has a set.json is a further set, with data that the main one cannot hold. Where
// something would expire, the log's time is in 2126.
//
//	0.3.0/routes-a   a cluster's record of its routes, in a checkpoint
//	0.3.0/routes-b   the same, only in the log
//	0.3.0/clock      a clock.json that keeps messages from expiring
//	0.3.0/member     the only node of a cluster, with raft.state
//	0.3.0/restored   an encrypted continuous backup with two histories, and a directory restored from it
//	0.3.0/long       over 64 cold segments, and their summary
//	0.4.0/markers    the only node of a cluster, without its oldest segments, and with the markers begin and committed
//	0.4.0/claimed    a continuous backup that lacks its first steps and ends with a claim, and its directory
//	0.4.0/stamped    a continuous backup whose point has stamp_ms
//	0.4.0/silent     a centre's edges: silent, new and forgotten
//	0.4.0/last       what a commit means under --commit-is last, with "Ayder-Compat: off" and without
//	0.5.0/sessions   the last calls of sessions, in a checkpoint and only in the log
//	0.5.0/bare       extension 128 under its own tag, in a log that has never had a topic
//	0.5.0/inherited  a continuous backup that names chunks of its parent, and a restored directory before its start
//	0.5.0/filling    a cluster's founder, with filling in its raft.state
//	0.6.0/ordered    batches with after, and idempotency keys of single lines and of atomic writes
//	0.6.0/hole       the only node of a cluster, which has lost one of its overlapping writes and kept a later one
//	0.6.0/joined     a continuous backup whose newest point has joined small blobs, which an earlier index still needs
//	0.6.0/epochs     over 100 log epochs, so that only reused_from_ms tells of the restore
//	0.7.0/retried    compressed batches with an idempotency key, a session's call and a sequence
//	0.7.0/trimmed    a session whose offsets were evicted
//	0.7.0/rewritten  compressed batches in cold and in rewritten segments: whole, cut at the floor, and compacted
//	0.7.0/issuers    issuer-keys.json while the issuer is down, and section type 43 after the checkpoint
//
// No set has a replayed section of type 23, the gaps of a repair, or a half-done transfer, repair or restore. Nor has
// one a restored.to from a repair's cut, a negative lost: writer, forgotten sessions, a journal's action 5, a manifest
// with deleting, a segment that a rewrite has split, or a store in S3.
//
// A plain go test compiles the exports and opens the newest release's main set. The other tests are slow. Those that
// build a release have OldRelease in their names, and those that need Python or Node have Libraries.
//
// To add a release, add it to proc.Releases and make its set with its own program. Write some of every kind of state
// that it has added, both before and after a checkpoint, take the backups, and kill the server. Then record the answers
// on a copy of the directory. On the release's commit, this command writes the names:
//
//	AYDER_TEST_ALL=1 go test ./test/compat -run TestNames -record VERSION
//
// Then delete the names and exports of the release before it, and empty the list of retired names in names_test.go.
package compat
