package main

import (
	"errors"
	"time"
)

const fetchesAbout = "One connection fetches 600 MB of 1 KiB messages in Kafka's protocol, without decoding them. " +
	"Both servers get the same page cache: first their files are dropped from it, and then the same is read again. " +
	"Kafka's writes leave their data in that cache, and ayder's do not."

const (
	fromDisk  = "fetch from the disk"
	fromCache = "fetch from the page cache"

	warmingFetches = 15 // of the whole topic, for Kafka's JIT compilers
)

// runFetches keeps one Kafka through all rounds, and starts each build anew.
func (c comparison) runFetches(l *lab) error {
	addr, err := l.listenAlso("--kafka-listen")
	if err != nil {
		return err
	}
	measure := func(server, addr string, pid, round int) error {
		err := evict(l.dirs[server])
		for _, load := range []string{fromDisk, fromCache} {
			err = errors.Join(err, l.fetchOnce(c.part, cell{server: server, load: load}, round, addr, pid, "read", 1))
		}
		return err
	}
	ours := func(server string, round int) error {
		fill := func() error { return fillForReaders(l, []string{"-target", "kafka", "-addr", addr}) }
		return l.withKept(server, round, fill, func() error {
			// A start checks some old segments, and drops them from the page cache.
			a := archive{pid: l.servers[server].Pid()}
			a.awaitNoReads(scrubPause)
			return measure(server, addr, a.pid, round)
		})
	}
	return withKafka(l, kafka, func() error {
		broker := l.groups[kafka].peers[0]
		err := errors.Join(fillForReaders(l, l.target(kafka)), l.writeDirtyPages())
		for i, begin := 0, time.Now(); i < warmingFetches && err == nil && time.Since(begin) < l.kafkaWarmup; i++ {
			_, err = fetchAll(broker.Addr, broker.Pid(), "read", 1)
		}
		for round := 0; round < l.rounds && err == nil; round++ {
			err = errors.Join(l.ctx.Err(), measure(kafka, broker.Addr, broker.Pid(), round), c.round(l, round, ours))
		}
		return err
	})
}
