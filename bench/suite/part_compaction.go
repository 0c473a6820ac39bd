package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
)

const compactionAbout = "Ten million messages of 1 KiB go to a compacted topic with its defaults, as fast as it " +
	"takes them, each to one of 100,000 keys at random. A plain topic gets a quarter as many. Right afterwards, " +
	"while the cleaner is behind, latency is measured three times for ten seconds at 5,000 a second. " +
	"The disk is the whole data directory, spare segments included, once the server has been idle for 25 seconds. " +
	"The cleaner's cost is what the server takes more than with the plain topic, rewriting included."

const (
	compactionWrites = 10_000_000
	compactionKeys   = 100_000
	compactionBytes  = 1024
	compactionRest   = 25 * time.Second
	compactionIdle   = 20 * time.Millisecond // of CPU time in a second
	compactionTries  = 3
	compactionPaced  = 50_000 // messages of a try

	plainTopic, compactedTopic = "plain", "compacted"
	atFixedRate                = " at 5 k/s"
)

func runCompaction(l *lab) (err error) {
	for round := 0; round < l.rounds && l.ctx.Err() == nil; round++ {
		writes := compactionWrites / max(l.shrink, 1)
		err = errors.Join(err,
			l.withFresh(uring, func() error { return l.writeKeys(plainTopic, writes/4, round) }),
			l.withFresh(uring, func() error { return l.writeKeys(compactedTopic, writes, round) }))
	}
	return err
}

func (l *lab) writeKeys(topic string, writes, round int) error {
	server, compact := l.servers[uring], topic == compactedTopic
	create := fmt.Appendf(nil, `{"name":%q,"partitions":8,"compact":%t}`, topic, compact)
	err := errors.Join(
		testkit.Succeeded(testkit.Ask(server.Addr, "POST", "/broker/topics", create)), l.awaitIdleFiles(l.dirs[uring]))
	if err != nil {
		return err
	}
	args := fmt.Sprintf("-topic %s -partitions 8 -spread keys -keys %d -size %d ",
		topic, compactionKeys, compactionBytes)
	load := newCell(uring, topic, fmt.Sprint(args, "-c 400 -n ", writes))
	if err := l.measureAndRecord("compaction", load, round); err != nil {
		return err
	}
	for try := range compactionTries {
		paced := newCell(uring, topic+atFixedRate, fmt.Sprint(args, "-c 64 -rate 5000 -n ", compactionPaced))
		if err := l.measureAndRecord("compaction", paced, round*compactionTries+try); err != nil {
			return err
		}
	}
	writes += compactionTries * compactionPaced
	if compact {
		live := compactionKeys * -math.Expm1(-float64(writes)/compactionKeys) * compactionBytes
		l.fact("compaction disk", float64(l.bytesAtRest(l.dirs[uring], server.Pid()))/live)
	}
	used, err := procfs.RunTime(server.Pid())
	_, peak, memoryErr := procfs.Memory(server.Pid())
	l.fact("compaction cpu "+topic, float64(used.Microseconds())/float64(writes))
	l.fact("compaction rss "+topic, float64(peak)/(1<<20))
	return errors.Join(err, memoryErr)
}

// bytesAtRest is the size of a directory's files once its server is idle. The size also stands still during a scan.
func (l *lab) bytesAtRest(dir string, pid int) (bytes int64) {
	var used time.Duration
	for busy := time.Now(); time.Since(busy) < compactionRest && l.ctx.Err() == nil; time.Sleep(time.Second) {
		before := used
		if used, _ = procfs.RunTime(pid); used-before > compactionIdle {
			busy = time.Now()
		}
	}
	files, _ := os.ReadDir(dir) // without them, the figure is missing
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

func reportCompaction(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, topic := range []string{plainTopic, compactedTopic} {
		if s := l.find("compaction", uring, topic); s.rounds > 0 {
			paced := l.find("compaction", uring, topic+atFixedRate).latency
			rows = append(rows, []string{
				topic, perSecond(s.requestsPerS), number(paced.P50 / 1000), number(paced.P99 / 1000),
				number(l.median("compaction cpu " + topic)), whole(l.median("compaction rss " + topic)),
			})
		}
	}
	table(b, []string{"topic", "rate", "p50 ms", "p99 ms", "server CPU µs a message", "peak RSS MiB"}, rows)
	p99 := func(topic string) float64 { return l.find("compaction", uring, topic+atFixedRate).latency.P99 }
	targets(b, []target{
		{text: "disk ÷ live bytes", value: l.median("compaction disk"), limit: 3, atMost: true, decimal: 2},
		{text: "p99 ÷ plain", value: ratio(p99(compactedTopic), p99(plainTopic)), limit: 1.5, atMost: true, decimal: 2},
	})
	l.errorsNote(b, "compaction")
}
