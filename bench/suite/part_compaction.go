package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/internal/testkit"
)

const compactionAbout = "Ten million messages of 1 KiB go to a compacted topic with its defaults, at 50,000 a " +
	"second, each to one of 100,000 keys at random. A plain topic gets a quarter as many at the same rate. " +
	"The disk is the whole data directory, spare segments included, once it has not changed for 25 seconds. " +
	"The cleaner's cost is what the server takes more than with the plain topic, rewriting included."

const (
	compactionWrites = 10_000_000
	compactionKeys   = 100_000
	compactionBytes  = 1024
	compactionRest   = 25 * time.Second

	plainTopic, compactedTopic = "plain", "compacted"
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
		testkit.Succeeded(testkit.Ask(server.Addr, "POST", "/broker/topics", create)), l.settle(l.dirs[uring]))
	if err != nil {
		return err
	}
	args := fmt.Sprintf("-topic %s -partitions 8 -spread keys -keys %d -size %d -c 400 -rate 50000 -n %d",
		topic, compactionKeys, compactionBytes, writes)
	if err := l.once("compaction", newCell(uring, topic, args), round); err != nil {
		return err
	}
	if compact {
		live := compactionKeys * -math.Expm1(-float64(writes)/compactionKeys) * compactionBytes
		l.fact("compaction disk", float64(l.bytesAtRest(l.dirs[uring]))/live)
	}
	used, err := procfs.RunTime(server.Pid())
	_, peak, memoryErr := procfs.Memory(server.Pid())
	l.fact("compaction cpu "+topic, float64(used.Microseconds())/float64(writes))
	l.fact("compaction rss "+topic, float64(peak)/(1<<20))
	return errors.Join(err, memoryErr)
}

// bytesAtRest is the size of a directory's files once that has stopped changing.
func (l *lab) bytesAtRest(dir string) (bytes int64) {
	for changed := time.Now(); time.Since(changed) < compactionRest && l.ctx.Err() == nil; time.Sleep(time.Second) {
		files, _ := os.ReadDir(dir) // without them, the figure is missing
		sum := int64(0)
		for _, f := range files {
			if info, err := f.Info(); err == nil {
				sum += info.Size()
			}
		}
		if sum>>20 != bytes>>20 {
			changed = time.Now()
		}
		bytes = sum
	}
	return bytes
}

func reportCompaction(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, topic := range []string{plainTopic, compactedTopic} {
		if s := l.find("compaction", uring, topic); s.rounds > 0 {
			rows = append(rows, []string{
				topic, perSecond(s.requestsPerS), number(s.latency.P50 / 1000), number(s.latency.P99 / 1000),
				number(l.median("compaction cpu " + topic)), whole(l.median("compaction rss " + topic)),
			})
		}
	}
	table(b, []string{"topic", "rate", "p50 ms", "p99 ms", "server CPU µs a message", "peak RSS MiB"}, rows)
	p99 := func(topic string) float64 { return l.find("compaction", uring, topic).latency.P99 }
	targets(b, []target{
		{text: "disk ÷ live bytes", value: l.median("compaction disk"), limit: 3, atMost: true, decimal: 2},
		{text: "p99 ÷ plain", value: ratio(p99(compactedTopic), p99(plainTopic)), limit: 1.5, atMost: true, decimal: 2},
	})
	l.errorsNote(b, "compaction")
}
