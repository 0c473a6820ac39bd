package cli

// These are the details that --help prints below a command's flags.

const produceNotes = `Without --format, bytes are stored unchanged. With it, or with --envelope, the input may be
UTF-16, and byte order marks and carriage returns at line ends are dropped. gzip and zstd are
recognized by their content. A line may have 17 MiB, and its message must fit the server's
--body-bytes. A batch that is too large for the server is split. The totals count bytes before
compression.

Lines without a key are spread over the partitions, a thousand or more to a request. If the
token has rate= or daily=, requests are full instead, so a short input reaches few partitions.

Lines above a CSV header are skipped with a warning if the header is certain. If it is not,
nothing is stored, and --skip-lines says where the table begins. With --columns, the first line
after those is a row. An encoding is never guessed, but a byte order mark overrules --encoding.

With --key-separator, no more lines are stored for a key once one has failed. Do not add
partitions while keyed messages are being retried, or between runs with one --idempotency-prefix.

With --envelope, a message without a key keeps its partition number, modulo the number of
partitions, and its order. The server checks envelopes, so a bad one can fail its whole batch;
the error says where to go on.

With --resume, each run reads the input from its start and compares it with a checksum. Several
files count as one input, and a pipe works too. Messages without a key go to each partition in
turn, a thousand at a time. A compressed file or a complete JSON object needs no --finished.
`

const consumeNotes = `A format string takes \n, \r, \t, \\ and \x00, and a size is -1 if there is no key or value.
Sizes are before compression.
A table shows control characters escaped. A time without a zone in --since is local.

With --follow, new partitions are noticed within two seconds, and --offset is ignored for a
topic that does not exist yet. Filters run on the server, and both --offset -N and commits also
count the messages that they skip. With --commit, messages are read from the leader, and the
server's AYDER_COMMIT_IS makes no difference.

With --commit or --join, what has been written out is committed within about 0.2 seconds, and at
the end. A kill can therefore repeat what was printed in that time, and a pipe that is closed up
to 1,000 messages.
With --commit-each-page it repeats at most 1,000 messages of each partition.

After a restore, or in a topic that was made anew, it goes back to the first message that it has
not printed. It warns of that and of unread messages that are gone, even with --quiet.

With --join there is no filter or start position, and the output lacks deliver_at_ms and
repeated headers.

With --pattern, --follow and --join also read the topics that are created later, from their first
message. After a lost connection, --follow can repeat what it has printed in the last seconds.
`

const sizeNotes = `Sizes and max_bytes count messages before compression, so the disk may hold less. The metric
ayder_log_disk_bytes has what all topics take there together. Sizes include evicted messages, which
are only in the tier store.
`

const backupSizes = "Sizes are those of the copy, which has old segments uncompressed, and batches as they are stored."

const doctorNotes = `A slow request's sizes are those of its body and response as they were sent, so after any
compression.
`

const incrementNotes = `A missing key starts at 0, and retries never count twice. If the key holds anything but a
decimal integer, or the sum does not fit in 64 bits, nothing changes and the exit code is 5.
`

const watchNotes = `It resumes after a lost connection. If it has missed changes, it prints the reason, compacted
or restored, and then every key.
`

const workNotes = `The command inherits the worker's environment, and gets AYDER_JOB_TOPIC, AYDER_JOB_GROUP,
AYDER_JOB_ID, AYDER_JOB_PARTITION, AYDER_JOB_OFFSET, AYDER_JOB_KEY and AYDER_JOB_ATTEMPT.

The worker waits for a topic that does not exist yet. It also waits for a server that is down,
without end unless you set --retry. After SIGINT or SIGTERM, jobs that do not succeed go back
without using an attempt, and the worker exits with 0.

With --idle it exits with 0 even if its group is paused or at a limit. A script that must know
reads limited from ayder queue describe.
`

const routesNotes = `The exit code is 0 only if every cluster is ok. The prefix - stands for all other names.

A group, pipeline, schedule or link whose name lacks its topics' prefix needs --cluster, except
in consume, group commit and group reset. The commands health, doctor, routes, cluster status,
cluster wait-ready, backup and erase concern single nodes: with --cluster they use that
cluster's own URLs, which must be reachable from here. If they are not, give --server an address
of that cluster instead. To measure one cluster, give bench one of its prefixes.
`

const statusNotes = `With --nodes-only, it counts a missing leader, and nodes that are unreachable, not ready, stalled,
behind, damaged, short of disk space or have a wrong clock. It leaves out all else, such as
links, pipelines, the backup, memory and certificates.

A node that cannot be reached from here is asked through one that can. In JSON, its direct is false.
`
