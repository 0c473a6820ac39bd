package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/bench/result"
	"ayder/test/testkit"
)

// These parts measure large messages, readers, TLS and many loops. The builds take turns as in the other comparisons,
// and goals.go holds each against a limit of the machine, or against its own figure for a simpler load.

const limitNames = "writes writes3 pages cold tls keyed keyed3"

const kib, mib = 1 << 10, 1 << 20

// Their loads, as they stand in tables.
const (
	largeLoad  = "1 MiB writes"
	smallLoad  = "64-byte writes"
	overTLS    = ", TLS"
	pagesLoad  = "JSON pages"
	aloneLoad  = "5 k/s"
	besideLoad = "5 k/s beside a reader"
	coldOne    = "cold fetch, one partition"
	coldMany   = "cold fetch, 64 partitions"
	fixedLoad  = "fixed partitions, 7 loops"
	keyedSeven = "keyed, 7 loops"
	keyedOne   = "keyed, 1 loop"
)

const (
	writesAbout = "JSON messages of 1 MiB on 8 connections, synced. The disk's limit is a new file, written with " +
		"`O_DIRECT` in synced blocks of 4 MiB."
	pagesAbout = "Four connections read full pages of 1 KiB JSON messages, as text and from memory. Then 64 " +
		"connections write 64 bytes at a fixed rate, alone and while one connection reads such pages without a " +
		"pause. Loopback's limit is one connection that carries megabytes."
	coldAbout = "One connection fetches a whole topic of 1 KiB JSON messages in Kafka's protocol, after a restart " +
		"and with the server's files dropped from the page cache. Each write had 16 messages, and the partitions " +
		"took turns."
	tlsAbout = "`wrk` with and without TLS: 64 bytes on 64 connections, and 1 MiB on 8. " +
		"The small writes are counted after the handshakes."
	keyedAbout = "Synced writes of 64 bytes to 14 partitions on 400 connections: with 251 keys in turn, or each " +
		"connection to one partition. Segments are 16 MiB, for quick starts. On a machine with fewer cores than " +
		"loops, only the CPU time means much."
)

func limitParts() (list []part) {
	add := func(name, title, about string, run func(comparison, *lab) error) {
		c := comparison{part: name}
		if strings.HasSuffix(name, "3") {
			c.suffix = timesThree
		}
		list = append(list, part{name, title, about, func(l *lab) error { return run(c, l) }, c.reportLoads})
	}
	add("writes", "Large writes, one node", writesAbout, comparison.runWrites)
	add("writes3", "Large writes, three nodes", writesAbout, comparison.runWrites)
	add("pages", "Readers of pages", pagesAbout, comparison.runPages)
	add("cold", "Cold reads", coldAbout, comparison.runCold)
	add("tls", "TLS", tlsAbout, comparison.runTLS)
	add("keyed", "Keyed writes, one node", keyedAbout, comparison.runKeyed)
	add("keyed3", "Keyed writes, three nodes", keyedAbout, comparison.runKeyed)
	add("batches", "Bytes beside Kafka", batchesAbout, comparison.runBatches)
	add("fetches", "Fetches beside Kafka", fetchesAbout, comparison.runFetches)
	return list
}

// bulkBytes is the size of a topic that is read cold, and of the warm-up for large writes. That uses up the segments
// which were prepared at the start, and would flatter a short measurement.
func (s *settings) bulkBytes() int { return max(128*mib/s.shrink, 4*mib) }

// moreFlags adds to the flags of the builds, until the part ends.
func (s *settings) moreFlags(flags ...string) { s.nodeFlags = slices.Concat(s.nodeFlags, flags) }

// listenAlso gives the builds a second port. They run one at a time, and so can share it.
func (s *settings) listenAlso(flag string) (string, error) {
	addr, err := testkit.FreeAddr()
	s.moreFlags(flag, addr)
	return addr, err
}

// runUnmeasured sends a load whose figures nobody wants. Failed requests are an error.
func (l *lab) runUnmeasured(target []string, format string, args ...any) error {
	more := strings.Fields("-json - -warmup 0s -objects " + fmt.Sprintf(format, args...))
	_, err := l.runLoadGenerator(l.bench, slices.Concat(target, more))
	return err
}

