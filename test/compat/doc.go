// Package compat tests that what a release wrote, and what was written for it, keeps working: its data and backups,
// programs that use netpoll and httpparse, every name that a user may rely on, and a cluster that is upgraded. When a
// test here fails, mend the product and not the files.
//
// Each of proc.Releases has a set of files in testdata/VERSION. The last three are optional.
//
//	set.json          when the data was written, the flags that it needs, and earlier_index
//	data.tar.zst      a single node's directory after kill -9, with 4 MiB segments and the token "dev"
//	answers.json.zst  questions, and what the release answered on that directory; see type question
//	program.go        uses what the release added to netpoll and httpparse; all of these files are one program
//	backup.tar.zst    a backup of the same log
//	earlier.json.zst  questions and answers for a restore of that backup to earlier_index
//	names.json.zst    commands, flags, variables, routes, parameters, fields, error codes, metrics and Kafka calls
//
// To add a release, add it to proc.Releases and make its set with its own program. Write some of every kind of state,
// both before and after a checkpoint, take the backup, and kill the server. Then record the answers on a copy of the
// directory. On the release's commit, this command writes the names:
//
//	AYDER_TEST_ALL=1 go test ./test/compat -run TestNames -record VERSION
package compat
