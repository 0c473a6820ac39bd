// Package bench holds everything that measures ayder, and nothing that ayder needs.
//
//	ayder-bench/   load generator: closed and open loop, this server and its peers
//	suite/         the standard set: starts servers, runs rounds, writes a report and the pages
//	peers/         how each compared server and cluster is started, as real processes
//	peers/kafka/   names the jars of the Kafka broker for Maven
//	floor/         a C program that does the least that a durable server can
//	scale/         lists and starts with many topics, groups and keys; slow uploads; ten million values
//	calls/         ten million calls of the Go library, to a server with little memory
//	catchup/       a follower that has missed a gigabyte, in a cluster with little memory
//	backlog/       a job behind ten million delayed ones, or behind a long key
//	pages/         a message for one user, while ten thousand have an event stream open
//	patterns/      a group and a stream that read ten thousand topics by a pattern
//	pipelines/     recovery and saving of large states, quiet windows, idle pipelines, ten thousand topics
//	nexmark/       the queries of NEXMark as pipelines, beside Flink
//	queries/       CPU time of many kinds of statements beside DuckDB, and producers beside queries
//	queues/        queue groups: rate beside NATS and Redis, and push beside a pulling worker
//	keys/          puts, gets and increments of two million keys, beside Redis
//	links/         an edge's backlog on its way to a centre, beside NATS
//	tier/          producers with and without uploads to a bucket, and what the uploads cost
//	goclients/     each system through its Go library: shapes of traffic, delivery, a backlog; a module of its own
//	cloud/         writes and replays with a real round trip and a slow or limited disk; the suite's zones
//	result/        the shape of one measurement, shared by ayder-bench and suite
//	events/        a web shop's events in JSON, which goclients and tier send
//	raw/           a connection on which queues and keys speak each protocol by hand
//	procfs/        processor time and memory of a process
//	chart/         latencies as SVG
//	plot/          the .hgrm files of ayder-bench -hgrm as one SVG chart
//	run.sh         builds and runs suite; `make bench` calls it
//	compare.sh     compares builds of ayder with each other
//	machines.sh    the latency of writes, on four machines
//	publish.sh     makes BENCHMARKS.md and features.md of one run
//	results/       every round of the published run, and its report
//
// Two habits hold everywhere here. A comparison is made in one run, in interleaved
// rounds, and its median is reported: two runs on a shared machine differ by more
// than most improvements. And a client must be cheaper than the server it measures,
// so its own CPU time stands beside every figure.
package bench