func warmForLarge(l *lab, target []string) error {
	return l.runUnmeasured(target, "-c 8 -size %d -n %d", mib, l.bulkBytes()/mib)
}

func (c comparison) runWrites(l *lab) error {
	return c.turns(l, func(server string, round int) error {
		return errors.Join(measureDisk(l, c.part), l.withFresh(server, func() error {
			load := newCell(server, largeLoad, fmt.Sprint("-c 8 -objects -size ", mib))
			return errors.Join(warmForLarge(l, l.target(server)), l.measureAndRecord(c.part, load, round))
		}))
	})
}

func (c comparison) runPages(l *lab) error {
	// With their quotes escaped, so many messages nearly fill a page of 1 MiB.
	const pages = "-topic pages -workload consume -objects -size 1024 -limit 800 -prefill 16000"
	return c.alternate(l, func(server string, round int) error {
		if err := errors.Join(l.awaitIdleFiles(l.dirs[server]), measureLoopback(l, c.part)); err != nil {
			return err
		}
		const writes = "-c 64 -rate 5000"
		cells := []cell{newCell(server, pagesLoad, "-c 4 "+pages), newCell(server, aloneLoad, writes)}
		if err := l.measureWhenIdle(c.part, cells, round); err != nil {
			return err
		}
		// The reader starts with the writers' warm-up, and outlasts them.
		args := fmt.Sprint(pages, " -prefill 0 -c 1 -warmup 0s -d ", l.duration+2*l.warmup)
		var reader sync.WaitGroup
		var readerErr error
		reader.Go(func() { readerErr = l.runUnmeasured(l.target(server), "%s", args) })
		err := l.measureAndRecord(c.part, newCell(server, besideLoad, writes), round)
		reader.Wait()
		return errors.Join(err, readerErr)
	})
}

func (c comparison) runCold(l *lab) error {
	addr, err := l.listenAlso("--kafka-listen")
	if err != nil {
		return err
	}
	topics := []struct {
		name, load string
		partitions int
	}{{"one", coldOne, 1}, {"many", coldMany, 64}}
	return c.turns(l, func(server string, round int) error {
		fill := func() (err error) {
			count := l.bulkBytes() / (16 * kib)
			const writes = "-topic %s -partitions %d -workload ndjson -size 1024 -lines 16 -n %d"
			for _, t := range topics {
				err = errors.Join(err, l.runUnmeasured(l.target(server), writes, t.name, t.partitions, count))
			}
			return err
		}
		return l.withKept(server, round, fill, func() error {
			err := measureDisk(l, c.part)
			for _, t := range topics {
				into := cell{server: server, load: t.load}
				err = errors.Join(err, evict(l.dirs[server]),
					l.fetchOnce(c.part, into, round, addr, l.servers[server].Pid(), t.name, t.partitions))
			}
			return err
		})
	})
}

func (l *lab) fetchOnce(part string, c cell, round int, addr string, pid int, topic string, partitions int) error {
	r, err := fetchAll(addr, pid, topic, partitions)
	if err == nil {
		l.addSample(part, c, round, r)
	}
	return err
}

func (c comparison) runTLS(l *lab) error {
	if l.wrk == "" {
		fmt.Fprintln(l.log, "wrk is not here, so TLS is left out")
		return nil
	}
	certs := filepath.Join(l.work, "certs")
	if text, err := exec.CommandContext(l.ctx, l.ayder, "certs", "--dir", certs, "n1="+testkit.Loopback).
		CombinedOutput(); err != nil {
		return fmt.Errorf("certificates: %w: %s", err, text)
	}
	l.moreFlags("--tls-cert", filepath.Join(certs, "n1.crt"), "--tls-key", filepath.Join(certs, "n1.key"))
	addr, err := l.listenAlso("--tls-listen")
	if err != nil {
		return err
	}
	return c.alternate(l, func(server string, round int) error {
		if err := l.runUnmeasured(l.target(server), "-n 5000"); err != nil {
			return err
		}
		if err := l.awaitIdleFiles(l.dirs[server]); err != nil {
			return err
		}
		p := l.servers[server]
		pair := func(load string, connections, size int) error {
			for i, url := range []string{"http://" + p.Addr, "https://" + addr} {
				r, err := steadyWrk(l, p, url, connections, size)
				if err != nil {
					return err
				}
				l.addSample(c.part, cell{server: server, load: load + []string{"", overTLS}[i]}, round, r)
			}
			return nil
		}
		return errors.Join(pair(smallLoad, 64, 64), warmForLarge(l, l.target(server)), pair(largeLoad, 8, mib))
	})
}

