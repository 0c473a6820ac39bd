// Package metrics renders the Prometheus text of GET /metrics.
//
// # Who counts, who reads
//
// Every loop has its own [Counters] and [CommitStats]. Only that loop writes them, with uncontended atomic additions,
// and a scraper may read them at any time. Latency histograms are not atomic and belong to their loop (package timing),
// so a scrape first posts to the loops for copies of them and of other loop-owned data (partitions, queues). Package
// api collects everything in one [Sample] and passes it to [Exposition.Render].
//
//	loop 0:  Counters, CommitStats ---atomics---------------+
//	loop 1:  Counters, CommitStats ---atomics---------------+--> Sample --> Render --> text
//	each:    timing.Snapshot, partitions ---posted copy-----+
//
// Rejected: client_golang's own counters and histograms on the hot path. They are shared by all threads, and a labelled
// one costs a hash and a lock per request. The library is used for the rest: it checks names and labels,
// its encoder writes the format, and its standard collectors report runtime and process.
//
// Rendering takes milliseconds and allocates: it must run on a goroutine, never on a loop.
//
// # Names
//
// All names start with ayder_; units are seconds and bytes; counters end in _total. Labels come only from names that
// the operator chose (topics) and from fixed sets (routes, statuses, stages, queues). Per-partition series are capped
// at PartitionsMax, and ayder_partitions_omitted counts the rest.
package metrics