// steadyWrk lets wrk run a second longer, and counts messages and CPU time only after that lead. Many handshakes can
// take much of it.
func steadyWrk(l *lab, p *peers.Process, url string, connections, size int) (*result.Result, error) {
	const lead, appended = 800 * time.Millisecond, "ayder_messages_appended_total"
	if connections <= 8 {
		return l.runWrk(url, connections, size, []int{p.Pid()})
	}
	longer := *l
	longer.duration += time.Second
	var r *result.Result
	var wrk sync.WaitGroup
	var wrkErr error
	wrk.Go(func() { r, wrkErr = longer.runWrk(url, connections, size, nil) })
	defer wrk.Wait()
	time.Sleep(lead)
	before, firstErr := scrape(p.Addr)
	begin := time.Now()
	watch, err := procfs.Begin(p.Pid())
	if err != nil {
		return nil, err
	}
	time.Sleep(l.duration)
	after, err := scrape(p.Addr)
	steady := result.Result{Requests: int64(after[appended] - before[appended]), ElapsedS: time.Since(begin).Seconds()}
	err = errors.Join(firstErr, err, watch.End(&steady))
	wrk.Wait()
	if err != nil || wrkErr != nil {
		return nil, errors.Join(err, wrkErr)
	}
	r.Server = steady.Server
	r.ElapsedS = steady.ElapsedS
	r.Messages = steady.Requests
	r.Requests = steady.Requests
	r.RequestsPerS = float64(r.Requests) / r.ElapsedS
	r.MessagesPerS = r.RequestsPerS
	return r, nil
}

func (c comparison) runKeyed(l *lab) error {
	const writes = "-c 400 -partitions 14 -spread "
	l.moreFlags("--segment-bytes", "16MiB", "--body-bytes", "4MiB")
	flags := l.nodeFlags
	return c.turns(l, func(server string, round int) error {
		on := func(loops string, cells ...cell) error {
			l.nodeFlags = slices.Concat(flags, []string{"--loops", loops})
			return l.withFresh(server, func() error { return l.measureWhenIdle(c.part, cells, round) })
		}
		seven := []cell{newCell(server, keyedSeven, writes+"keys")}
		if c.suffix == "" {
			seven = append(seven, newCell(server, fixedLoad, writes+"connections"))
		}
		return errors.Join(on("1", newCell(server, keyedOne, writes+"keys")), on("7", seven...))
	})
}

// reportLoads has a row for each load and server, in the order of the first round.
func (c comparison) reportLoads(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, r := range l.runs {
		if r.Part == c.part && r.Round == 0 {
			s := l.find(c.part, r.Server, r.Load)
			rows = append(rows, []string{
				r.Load, r.Server, perSecond(s.requestsPerS),
				perSecond(s.slowestPerS) + " to " + perSecond(s.fastestPerS),
				number(s.mbPerS), number(s.latency.P50 / 1000), number(s.latency.P99 / 1000), number(s.totalCPU()),
				number(s.written), number(s.read),
			})
		}
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	table(b, []string{
		"load", "server", "requests/s", "range", "MB/s", "p50 ms", "p99 ms", "CPU µs/request",
		"disk bytes written ÷ bytes", "read",
	}, rows)
	for _, limit := range []string{diskWrites, diskReads, loopback} {
		if rates := l.facts[c.part+limit]; len(rates) > 0 {
			fmt.Fprintf(b, "In these rounds%s %s MB/s (%s to %s).\n\n", limit[1:], number(l.median(c.part+limit)),
				number(slices.Min(rates)), number(slices.Max(rates)))
		}
	}
	warmNote(l, b, c.part)
	l.errorsNote(b, c.part)
}
